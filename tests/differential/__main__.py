"""``python -m tests.differential COUNT [SEED [stacks|data]]``: that many random commands on a lab of its own (root).

With ``stacks``, most of them act on a whole stack; with ``data``, on services with volumes.

The run fails if something unpredicted happens, or a certain effect does not. A command that causes a loop of task
rejections, of which its plan warned, is neither checked nor counted.
"""

from __future__ import annotations

import asyncio
import json
import os
import sys
import tempfile
from pathlib import Path

from tests.differential.commands import DATA_WEIGHTS, STACK_WEIGHTS, WEIGHTS, Commands
from tests.differential.trial import own_lab


def save_evidence(effects, before, after):
    """A seed does not repeat the scheduler's choices, so a finding is diagnosed from this file."""

    def as_json(state):
        parts = {name: part for name, part in vars(state).items() if isinstance(part, dict)}
        return {name: {str(key): value for key, value in part.items()} for name, part in parts.items()}

    with tempfile.NamedTemporaryFile("w", prefix="finding-", suffix=".json", delete=False) as file:
        json.dump({"effects": effects, "before": as_json(before), "after": as_json(after)}, file, indent=1)
    return file.name


async def main(count, seed, weights):
    async with own_lab(f"plans-{os.getpid()}", os.getpid()) as trial:
        with tempfile.TemporaryDirectory() as folder:
            commands = Commands(trial.lab, seed, Path(folder), weights)
            while trial.sent.total() - trial.endless < count:
                node, line = commands.next(trial.state)
                print(trial.sent.total(), node or "swarm", " ".join(line.split()), flush=True)
                known = len(trial.findings), len(trial.refused)
                before = trial.state
                await trial.run(node, line)
                if trial.findings[known[0] :]:
                    print("EVIDENCE", save_evidence(trial.effects, before, trial.state))
                for label, texts in (("FINDING", trial.findings[known[0] :]), ("REFUSED", trial.refused[known[1] :])):
                    print(*(f"{label} {text}\n" for text in texts), end="", flush=True)
    print(", ".join(f"{verb} {times}" for verb, times in sorted(trial.sent.items())))
    print(f"{trial.halted} commands stopped at a dependency; what they had sent was compared")
    print(f"{trial.endless} commands caused a rejection loop and were not compared")
    print(f"{trial.sent.total()} commands, {len(trial.refused)} refused by the engine, {len(trial.findings)} findings")
    print(f"{trial.markers.checked} new tasks were checked for their data; {trial.markers.missed} lacked it")
    return bool(trial.findings)


if __name__ == "__main__":
    weights = {(): WEIGHTS, ("stacks",): STACK_WEIGHTS, ("data",): DATA_WEIGHTS}[tuple(sys.argv[3:])]
    sys.exit(asyncio.run(main(int(sys.argv[1]), int(sys.argv[2]) if sys.argv[2:] else 1, weights)))
