"""Traces in the app: choosing the other end, and the cause and fix on the page."""

from __future__ import annotations

from dataclasses import replace

from backends.demo.launch import DemoCluster, DemoTransport
from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import FaultLocation, NetworkFault
from backends.diagnosis.faults.fix_plan import ShellFix
from backends.diagnosis.faults.fix_run import FixResult
from backends.diagnosis.trace.report import TracedPath, TraceReport
from backends.engine.client import SdkEngine
from tests.tui.stage import FakeSessionFactory, screen_text
from tests.tui.test_app_start import shows, until
from tui.actions.keys.input_guard import IDLE_TIME
from tui.actions.keys.keymap import Keymap
from tui.actions.registry import actions_for
from tui.app.app import DnetApp
from tui.screens.pages.network import trace as trace_page
from tui.views.locations import Location
from tui.views.tables.registry import TABLES
from tui.widgets.frame.session import Session


def app_at(location: Location) -> DnetApp:
    session = Session(cluster=DemoCluster(DemoTransport("demo"), SdkEngine), context="demo", demo=True)
    return DnetApp(session, FakeSessionFactory(), Keymap(actions_for(TABLES)), start=location)


async def test_t_finds_out_why_a_service_does_not_reach_its_database() -> None:
    app = app_at(Location("services", filter="webapp1"))
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "hshar/webapp"))
        # WHEN the likely other end is taken
        await pilot.press("T")
        await until(pilot, shows(app, "Trace from webapp1"))
        assert "mysql" in screen_text(app)
        await pilot.press("enter")
        # THEN the failing hop, its cause and the fix are on the page
        await until(pilot, shows(app, "vxlan-blocked"))
        assert "iptables -D INPUT -s 10.20.0.11/32 -p udp" in screen_text(app)
        await pilot.press("c")
        await until(pilot, shows(app, "copied"))
        # WHEN it is reversed THEN the opposite direction is traced, which works
        await pilot.press("R")
        await until(pilot, shows(app, "Trace from mysql to webapp1"))
        await until(pilot, shows(app, "Hops"))


async def test_t_on_a_published_port_asks_where_packets_come_from() -> None:
    app = app_at(Location("ports", filter="edge_traefik"))
    async with app.run_test(size=(160, 48)) as pilot:
        await until(pilot, shows(app, "edge_traefik:80"))
        await pilot.pause(IDLE_TIME)
        await pilot.press("T")
        await until(pilot, shows(app, "node (as external client)"))
        assert "Trace to port 80" in screen_text(app)
        await pilot.press(*"nobody", "enter")
        await until(pilot, shows(app, "There is no service, task, container or node nobody."))
        await pilot.press("ctrl+u", *"worker-2", "enter")
        await until(pilot, shows(app, " reachable"))


async def test_misspelled_name_is_traced_and_the_demo_only_plans_a_shell_fix() -> None:
    app = app_at(Location("services", filter="webapp1"))
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "hshar/webapp"))
        # WHEN a name is typed that nothing has THEN the near one is suggested, and there is nothing to run
        await pilot.press("T", *"mysq1:3306", "enter")
        await until(pilot, shows(app, "Did you mean mysql?"))
        assert "run fix" not in screen_text(app)
        await pilot.press("f")
        await until(pilot, shows(app, "Nothing was run"))
        # WHEN the fix of a firewall rule is chosen THEN its plan has no button that runs it
        app.workspace.go(replace(app.workspace.nav.location, argument="tasks.mysql:3306"))
        await until(pilot, shows(app, "vxlan-blocked"))
        assert "f run fix" in screen_text(app)
        await pilot.press("f")
        await until(pilot, shows(app, "The demo's nodes are simulated"))
        assert "Run the fix on " in screen_text(app)
        assert "y run" not in screen_text(app)


async def test_trace_after_a_fix_waits_for_the_new_tasks(monkeypatch) -> None:
    # GIVEN a target that has no task in the first two traces after an engine's restart
    fault = NetworkFault(FaultCause.NO_RUNNING_TASK, "mysql has no running task.", FaultLocation())
    missing = TraceReport("web", "mysql", fault.message, (TracedPath("web", "mysql", (), fault),))
    reports = [missing, missing, missing, replace(missing, message="The third trace.", paths=(TracedPath("", "", ()),))]

    async def run_trace(*_):
        return reports.pop(0)

    monkeypatch.setattr(trace_page, "run_trace", run_trace)
    monkeypatch.setattr(trace_page, "_RETRY_INTERVAL", 0)
    app = app_at(Location("trace", argument="https://shop.test/"))
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "has no running task"))
        # WHEN the trace is repeated THEN it shows the result with the new task
        app.query_one(trace_page.TracePage)._start_trace(FixResult(ShellFix("systemctl restart docker", "", "w1"), 0))
        await until(pilot, shows(app, "The third trace."))
        assert not reports
