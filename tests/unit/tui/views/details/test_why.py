from dataclasses import replace

import pytest

from backends.diagnosis.why.conclude import diagnose
from backends.diagnosis.why.report import why_entries
from backends.state import findings
from backends.state.placement import placement
from tests.unit.backends.diagnosis.why.cases import NOW, case_of
from tests.unit.backends.diagnosis.why.stages.test_health import CURL, failing
from tui.text.span import line, plain
from tui.views.details.why import WhySheet, verdict_table
from tui.views.render import RenderContext
from tui.views.tables.findings import FINDINGS
from tui.widgets.rows import place_columns, render


def test_first_screen_offers_access_before_the_fix_and_has_the_compose_lines():
    case = failing(CURL, None, args=("httpd", "-p", "81"))
    entry = why_entries(case.snapshot, case.service.key, NOW)[0].explained(diagnose(case))
    compose = ("  services:", "    app:", "      deploy:", "+       a:", "+         b: 1", "-     c: 2")
    sheet = WhySheet(RenderContext(case.snapshot, NOW), 78)
    sheet.entry(replace(entry, compose=compose), connect=line("r connect"))
    text = "|".join(plain(row)[10:] for row in sheet.lines[:20])
    assert text.index("|(probable) its health") < text.index("r connect") < text.index("docker service update")
    assert "|services: app: deploy:|+ a:|+   b: 1|services: app:|- c: 2|" in text


@pytest.mark.parametrize("cells", [40, 78, 100])
def test_verdicts_are_not_cut(cells):
    case = case_of(constraints=("node.role==worker", "node.labels.storage==replicated-ssd"))
    verdicts = placement(case.service, case.snapshot)
    rows = [plain(row) for row in verdict_table(verdicts, RenderContext(case.snapshot, NOW), cells)]
    assert max(map(len, rows)) <= cells
    assert all(", ".join(node.reasons) in " ".join(" ".join(rows).split()) for node in verdicts.nodes)


def test_selected_overview_row_has_the_whole_sentence():
    case = failing(CURL, None, args=("httpd", "-p", "81"), name="customer-portal-production_storefront-web-frontend")
    known = diagnose(case).known
    snapshot = replace(case.snapshot, diagnoses={"s1": known}, taken=NOW)
    row = next(one for one in FINDINGS.rows(snapshot, None) if one.key.id == "s1")
    shown = render(FINDINGS, row, RenderContext(snapshot, NOW), place_columns(FINDINGS, 80, False), 80)
    shown = shown.expanded or shown
    assert known.sentence in " ".join(plain(part).strip() for part in (*shown.cells, *shown.extra_lines))


def test_new_diagnosis_does_not_rebuild_the_findings_of_all_services(monkeypatch):
    # GIVEN the findings before the diagnosis
    case = failing(CURL, None, args=("httpd", "-p", "81"))
    assert [one.cause for one in findings.findings(case.snapshot, NOW) if one.key.id == "s1"] == [""]
    # WHEN the diagnosis arrives THEN only the cause is added
    known = diagnose(case).known
    monkeypatch.setattr(findings, "_service_findings", lambda *_: pytest.fail("built again"))
    diagnosed = replace(case.snapshot, diagnoses={"s1": known})
    assert [one.cause for one in findings.findings(diagnosed, NOW) if one.key.id == "s1"] == [known.sentence]
