"""Fetches conda-forge's Python, and copies what the self-contained build needs to a folder: ``fetch_python.py DIR``.

The copy finds its libraries relative to itself, and needs only glibc from the system.
"""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
import tempfile
from fnmatch import fnmatch
from pathlib import Path

_VERSION = (Path(__file__).parents[2] / ".python-version").read_text().strip()
#: OpenSSL reads its configuration below this path, wherever it runs. So only root may be able to create it.
_BUILT_IN_PREFIX = "/usr/lib/dnet-tui/python"
#: Extension modules that dnet-tui does not use. Most would bring in another library.
_UNUSED = ("*test*", "xx*", "_bz2.*", "_curses*", "_lzma.*", "_tkinter.*", "_uuid.*", "_zstd.*", "readline.*")


def _install(prefix: Path) -> None:
    source = ["--override-channels", "--channel", "conda-forge", f"python={_VERSION}"]
    place = ["--prefix", str(prefix), "--relocate-prefix", _BUILT_IN_PREFIX]
    subprocess.run(["micromamba", "create", "--quiet", "--yes", "--no-pyc", *place, *source], check=True)


def _unused(folder: str, names: list[str]) -> list[str]:
    if folder.endswith("lib-dynload"):
        return [name for name in names if any(fnmatch(name, pattern) for pattern in _UNUSED)]
    return [name for name in names if name in ("site-packages", "__pycache__")]


def _libraries(prefix: Path, modules: list[Path]) -> set[str]:
    """Returns the paths, relative to ``prefix``, of the environment's libraries that the modules link to."""
    listing = subprocess.check_output(["ldd", *modules], text=True)
    names = re.findall(rf"(?m)^\s*(\S+) => {re.escape(str(prefix))}/", listing)
    return {f"lib/{name}" for name in names}


def _copy_licenses(prefix: Path, files: set[str], target: Path) -> None:
    """Saves the licence of each package that owns one of the files."""
    for record in (prefix / "conda-meta").glob("*.json"):
        package = json.loads(record.read_text())
        if files.isdisjoint(package["files"]):
            continue
        paths = sorted(Path(package["extracted_package_dir"], "info/licenses").rglob("*"))
        texts = [path.read_text(encoding="utf-8") for path in paths if path.is_file()]
        folder = target / f"{package['name']}-{package['version']}"
        folder.mkdir(parents=True)
        (folder / "LICENSE").write_text("\n\n".join([f"Licence: {package['license']}", *texts]), encoding="utf-8")


def _copy(prefix: Path, target: Path) -> None:
    program, stdlib = f"bin/python{_VERSION}", f"lib/python{_VERSION}"
    shutil.copytree(prefix / stdlib, target / stdlib, ignore=_unused)
    modules = list((target / stdlib / "lib-dynload").glob("*.so"))
    libraries = _libraries(prefix, [prefix / module.relative_to(target) for module in modules])
    for library in libraries:
        shutil.copy(prefix / library, target / library)
    (target / "bin").mkdir()
    shutil.copy(prefix / program, target / "bin/python3")
    subprocess.run(["strip", target / "bin/python3", *modules, *(target / one for one in libraries)], check=True)
    _copy_licenses(prefix, {program, *libraries}, target / "licenses")


def main(folder: str) -> None:
    with tempfile.TemporaryDirectory() as temporary:
        prefix = Path(temporary, "python").resolve()
        _install(prefix)
        _copy(prefix, Path(folder))


if __name__ == "__main__":
    main(*sys.argv[1:])
