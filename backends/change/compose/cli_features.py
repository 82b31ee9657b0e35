"""The keys of a stack file that only newer docker CLIs and engines understand."""

from __future__ import annotations

import re
import subprocess
from dataclasses import dataclass
from functools import cached_property

from backends.change.cli.environment import CommandEnvironment, requires_newer_api
from backends.change.stack.relay import docker_cli


@dataclass(frozen=True, slots=True)
class StackFeature:
    """The first versions that support a key."""

    cli: str
    api: str = ""
    file_format: int = 9
    """The minor version of file format 3.x."""


JOBS = StackFeature("23.0")
START_INTERVAL = StackFeature("25.0", "1.44", 12)
ATTACHMENT_OPTIONS = StackFeature("27.0", "", 13)
SUBPATH = StackFeature("28.0", "1.45")
IMAGE_MOUNT = StackFeature("28.0", "1.48")


class StackFormat:
    """Chooses the oldest file format that has the features in use, among those that the installed CLI knows."""

    def __init__(self, env: CommandEnvironment) -> None:
        self._env = env
        self._minor = 9

    @property
    def version(self) -> str:
        return f"3.{self._minor}"

    def require(self, feature: StackFeature) -> str:
        """Enables ``feature``. If that is impossible, returns what it needs: ``docker CLI 25.0``."""
        if requires_newer_api(feature.api, self._env.api_version):
            return f"Engine API {feature.api}"
        if requires_newer_api(feature.cli, self._cli_version):
            return f"docker CLI {feature.cli}"
        self._minor = max(self._minor, feature.file_format)
        return ""

    @cached_property
    def _cli_version(self) -> str:
        """The version of the docker CLI; that of the oldest supported one if it cannot be determined."""
        try:
            command = [docker_cli(self._env), "--version"]
            output = subprocess.run(command, capture_output=True, env=self._env.environ, timeout=10, check=False).stdout
        except (OSError, subprocess.TimeoutExpired):
            output = b""
        match = re.search(rb"\d+\.\d+", output)
        return match[0].decode() if match else "20.10"
