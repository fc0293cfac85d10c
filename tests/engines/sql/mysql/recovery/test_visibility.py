"""What a recovery hides of the other tenants of a server."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hasteward import Selection, Untried, Warned
from hasteward_sql.mysql.recovery.parsing.table_access import ObjectName
from hasteward_sql.mysql.recovery.visibility import Visibility
from hasteward_testing.reporter import RecordingReporter
from hasteward_testing.toy import ToyWorld

SHOP = Visibility(Selection(("shop",)))


@pytest.mark.parametrize(
    ("visibility", "listed"),
    [
        (Visibility(), "Shop, canary, shop"),
        (SHOP, "shop and other schemas"),
        (replace(SHOP, lower_case=True), "Shop, shop and other schemas"),
        (replace(SHOP, named=("canary",)), "canary, shop and other schemas"),
        (Visibility(Selection(exclude_databases=("canary",))), "Shop, shop and other schemas"),
    ],
)
def test_only_the_selected_and_the_named_schemas_are_listed(visibility: Visibility, listed: str) -> None:
    assert visibility.schemas(["shop", "Shop", "canary"]) == listed


def test_a_doubt_names_no_hidden_table() -> None:
    doubts = SHOP.doubts(
        [
            {"schema": "canary", "table": "t", "reason": "UUID()"},
            {"schema": "shop", "table": "t", "reason": "it uses canary.t"},
            {"schema": "shop", "table": "u", "reason": "it uses shop.t"},
        ],
        causes=[ObjectName("canary", "t"), ObjectName("shop", "t")],
    )

    assert [doubt["reason"] for doubt in doubts] == [
        "it depends on a table of another schema, which is in doubt",
        "it uses shop.t",
    ]


def test_events_and_errors_about_a_hidden_schema_are_withheld() -> None:
    reporter = RecordingReporter()
    context = replace(ToyWorld().context(), reporter=reporter)

    def load() -> None:
        with SHOP.hiding(context, ["shop", "canary"]) as discreet:
            discreet.reporter.emit(Warned("restore.view", "view shop.v is skipped"))
            discreet.reporter.emit(Warned("restore.view", "view hasteward_new_1_canary.v is skipped"))
            raise Untried("canary.t cannot be loaded")

    with pytest.raises(Untried) as failure:
        load()

    assert reporter.events == [Warned("restore.view", "view shop.v is skipped")]
    assert "canary" not in failure.value.message
