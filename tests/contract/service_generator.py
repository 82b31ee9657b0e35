"""Generates services from a seed, each with the state that Swarm's rules must lead it to."""

from __future__ import annotations

import random
from collections.abc import Iterator
from dataclasses import dataclass

from backends.state.slots import Problem
from tests.lab.spec import NEVER_PAUSE_ROLLBACK

SERVER = 'trap "exit 0" TERM; [ -z "$BROKEN" ] || exit 3; sleep 9999 & wait'
_NOWHERE = "node.labels.absent==1"
_CHECK = "--health-interval=1s --health-retries=1 --health-cmd="
#: A delay that outlasts the test, so that the tasks hold still while the views are compared.
_LATER = "--restart-delay=1h"


@dataclass(frozen=True)
class Generated:
    flags: str
    script: str
    state: str
    problem: Problem | None = None
    update: str = ""
    """Flags of an update to apply once the service runs."""

    @property
    def is_fine(self) -> bool:
        return self.state in ("healthy", "complete")


def _kinds(pick: random.Random, port: int) -> Iterator[Generated]:
    def spread() -> str:
        mode = pick.choice(("--replicas=1", "--replicas=2", "--mode=global"))
        return f"{mode} --constraint=node.role=={pick.choice(('manager', 'worker'))}"

    def order() -> str:
        return f"--update-order={pick.choice(('start-first', 'stop-first'))}"

    def crash() -> str:
        return f"exit {pick.choice((1, 2, 127, 137))}"

    def condition(*choices: str) -> str:
        return f"--restart-condition={pick.choice(choices)}"

    checked = pick.choice(("", f"{_CHECK}true"))
    yield Generated(f"{spread()} {order()} {checked} {condition('any', 'none')}", SERVER, "healthy", None, "--force")
    yield Generated(f"{spread()} {condition('none', 'on-failure')}", "true", "complete")
    yield Generated(f"{spread()} {_LATER}", "true", "complete")
    yield Generated(f"{spread()} {_LATER} {condition('any', 'on-failure')}", crash(), "failing", Problem.CRASHING)
    # Whether the engine reports the unhealthy task as failed or as complete is a race.
    yield Generated(f"{spread()} {_LATER} {_CHECK}false", SERVER, "failing")
    yield Generated(f"{spread()} {_LATER} --publish={port}:80", "true", "failing", Problem.EXIT_LOOP)
    yield Generated(f"{spread()} {condition('none')}", crash(), "stuck", Problem.NOT_RESTARTED)
    yield Generated(f"{spread()} {condition('on-failure')} -p {port + 50}:80", "true", "stuck", Problem.NOT_RESTARTED)
    attempts = f"--restart-delay=0s --restart-max-attempts=2 --restart-window={pick.choice(('0s', '1h'))}"
    yield Generated(f"{spread()} {attempts}", pick.choice(("true", crash())), "stuck", Problem.ATTEMPTS_USED_UP)
    unfit = pick.choice((f"--constraint={_NOWHERE}", f"{spread()} --reserve-memory=9000G"))
    yield Generated(unfit, SERVER, "pending", Problem.UNSCHEDULABLE)
    first = "--update-order=start-first --constraint=node.role==manager"
    held = pick.choice(("--replicas-max-per-node=1", f"--publish=mode=host,published={port + 1},target=80"))
    yield Generated(f"{first} {held}", SERVER, "stuck", Problem.BLOCKED_BY_OLD_TASK, "--force")
    flags, state = pick.choice(((first, "stuck"), ("", "pending")))
    yield Generated(flags, SERVER, state, Problem.UNSCHEDULABLE, f"--constraint-add={_NOWHERE}")
    broken = "--env-add=BROKEN=1 --update-monitor=1m"
    yield Generated(f"{spread()} {_LATER}", SERVER, "failing", Problem.CRASHING, broken)
    back = f"{spread()} {order()} --update-failure-action=rollback {NEVER_PAUSE_ROLLBACK}"
    yield Generated(back, SERVER, "healthy", Problem.ROLLED_BACK, broken)


def generate(seed: int) -> dict[str, Generated]:
    """Returns services by name."""
    return {f"gen{seed}-{n:02}": kind for n, kind in enumerate(_kinds(random.Random(seed), 18600 + 2 * seed))}
