"""Checks whether the installed docker CLI and the engine support the newer keys of a ``docker stack deploy`` file."""

from __future__ import annotations

import re
import subprocess
from dataclasses import dataclass
from functools import cached_property

from backends.change.cli.environment import CommandEnvironment, requires_newer_api
from backends.change.stack.intercept import docker_cli


@dataclass(frozen=True, slots=True)
class StackFeature:
    """The oldest versions of the docker CLI, Engine API and Compose file format that support a given Compose option."""

    cli: str
    api: str = ""
    file_format: int = 9
    """The minor version of the Compose file format: 12 means ``version: "3.12"``."""


JOBS = StackFeature("23.0")
START_INTERVAL = StackFeature("25.0", "1.44", 12)
ATTACHMENT_OPTIONS = StackFeature("27.0", "", 13)
SUBPATH = StackFeature("28.0", "1.45")
IMAGE_MOUNT = StackFeature("28.0", "1.48")


class StackFormat:
    """Chooses the ``version:`` of a generated ``docker stack deploy`` file.

    The version is 3.9 by default. It is increased when the file uses a newer feature, provided that the installed
    docker CLI and the engine support that feature.
    """

    def __init__(self, env: CommandEnvironment) -> None:
        self._env = env
        self._minor = 9

    @property
    def version(self) -> str:
        return f"3.{self._minor}"

    def require(self, feature: StackFeature) -> str:
        """Increases the stack file's ``version:`` to the one that ``feature`` needs. Returns an empty string on
        success.

        Fails if the docker CLI or the engine is too old for the feature. The result then names the missing requirement,
        such as ``docker CLI 25.0``.
        """
        if requires_newer_api(feature.api, self._env.api_version):
            return f"Engine API {feature.api}"
        if requires_newer_api(feature.cli, self._cli_version):
            return f"docker CLI {feature.cli}"
        self._minor = max(self._minor, feature.file_format)
        return ""

    @cached_property
    def _cli_version(self) -> str:
        """The version of the installed docker CLI. Falls back to 20.10, the oldest supported version, if it cannot be
        determined.
        """
        try:
            command = [docker_cli(self._env), "--version"]
            output = subprocess.run(command, capture_output=True, env=self._env.environ, timeout=10, check=False).stdout
        except OSError, subprocess.TimeoutExpired:
            output = b""
        match = re.search(rb"\d+\.\d+", output)
        return match[0].decode() if match else "20.10"
