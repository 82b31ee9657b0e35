"""A small imitation of the mysql client. Each table is a tab-separated file whose first line has the column names."""

from __future__ import annotations

import re
from collections.abc import Sequence

from backends.demo.shell.commands import Result, ShellState, options
from backends.demo.shell.files import Files
from backends.demo.shell.terminal import INTERRUPT, Console

_DATA = "/var/lib/mysql"
_SUPPORTED = "Simulated: SHOW DATABASES, USE, SHOW TABLES, SELECT * FROM, INSERT INTO\n"
_WORD = re.compile(r"'([^']*)'|([-\w*.]+)")
#: A semicolon outside quotes.
_END = re.compile(r";(?=[^']*(?:'[^']*'[^']*)*$)")


async def mysql(shell: ShellState, console: Console, args: list[str], stdin: str) -> Result:
    database = next((word for word in options(args)[1] if word in shell.files.names(_DATA)), "")
    if script := args[args.index("-e") + 1] if "-e" in args[:-1] else stdin:
        output = _run(shell.files, database, _END.split(script))[1]
        return int("ERROR " in output), output
    unfinished, history = "", list[str]()
    console.show(_SUPPORTED)
    while (line := await console.line("    -> " if unfinished.strip() else "mysql> ", history)) is not None:
        if line.strip(" ;").lower() in ("exit", "quit", "\\q"):
            break
        end = ";" if line.lower().startswith("use ") and ";" not in line else ""
        *statements, unfinished = _END.split("" if line == INTERRUPT else f"{unfinished} {line}{end}")
        database, output = _run(shell.files, database, statements)
        console.show(output)
    return 0, "Bye\n"


def _run(files: Files, database: str, statements: Sequence[str]) -> tuple[str, str]:
    """Runs SQL statements and returns (current database, output). ``USE`` statements change the current database."""
    outputs = []
    for statement in filter(str.strip, statements):
        database, output = _execute(files, database, statement)
        outputs.append(output)
    return database, "".join(outputs)


def _execute(files: Files, database: str, statement: str) -> tuple[str, str]:
    words = [quoted or word for quoted, word in _WORD.findall(statement)]
    match [word.lower() for word in words]:
        case ["show", "databases"]:
            return database, _table(["Database", *files.names(_DATA)])
        case ["use", name] if name in files.names(_DATA):
            return name, "Database changed\n"
        case ["use", name]:
            return database, f"ERROR 1049 (42000): Unknown database '{name}'\n"
        case ["show", "tables"] | ["select", "*", "from", _] | ["insert", "into", _, "values", *_] if not database:
            return database, "ERROR 1046 (3D000): No database selected\n"
        case ["show", "tables"]:
            return database, _table([f"Tables_in_{database}", *files.names(f"{_DATA}/{database}")])
        case ["select", "*", "from", name] | ["insert", "into", name, "values", *_]:
            path = f"{_DATA}/{database}/{name}"
            if not (text := files.read(path)):
                return database, f"ERROR 1146 (42S02): Table '{database}.{name}' doesn't exist\n"
            lines, values = text.splitlines(), words[4:]
            if words[0].lower() == "select":
                return database, _table(lines)
            if len(values) != len(lines[0].split("\t")):
                return database, "ERROR 1136 (21S01): Column count doesn't match value count at row 1\n"
            files.write(path, text + "\t".join(values) + "\n")
            return database, "Query OK, 1 row affected\n"
    return database, f"ERROR 1064 (42000): not supported\n{_SUPPORTED}"


def _table(lines: Sequence[str]) -> str:
    rows = [line.split("\t") for line in lines]
    widths = [max(map(len, column)) for column in zip(*rows, strict=False)]
    rule = "".join(f"+{'-' * (width + 2)}" for width in widths) + "+"
    header, *body = ("".join(f"| {c:{w}} " for c, w in zip(row, widths, strict=False)) + "|" for row in rows)
    return "\n".join([rule, header, rule, *body, rule, f"{len(body)} row{'s' * (len(body) != 1)} in set\n"])
