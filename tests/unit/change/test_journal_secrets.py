"""No field of a journal entry, and no request that is printed, holds a secret of the command."""

from __future__ import annotations

import json
from dataclasses import asdict

from backends.change.cli.surroundings import Surroundings
from backends.change.line import parse_line
from backends.change.request import Request
from backends.change.run.changer import Changer, Prepared
from backends.change.run.journal import Journal
from backends.cluster import EngineCluster
from backends.contexts import EndpointSpec
from backends.engine.client import SdkEngine
from backends.fake import FakeServer
from backends.transport.base import transport_for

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
    "node update --label-add api.token=LEAK worker-1",
    "run -e 'TOKEN=LEAK LEAK' --log-opt splunk-token=LEAK nginx:1.27 app --password 'LEAK LEAK'",
)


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
                prepared = await changer.prepare(request, Surroundings(environ={}), meant=())
                assert isinstance(prepared, Prepared), prepared
                fields = {**asdict(prepared.entry), "requests": [step.as_json() for step in prepared.plan.steps]}
                leaks += [(name, value) for name, value in fields.items() if "LEAK" in json.dumps(value)]
            assert leaks == []
        finally:
            await cluster.aclose()
