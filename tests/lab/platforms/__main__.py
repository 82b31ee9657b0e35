"""Installs an imitation of Dokploy or CapRover on a running lab, and acts as the platform's user."""

from __future__ import annotations

import argparse
import json
import sys
from collections.abc import Sequence
from dataclasses import asdict, fields

from tests.lab import lab as labs
from tests.lab.engine_api import EngineError
from tests.lab.lab import LabError
from tests.lab.node import CommandError
from tests.lab.platforms.base import App, Platform
from tests.lab.platforms.caprover import CapRover
from tests.lab.platforms.dokploy import Dokploy
from tests.lab.spec import default_name

_PLATFORMS = {platform.name: platform for platform in (Dokploy, CapRover)}
_TYPES = {field.name: str(field.type) for field in fields(App) if field.name != "name"}


def main(argv: Sequence[str] | None = None) -> int:
    try:
        _run(_parser().parse_args(argv))
    except (LabError, CommandError, EngineError, TimeoutError, ValueError) as error:
        print(f"platforms: {error}", file=sys.stderr)
        return 1
    return 0


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m tests.lab.platforms", description=__doc__)
    parser.add_argument("--name", default=default_name(), help="lab to use; with its --nat, apps have virtual IPs")
    commands = parser.add_subparsers(dest="command", required=True)
    for name in _PLATFORMS:
        install = commands.add_parser(name, help="install it, with healthy apps on the manager")
        install.add_argument("--database", choices=("postgres", "stand-in"), default="postgres")
        install.add_argument("--old", action="store_true", help="apps without the platform's labels")
    commands.add_parser("show", help="print the stored settings")
    commands.add_parser("deploy", help="build an app, and write its service and routes").add_argument("app")
    commands.add_parser("reload", help="the same without a build").add_argument("app")
    change = commands.add_parser("set", help="store settings for the next deploy; a new name adds an app")
    change.add_argument("app")
    keys = f"commas separate a list; keys: {', '.join(_TYPES)}"
    change.add_argument("settings", nargs="+", metavar="KEY=VALUE", help=keys)
    return parser


def _run(options: argparse.Namespace) -> None:
    lab = labs.attach(options.name)
    if lab is None:
        raise LabError(f"lab {options.name} is not running")
    installed = [platform(lab) for platform in _PLATFORMS.values() if platform(lab).apps]
    if options.command in _PLATFORMS:
        if installed:
            raise LabError(f"{installed[0].name} is already installed")
        platform = _PLATFORMS[options.command](lab)
        platform.install()
        platform.add_sample(options.database, marked=not options.old)
        for app in platform.apps.values():
            print(f"{app.name:18} {app.kind:12} {' '.join(app.domains)}")
    elif installed:
        _act(installed[0], options)
    else:
        raise LabError(f"install {' or '.join(_PLATFORMS)} first")


def _act(platform: Platform, options: argparse.Namespace) -> None:
    if options.command == "show":
        print(json.dumps([asdict(app) for app in platform.apps.values()], indent=2))
    elif options.command == "set":
        settings = dict(map(_setting, options.settings))
        platform.store(platform.apps.get(options.app, App(options.app)))
        platform.set(options.app, **settings)
    elif options.app not in platform.apps:
        raise LabError(f"no app {options.app}; there are {', '.join(platform.apps)}")
    elif options.command == "deploy":
        platform.deploy(options.app)
    else:
        platform.apply(options.app)


def _setting(word: str) -> tuple[str, object]:
    key, _, text = word.partition("=")
    if key not in _TYPES:
        raise ValueError(f"no setting {key}; there are {', '.join(_TYPES)}")
    if _TYPES[key].startswith("list"):
        return key, text.split(",") if text else getattr(App(""), key)
    return key, json.loads(text) if _TYPES[key] in ("int", "bool") else text


if __name__ == "__main__":
    sys.exit(main())
