"""The ``make dist`` artifacts, minimal Debian roots, and the image built from both."""

from __future__ import annotations

import os
import platform
import subprocess
from pathlib import Path

from tests.lab.node import LabNode
from tests.lab.spec import REPOSITORY
from tui.config.options import VERSION

DIST = REPOSITORY / "dist"
NAME = f"dnet-tui-{VERSION}-linux-{platform.machine()}"
#: Read at import time, because each test has its own HOME.
_CACHE = Path(
    os.environ.get("DNET_BUILD_CACHE")
    or Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "dnet-tui-build")
)
_INSTALL_DEB = """
for folder in /usr /var/lib/dpkg; do
  layers=/run/layers$folder
  mkdir -p "$layers/upper" "$layers/work"
  mount -t overlay -o "lowerdir=$folder,upperdir=$layers/upper,workdir=$layers/work" overlay "$folder"
done
dpkg --log=/dev/null --no-triggers -i "$0"
"""


def install_deb(node: LabNode, folder: Path = DIST) -> None:
    """Only this node sees the installed package."""
    node.run("sh", "-ec", _INSTALL_DEB, str(next(folder.glob("*.deb"))), timeout=300)


def debian(suite: str, *packages: str) -> Path:
    """Returns a cached tarball of a minimal Debian with extra packages."""
    archive = _CACHE / f"{'+'.join((suite, *packages))}.tar"
    if not archive.exists():
        root = archive.with_suffix(".root")
        subprocess.run(["rm", "-rf", "--one-file-system", root], check=True)
        root.mkdir(parents=True)
        more = [f"--include={','.join(packages)}"] if packages else []
        mirror = filter(None, [os.environ.get("DEBIAN_MIRROR")])
        subprocess.run(["debootstrap", "--variant=minbase", *more, suite, root, *mirror], check=True)
        subprocess.run(["tar", "-C", root, "--exclude=*.deb", "-cf", f"{archive}.part", "."], check=True)
        subprocess.run(["rm", "-rf", "--one-file-system", root], check=True)
        os.rename(f"{archive}.part", archive)
    return archive


def build_image(node: LabNode) -> None:
    """Builds the ``dnet-tui`` image on a node. The lab has no registry, so the base image includes the packages."""
    packages = (DIST / "Dockerfile").read_text().split('packages="')[1].partition('"')[0]
    base = debian("trixie", *packages.split())
    node.docker("import", str(base), "lab/debian:13")
    node.docker("build", "--build-arg", "BASE=lab/debian:13", "-t", "dnet-tui", str(DIST), timeout=300)
