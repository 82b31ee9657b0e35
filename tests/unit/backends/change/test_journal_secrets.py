"""No field of a journal entry, and nothing that a plan prints, holds a secret of the command."""

from __future__ import annotations

import json
from dataclasses import asdict

from backends.change.cli.environment import CommandEnvironment
from backends.change.line import parse_line
from backends.change.plan import preview
from backends.change.request import Request, redacted_line
from backends.change.run.bound import Prepared
from backends.change.run.changer import Changer
from backends.change.run.journal import Journal
from backends.change.service.changes import changed_values, changes
from backends.cluster.combined import EngineCluster
from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.model import EMPTY
from backends.nodes.transport.base import transport_for
from tests.fake import FakeServer

LINES = (
    "service create --name j -e 'DB_PASSWORD=LEAK LEAK' -e URL=postgres://u:LEAK@h/db redis --requirepass LEAK",
    "service update --args 'redis-server --requirepass LEAK' webapp1",
    "service update --env-add 'OPTS=--password LEAK' --env-add 'JAVA_OPTS=-Ddb.password=\"LEAK\"' webapp1",
    "service update --log-driver json-file --log-opt splunk-token=LEAK webapp1",
    "service update --health-cmd 'mysqladmin ping --password LEAK' webapp1",
    'service update --env-add \'CONF={"password":"LEAK"}\' --env-add DATABASE_URL=postgres://u:a/LEAK@h/db webapp1',
    "service update --mount-add 'target=/v,source=v,\"volume-opt=o=username=u,password=LEAK\"' webapp1",
    "volume create -o type=cifs -o o=username=u,password=LEAK -o device=//h/s j",
    "network create --label api.token=LEAK --opt secret=LEAK j",
    "node update --label-add api.token=LEAK --label-add 'db.password=a LEAK' worker-1",
    "service create --name j --entrypoint mysqldump nginx:1.27 -uroot -pLEAK db",
    "service update --entrypoint redis-cli --args '-a LEAK ping' webapp1",
    "run --entrypoint redis-cli nginx:1.27 -a LEAK ping",
    "swarm update --external-ca protocol=cfssl,url=https://u:LEAK@h",
    "run -e 'TOKEN=LEAK LEAK' --log-opt splunk-token=LEAK nginx:1.27 app --password 'LEAK LEAK'",
)


def test_line_with_a_redacted_password_is_rejected() -> None:
    line = redacted_line(parse_line("run --entrypoint redis-cli nginx:1.27 -a LEAK ping"))
    assert line.endswith("-a '***' ping")  # a shell would expand it without the quotes
    assert [error.message for error in preview(parse_line(line), EMPTY).errors] == [
        "Sensitive values are not saved: replace *** with the value."
    ]


def test_old_arguments_are_hidden_by_the_stored_entrypoint() -> None:
    specs = (
        {"TaskTemplate": {"ContainerSpec": {"Command": ["redis-cli"], "Args": ["-a", "LEAK", last]}}} for last in "ab"
    )
    (changed,) = changed_values(changes(*specs), {})
    assert changed.message.endswith("-a *** a → -a *** b.")


async def test_entries_and_requests_have_no_secrets() -> None:
    async with FakeServer("demo") as server:
        cluster = EngineCluster(SdkEngine(transport_for(EndpointSpec(f"unix://{server.socket_path}"))))
        await cluster.start()
        try:
            await cluster.engine.connect()
            changer, leaks = Changer(cluster, Journal(None), "demo"), []
            for line in LINES:
                request = parse_line(line)
                assert isinstance(request, Request), request
                prepared = await changer.prepare(request, CommandEnvironment(environ={}), expected=())
                assert isinstance(prepared, Prepared), prepared
                plan = prepared.plan
                fields = {
                    **asdict(prepared.entry),
                    "requests": plan.requests,
                    "plan": (plan.lines, plan.facts, plan.all_warnings),
                }
                leaks += [(name, value) for name, value in fields.items() if "LEAK" in json.dumps(value)]
            assert leaks == []
        finally:
            await cluster.aclose()
