"""The report on a client whose proxy gets the requests."""

from __future__ import annotations

import json
import shlex
from dataclasses import replace

import msgspec

from backends.diagnosis.trace.evaluate import report
from backends.model import Service
from tests.unit.backends.diagnosis.trace.test_report import evidence_for


def test_the_fix_is_quoted_and_the_password_hidden() -> None:
    # GIVEN a service with a password in its proxy, and shell syntax in NO_PROXY
    evidence = evidence_for("web", "db")
    environment = {"HTTP_PROXY": "http://bob:hunter2@proxy:3128", "NO_PROXY": "localhost;touch marker;"}
    containers = {**evidence.view.containers}
    containers["web"] = msgspec.structs.replace(containers["web"], environment=environment)
    source = replace(evidence.source, service=Service(id="s", name="web"))
    # WHEN it is traced
    record = report(replace(evidence, source=source, view=replace(evidence.view, containers=containers))).record()
    # THEN the value stays one argument, and the password is nowhere
    assert record["cause"] == "http-proxy"
    value = "localhost;touch marker;,db"
    assert shlex.split(record["fix"])[3:] == ["--env-add", f"NO_PROXY={value}", "--env-add", f"no_proxy={value}", "web"]
    assert "http://bob:***@proxy:3128" in record["message"]
    # THEN the released field names still work
    assert (record["mend"], record["mend_on"], record["sentence"]) == (
        record["fix"],
        record["fix_on"],
        record["message"],
    )
    assert "hunter2" not in json.dumps(record)
