"""A night that is made by hand, for the tests of the timeline's screens."""

from __future__ import annotations

from backends.history.timeline.incident import HistoryGap, Incident, IncidentKind, Lane, Observation, Timeline
from backends.model import Key, Kind

NOW, HOUR = 1_700_000_000.0, 3600.0
MANAGER, WORKER, UNREACHED = (Key(Kind.NODE, name) for name in ("manager-1", "worker-1", "worker-2"))
DB, WEB, QUEUE, IDLE = (Key(Kind.SERVICE, name) for name in ("shop_db", "shop_web", "shop_queue", "idle"))
REBOOT = Incident(
    id="reboot",
    kind=IncidentKind.NODE_REBOOTED,
    severity="err",
    start=NOW - 6 * HOUR,
    end=NOW - 6 * HOUR + 1500,
    title="worker-1 rebooted",
    cause="the kernel panicked",
    effects=("7 tasks moved", "shop_db was down for 48 s"),
    concurrent=("shop_web was deployed",),
    lanes=(WORKER, DB, WEB),
    evidence=(
        Observation(at=NOW - 6 * HOUR, source="kernel log", node="worker-1", text="Kernel panic - not syncing"),
        Observation(at=NOW - 6 * HOUR + 14, source="task history", text="shop_db.1 was shut down"),
    ),
)
DEPLOY = Incident(
    id="deploy",
    kind=IncidentKind.DEPLOY,
    severity="chg",
    start=NOW - HOUR,
    end=NOW - HOUR,
    title="shop_web was deployed",
    lanes=(WEB,),
)
LOOP = Incident(
    id="loop",
    kind=IncidentKind.CRASH_LOOP,
    severity="warn",
    start=NOW - 3 * HOUR,
    started_earlier=True,
    title="shop_queue keeps crashing",
    count=4000,
    lanes=(QUEUE,),
    evidence=(Observation(at=NOW - 2 * HOUR, source="task history", text="exit 1"),),
)
GAPS = (
    HistoryGap(start=NOW - 12 * HOUR, end=NOW - 9 * HOUR, source="events", reason="Only 256 are kept.", hint="Record."),
    HistoryGap(
        start=NOW - 12 * HOUR,
        end=NOW,
        lane=UNREACHED,
        source="node logs",
        reason="SSH has no key for worker-2.",
        hint="Start the relay service.",
        total=True,
    ),
)
NIGHT = Timeline(
    since=NOW - 12 * HOUR,
    until=NOW,
    lanes=(
        *(Lane(key=key, name=key.id) for key in (MANAGER, WORKER, UNREACHED, WEB, QUEUE)),
        Lane(key=DB, name=DB.id, outages=((NOW - 6 * HOUR, NOW - 6 * HOUR + 48),)),
        Lane(key=IDLE, name=IDLE.id, created=NOW - 4 * HOUR),
    ),
    incidents=(REBOOT, LOOP, DEPLOY),
    gaps=GAPS,
    recorded=((NOW - 2 * HOUR, NOW),),
)
