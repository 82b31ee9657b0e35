"""``python -m tests.differential COUNT [SEED]``: that many random commands on a lab of its own (root)."""

from __future__ import annotations

import asyncio
import os
import sys
import tempfile
from pathlib import Path

from tests.differential.commands import Commands
from tests.differential.trial import own_lab


async def main(count, seed):
    async with own_lab(f"plans-{os.getpid()}", os.getpid()) as trial:
        with tempfile.TemporaryDirectory() as folder:
            commands = Commands(trial.lab, seed, Path(folder))
            while trial.sent.total() < count:
                node, line = commands.next(trial.state)
                print(trial.sent.total(), node or "swarm", " ".join(line.split()), flush=True)
                known = len(trial.findings), len(trial.refused)
                await trial.run(node, line)
                for label, texts in (("FINDING", trial.findings[known[0] :]), ("REFUSED", trial.refused[known[1] :])):
                    print(*(f"{label} {text}\n" for text in texts), end="", flush=True)
    print(", ".join(f"{verb} {times}" for verb, times in sorted(trial.sent.items())))
    print(f"{trial.endless} commands met a loop of rejections, and were not compared")
    print(f"{trial.sent.total()} commands, {len(trial.refused)} refused by the engine, {len(trial.findings)} findings")
    return bool(trial.findings)


if __name__ == "__main__":
    sys.exit(asyncio.run(main(int(sys.argv[1]), int(sys.argv[2]) if sys.argv[2:] else 1)))
