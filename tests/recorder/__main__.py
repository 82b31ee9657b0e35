"""Runs command lines through the docker CLI and dnet-tui against a stub engine, and reports differences.

``python -m tests.recorder singles|combined|others [COUNT [SEED]] > CASES.jsonl``: generates command lines.
``python -m tests.recorder try CASES.jsonl``: rows of ``{"argv", "api", "before", "with"}``; differences to stdout.
``python -m tests.recorder keep CASES.jsonl OUT.jsonl.gz``: adds those that do not differ to a recording in
``tests/unit/backends/change/data``. For a new verb: add its lines to ``cases_other.py``, then
``python -m tests.recorder others | grep volume > CASES.jsonl`` and keep them in ``cli-tried.jsonl.gz``.
``--docker PATH`` is the CLI; by default version 29, which ``tests/lab/packages.sh`` fetches.

Where we differ from CLI 29 on purpose, ``cli-tried-28.jsonl.gz`` records CLI 28.2.2; ``docs/dev/decisions.md`` lists
the cases.
"""

from __future__ import annotations

import argparse
import gzip
import json
import shlex
import sys
import tempfile
from pathlib import Path

from tests.lab.engines import cli_29
from tests.recorder.cases import Row, combined, singles
from tests.recorder.cases_other import others
from tests.recorder.compare import difference
from tests.recorder.record import record
from tests.recorder.server import serving
from tests.recorder.state import write_files


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("command", choices=("singles", "combined", "others", "try", "keep"))
    parser.add_argument("words", nargs="*")
    parser.add_argument("--docker", default=str(cli_29() or "docker"))
    options = parser.parse_args()
    if options.command in ("try", "keep"):
        rows = [json.loads(line) for line in Path(options.words[0]).read_text().splitlines()]
        agreed = _matching_rows(rows, options.docker)
        if options.command == "keep":
            with gzip.GzipFile(options.words[1], "ab", mtime=0) as file:
                for row in agreed:
                    file.write((json.dumps(row, ensure_ascii=False, separators=(",", ":")) + "\n").encode())
        return
    count, seed = (int(arg) for arg in [*options.words, "100", "1"][:2])
    generated = combined(count, seed) if options.command == "combined" else others(count, seed)
    for row in singles() if options.command == "singles" else generated:
        print(json.dumps(row))


def _matching_rows(rows: list[Row], docker: str) -> list[Row]:
    """Records all rows, prints those that differ from the CLI, and returns the rest."""
    agreed: list[Row] = []
    with tempfile.TemporaryDirectory() as top:
        folder, socket = Path(top, "here"), Path(top, "engine.sock")
        for directory in (folder, Path(top, "home")):
            directory.mkdir()
        write_files(folder)
        with serving(socket) as served:
            for row in rows:
                record(row, served, socket, folder, docker)
                diff = difference(row)
                if not diff:
                    agreed.append(row)
                    continue
                about = f"api={row['api']} before={row.get('before')} with={row.get('with', '')}"
                print(f"{shlex.join(row['argv'])}  ({about})\n   {diff}\n")
    print(f"{len(rows)} lines, {len(rows) - len(agreed)} differ", file=sys.stderr)
    return agreed


if __name__ == "__main__":
    main()
