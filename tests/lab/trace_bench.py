"""``python -m tests.lab.trace_bench``: times ``dnet-tui trace`` on healthy and on broken paths. It needs root."""

from __future__ import annotations

import statistics
import time

from tests.walk.packet_faults import FAULTS, HEALTHY
from tests.walk.packet_lab import packet_lab

_BROKEN = ("vxlan nftables", "vxlan loss", "mesh vxlan", "mesh large responses", "dead tunnel", "ipv6 rule", "udp rule")


def _timed(bench, ends, verdict):
    started = time.monotonic()
    report = bench.trace(ends)
    assert report["verdict"] == verdict, report
    return report["seconds"], time.monotonic() - started


def _print(name, runs):
    traces, commands = zip(*runs, strict=True)
    times = (f"median {statistics.median(one):.1f} s, longest {max(one):.1f} s" for one in (traces, commands))
    print("{}: trace {}; whole command {}".format(name, *times))


def main() -> None:
    with packet_lab() as bench:
        _print("healthy", [_timed(bench, ends, "reached") for ends in HEALTHY])
        runs = []
        for fault in (FAULTS[name] for name in _BROKEN):
            bench.run(fault.node, fault.inject)
            runs.append(_timed(bench, fault.ends, "blocked"))
            bench.run(fault.node, fault.undo)
        _print("broken", runs)


if __name__ == "__main__":
    main()
