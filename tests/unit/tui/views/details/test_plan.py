"""How a confirmation shares its first screen."""

from __future__ import annotations

import random
import re

import pytest

from backends.change.effects import Action, PredictedEffect, RiskLevel
from backends.change.outline import Outline, Row, outline
from tests.unit.backends.change.planned import planned
from tests.unit.backends.change.world import world
from tui.actions.changing import preview_line
from tui.text.fit import line_width, wrap
from tui.text.span import plain
from tui.views.details.plan import outline_rows

KEY = "traefik.http.routers.storefront-production-https.tls.certresolver"


def text_of(content: Outline, room: int, cells: int = 74) -> str:
    rows = outline_rows(content, cells, room)
    assert len(rows) <= room
    assert all(line_width(row) <= cells for row in rows)
    return " ".join(" ".join(map(plain, rows)).split())


def removed(kind: str, number: int) -> Row:
    effect = PredictedEffect(Action.REMOVE, kind, name=f"storefront-production_{kind}-{number:03}")
    return Row(f"{kind} {effect.name}", "exists", "removed", risk=RiskLevel.LOSES, removes=effect)


@pytest.mark.parametrize("seed", range(4))
def test_every_loss_is_named_or_counted_as_a_loss(seed: int) -> None:
    rng = random.Random(seed)

    def some() -> range:
        return range(rng.choice((0, 0, 1, 2, rng.randrange(12), rng.randrange(60))))

    for _ in range(100):
        gone = {kind: [removed(kind, n) for n in some()] for kind in ("service", "network", "secret", "config")}
        values = tuple(Row(f"env FLAG_{n}", "none", "on" * rng.randrange(1, 40)) for n in some())
        content = Outline(
            [f"Loss {n:03}{' of data' * rng.randrange(25)}." for n in some()],
            ["Careful. " * rng.randrange(1, 25) for _ in some()],
            [*(row for rows in gone.values() for row in rows), *(Row(f"web-{n}", children=values) for n in some())],
            ["It restarts. " * rng.randrange(1, 15) for _ in some()],
            rng.random() < 0.5,
            "none expected",
            [("creates", "a network") for _ in some()],
        )
        text = text_of(content, rng.randrange(11, 43), rng.choice((74, 98)))
        for kind, rows in gone.items():
            assert all(row.label in text for row in rows) or f"Removes {len(rows)} {kind}" in text, text
        counted = sum(map(int, re.findall(r"(\d+) more loss", text)))
        assert sum(loss in text for loss in content.losses) + counted == len(content.losses), text
        assert "downtime none expected" in text


def test_removals_take_room_from_changes_and_warnings() -> None:
    gone = [removed("service", n) for n in range(8)]
    text = text_of(Outline((), ["Careful."] * 20, [*gone, *[Row("replicas", "1", "2")] * 40]), 17)
    assert all(row.label in text for row in gone)


def test_a_label_key_is_whole_while_there_is_room_and_then_keeps_its_end() -> None:
    content = Outline((), (), [Row(f"label {KEY}", "letsencrypt-staging", "letsencrypt", is_setting=True)])
    assert "…" not in text_of(content, 18)
    assert re.search(r"label traefik\S+…\S*tls.certresolver", text_of(content, 2))


@pytest.mark.parametrize("separator", [",", " ", "\n"])
def test_every_difference_in_a_long_value_is_shown_or_counted(separator: str) -> None:
    now = separator.join(f"kafka.log{n}=WARN" for n in range(60))
    after = now.replace("log7=WARN", "log7=INFO").replace("log50=WARN", "log50=DEBUG")
    content = Outline((), (), [Row("env LOGGERS", now, after, is_setting=True)])
    assert "…kafka.log7=INFO …kafka.log50=WARN …kafka.log50=DEBUG" in text_of(content, 10)
    assert "log7=INFO +1 more" in text_of(content, 2)


def test_a_long_name_wraps_between_its_words() -> None:
    assert wrap("sentry_snuba-subscription-consumer-transactions?", 44)[1] == "transactions?"


def test_hidden_rows_take_no_width() -> None:
    rows = [Row(f"env {'A' * 50}", "1", "2")] * 20
    assert "…" not in text_of(Outline((), (), [*rows, Row("command", "a" * 90, "b" * 90)]), 10)


def test_a_drain_promises_no_start_before_its_plan_and_says_each_loss_once() -> None:
    line = "node update --availability drain w1"
    assert "moves those that it can. The data in dbdata does not move" in preview_line(f"docker {line}", world()).text
    content = outline(planned(line), world())
    assert not content.sentences
    assert sum("local volume" in text for text in (*content.losses, *content.warnings)) == 0
