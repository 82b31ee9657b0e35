"""What ``why`` says about the apps of a deploy tool."""

import pytest

from backends.diagnosis.why.conclude import diagnose
from backends.diagnosis.why.queries import InspectQuery, RegistryAnswer, RegistryQuery, RoutedPortsQuery
from backends.model import Kind, Task
from tests.unit.backends.diagnosis.why.cases import case_of
from tests.unit.backends.diagnosis.why.test_running import examined

DOKPLOY = {"labels": {"dokploy.application.id": "a"}}
BUILD = "app:latest"


def test_a_port_from_the_proxy_s_file_is_corrected_in_the_tool():
    answers = {RoutedPortsQuery("", "s1"): {8080: "shop.test"}}
    explanation = examined(sockets={3000: ("0.0.0.0",)}, answers=answers, **DOKPLOY).explanation
    assert "port 8080, where its proxy sends shop.test" in explanation.message
    assert explanation.advice.startswith("In Dokploy, set the port to 3000 (Domains > Container port).")
    assert not explanation.fix


@pytest.mark.parametrize(("layer", "expected"), [("new", "image-only-local"), ("old", "unexplained")])
def test_a_node_that_runs_an_older_build_is_reported(layer, expected):
    def image(layer):
        return {"RootFS": {"Layers": [layer]}, "Created": f"2027-01-0{1 + (layer == 'new')}T00:00:00Z"}

    second = Task(id="t3", service_id="s1", node_id="n2", slot=2, state="running", desired_state="running")
    answers = {InspectQuery("n1", Kind.IMAGE, BUILD): image("old"), InspectQuery("n2", Kind.IMAGE, BUILD): image(layer)}
    case = {"snapshot": {"tasks": {"t3": second}}, "service_image": BUILD}
    explanation = examined(answers=answers, **DOKPLOY, **case).explanation
    assert explanation.cause == expected
    assert str(explanation.fix) == "dnet-tui copy-image app; docker service update --force app" * (layer == "new")


def test_a_pruned_build_is_not_blamed_on_the_registry():
    denied = RegistryAnswer("denied: requested access to the resource is denied")
    answers = {RegistryQuery(node, BUILD): denied for node in ("", "n1")}
    task = {"state": "rejected", "container_id": ""}
    case = case_of(error=f"No such image: {BUILD}", task=task, answers=answers, service_image=BUILD, **DOKPLOY)
    explanation = diagnose(case).explanation
    assert (explanation.cause, explanation.confirmed) == ("image-not-found", True)
    assert "deploy it again" in explanation.advice


def test_an_app_that_ends_is_not_turned_into_a_one_off():
    task = {"state": "complete", "exit_code": 0}
    case = case_of("hello", error="", task=task, container={"Config": {"Cmd": ["app"]}}, **DOKPLOY)
    explanation = diagnose(case).explanation
    assert (explanation.cause, bool(explanation.fix)) == ("finishes", False)
