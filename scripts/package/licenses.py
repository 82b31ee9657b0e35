"""Prints the licences of all that the self-contained build holds: ``licenses.py SITE_PACKAGES PYTHON``.

``PYTHON`` has a folder for each part of the Python that ``fetch_python.py`` copied. A wheel without a licence text
fails the build.
"""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Iterator
from importlib.metadata import Distribution, distributions
from pathlib import Path

_LICENSE = re.compile(r"LICEN[CS]E|COPYING|COPYRIGHT|NOTICE", re.IGNORECASE)


def _texts(package: Distribution) -> Iterator[str]:
    for file in package.files or ():
        if file.parts[0].endswith(".dist-info") and _LICENSE.search("/".join(file.parts[1:])):
            yield file.read_text(encoding="utf-8")


def _linked(package: Distribution) -> Iterator[str]:
    """Names the libraries that are linked into a wheel, with their licences, as its bill of materials lists them."""
    for file in package.files or ():
        if "sboms" in file.parts and file.suffix == ".json":
            for part in json.loads(file.read_text(encoding="utf-8")).get("components", ()):
                terms = (one.get("expression") or one["license"].get("id", "") for one in part.get("licenses", ()))
                yield f"Contains {part['name']} {part.get('version', '')} {', '.join(terms)}".rstrip()


def main(packages: str, python: str) -> None:
    """Prints a section for each part."""
    parts = {one.name: (one / "LICENSE").read_text(encoding="utf-8") for one in Path(python).iterdir()}
    for package in distributions(path=[packages]):
        texts = list(_texts(package))
        if not texts:
            sys.exit(f"{package.name} has no licence text in its wheel, so it cannot be bundled.")
        parts[f"{package.name}-{package.version}"] = "\n".join([*texts, *sorted(set(_linked(package)))])
    print("\nThe self-contained dnet-tui holds these parts, each under its own licence.")
    for name in sorted(parts, key=str.lower):
        print(f"\n{'=' * 79}\n{name}\n{'=' * 79}\n\n{parts[name].strip()}")


if __name__ == "__main__":
    main(*sys.argv[1:])
