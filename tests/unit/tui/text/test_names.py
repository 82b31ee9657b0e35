"""Shortened names fit, stay distinct and keep the words that matter."""

import pytest
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from backends.util.wording import listing
from tui.text.clean import clean
from tui.text.fit import width
from tui.text.names import shorten_line, shorten_name, shorten_names, width_without_domains
from tui.text.span import plain

TASK = "xr5n0k2m9q7w3e1t8y6u4i0op"
PIECES = ("storefront", "production", "api", "1", "example.com", TASK, "@sha256:ab12", "数据库", "e\u0301", "\x1b[31m")
PIECE = st.sampled_from((*PIECES, *"-_./: …#\n\u202e\u200d", "…#1", ", ", " and 2 more")) | st.text(max_size=3)
NAME = st.lists(PIECE, max_size=8).map("".join)
#: Names with a common start and end, which are the hardest to tell apart.
NAMES = st.builds(lambda start, names, end: [start + name + end for name in names], NAME, st.lists(NAME), NAME)


@seed(1)
@settings(max_examples=400)
@given(NAMES, st.integers(0, 50))
def test_names_fit_and_stay_distinct_in_any_order(names, cells):
    short = shorten_names(names, cells)
    assert short.keys() == set(names)
    assert short == shorten_names(reversed(names), cells, taken={"\0"})  # bypasses the cache
    for name, text in short.items():
        assert width(text) <= cells
        assert text.isprintable()
        if clean(name) == name and width(name) <= cells:
            assert text == name
    if cells >= 2 + len(str(len(short))):
        assert len(set(short.values())) == len(short)


@seed(1)
@given(st.lists(NAME, max_size=4), st.integers(0, 50))
def test_any_styled_line_fits(texts, cells):
    row = shorten_line(tuple((clean(text), str(at)) for at, text in enumerate(texts)), cells)
    assert width(plain(row)) <= cells


@pytest.mark.parametrize(
    ("cells", "expected"),
    [
        (23, {"storefront-production_catalog-api": "sto…produc…_catalog-api", "storefront-qa_db": "storefront-qa_db"}),
        (18, {"shop-production_catalog-api": "…prod…_catalog-api", "shop-staging_catalog-api": "…stag…_catalog-api"}),
        (21, {"customer-portal-staging_billing-api": "cus…stag…_billing-api"}),
        (16, {f"identity-platform_session-cache.1.{TASK}": "…session-cache.1"}),
        (14, {f"shop_web.1.{TASK}": "shop_web.1", "shop_web.2.eo20": "shop_web.2"}),
        (12, {"settlement-worker": "settl…worker", "settlement-scheduler": "…scheduler"}),
        (12, {"worker-1.eu.example.com": "worker-1…", "worker-2.eu.example.com": "worker-2…"}),
        (20, {listing(["keycloak-server", "oauth2-proxy", *"abc"], 3): "keycloak-server +4"}),
        (14, {"db.frankfurt.example.com": "db.frankfurt.…", "db.paris.example.com": "db.paris.exam…"}),
        (20, {"localhost:5000/mirror/redis:7.4.0-alpine@sha256:ab12": "…/redis:7.4.0-alpine"}),
        (14, {"localhost:5000/mirror/elasticsearch:8.15.1": "elasti…:8.15.1"}),
    ],
)
def test_the_distinguishing_words_survive(cells, expected):
    assert shorten_names(expected, cells) == expected


@pytest.mark.parametrize("cells", range(10, 66))
def test_ordinary_words_are_not_abbreviated(cells):
    text = "no suitable node (scheduling constraints not satisfied on 3 nodes)"
    assert text.startswith(shorten_name(text, cells).removesuffix("…"))


def test_a_stack_is_abbreviated_in_one_way():
    services = ("catalog-api", "web-frontend", "postgres-primary")
    short = shorten_names([f"storefront-{stack}_{one}" for stack in ("production", "staging") for one in services], 26)
    assert {text.partition("_")[0] for text in short.values()} == {"sto…prod…", "sto…stag…"}


@pytest.mark.parametrize("services", [["billing-api"], ["web", "celery_worker"], ["celery_worker", "mail_worker"]])
@pytest.mark.parametrize(
    "stacks",
    [["acme_portal_production"], ["acme_portal_production", "acme_portal_staging"], ["eu_a_shop", "us_a_shop"]],
)
def test_a_stack_with_underscores_is_dropped_before_the_service(stacks, services):
    names = {f"{stack}_{service}.5": f"{service}.5" for stack in stacks for service in services}
    for cells in range(max(map(len, names.values())) + len("…prod…_"), 40):
        for name, short in shorten_names(names, cells).items():
            assert short.endswith(names[name])


def test_a_domain_is_needed_only_where_it_sets_hosts_apart():
    assert width_without_domains(["db-1.eu.example.com", "db-2.eu.example.com", "web"]) == len("db-1…")
    assert width_without_domains(["db.eu.example.com", "db.us.example.com"]) == len("db.eu.example.com")


def test_text_that_is_taken_is_not_used_again():
    first = shorten_name("storefront-production_catalog-api", 14)
    assert first not in shorten_names(["storefront-staging_catalog-api"], 14, {first}).values()


def test_a_line_keeps_its_styles_and_its_end():
    row = (("Logs of ", "muted"), ("observability_grafana.2", "bold"), (" /error", "accent"))
    assert shorten_line(row, 30) == (("Logs of ", "muted"), ("obse…_grafana.2", "bold"), (" /error", "accent"))
