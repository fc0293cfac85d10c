"""What a repository holds, and what follows for the record of a cluster's backups."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from hasteward.app.output.summary import Summary, parse, text_of
from hasteward.domain.backups.retention_policy import Policy
from hasteward.domain.snapshots.gaps import BackupGap, digest
from hasteward_monitoring.scheduling.census import Census, Span, decode_census, encode_census, reconcile
from hasteward_monitoring.scheduling.promise import Promise, PromiseRecord, TaskKind

SECOND, HOUR = timedelta(seconds=1), timedelta(hours=1)
NOW = datetime(2026, 3, 2, 12, tzinfo=UTC)
FIRST, PREVIOUS, LAST = NOW - 9 * HOUR, NOW - HOUR, NOW - HOUR / 2
BOX = "toy/db/box"
BACKUP, COPY = Promise(TaskKind.BACKUP, "near"), Promise(TaskKind.COPY, "near", "far")
RECORD = PromiseRecord(succeeded=LAST, seconds=60, stored_since=FIRST, baseline="abc")
GAP = BackupGap(
    id=digest(BOX, "near", NOW.isoformat())[:8],
    code="backup.vanished",
    subject="near",
    text="all backups that it had in near at 2026-03-02 11:00 UTC are gone",
    since=PREVIOUS,
    hint="if the bucket or volume was changed or emptied by mistake, bring it back",
    lost=True,
)
EMPTIED = replace(RECORD, gaps=(GAP,), stored_since=None, missing=True, baseline="")


def corrected(
    record: PromiseRecord,
    span: Span | None,
    promise: Promise = BACKUP,
    previous: datetime | None = PREVIOUS,
    retention: Policy | None = None,
) -> PromiseRecord:
    census = decode_census(encode_census({BOX: span} if span else {}, NOW))
    assert census
    return reconcile(record, census, cluster=BOX, promise=promise, previous=previous, retention=retention)


def test_the_document_has_ages_in_seconds() -> None:
    document = encode_census({"a": Span(FIRST - SECOND / 2, LAST - SECOND / 2, 2)}, NOW + SECOND / 2)

    assert document == {"time": 1772452800, "covered": [0, 2**32], "ages": [[3904355907, 32400, 1800, 2]]}
    assert decode_census(document) == Census(NOW, {3904355907: Span(FIRST, LAST, 2)})


def test_many_clusters_take_turns_in_the_termination_message() -> None:
    old = Span(NOW - 30_000 * HOUR, NOW - 20_000 * HOUR, 10_000)
    spans = {f"toy/db/box-{number}": old for number in range(200)}
    found, sizes = [], []

    for hours in range(3):
        facts = {"census": encode_census(spans, NOW + hours * HOUR), "other": "x" * 600}
        summary = parse(text_of(Summary("stats", "", None, NOW, NOW, facts=facts)))
        census = summary and decode_census(summary.facts["census"])
        assert census
        sizes.append(len(census.spans))
        found += [(name, census.span_of(name)) for name in (*spans, BOX) if census.covers(name)]

    assert (sizes, len(found), dict(found)) == ([80, 80, 40], 201, spans | {BOX: None})


@pytest.mark.parametrize("document", [None, {}, {"time": 1, "covered": [0, 9], "ages": [[1, 2, 3, 4], "…"]}])
def test_a_census_that_is_cut_is_unknown_and_not_empty(document: Any) -> None:
    assert decode_census(document) is None


def test_a_cluster_that_is_not_covered_has_lost_nothing() -> None:
    census = Census(NOW, {}, range(1))

    assert reconcile(RECORD, census, cluster=BOX, promise=BACKUP, previous=None, retention=None) == RECORD


@pytest.mark.parametrize(
    ("record", "span"),
    [
        pytest.param(RECORD, Span(PREVIOUS, LAST - 65 * SECOND, 2), id="pruned"),
        pytest.param(PromiseRecord(), None, id="new"),
        pytest.param(EMPTIED, None, id="reported before"),
        pytest.param(PromiseRecord(succeeded=NOW, stored_since=NOW), None, id="first during the census"),
        pytest.param(replace(RECORD, succeeded=NOW), Span(FIRST, FIRST, 2), id="last during the census"),
        pytest.param(replace(RECORD, stored_since=LAST), Span(LAST, LAST, 2), id="first since the previous"),
        pytest.param(PromiseRecord(stored_since=FIRST), Span(FIRST, FIRST, 2), id="made by hand"),
        pytest.param(replace(RECORD, seconds=None), Span(FIRST, FIRST, 2), id="duration unknown"),
    ],
)
def test_nothing_is_lost(record: PromiseRecord, span: Span | None) -> None:
    assert corrected(record, span) == record


def test_without_a_previous_census_the_last_backup_is_enough() -> None:
    assert corrected(RECORD, Span(LAST, LAST, 2), previous=None) == RECORD


@pytest.mark.parametrize(
    "wider", [{"last": 3}, {"daily": 2}, {"weekly": 2}, {"monthly": 2}, {"yearly": 2}, {"within": "2d"}]
)
def test_older_backups_are_lost_only_if_the_retention_keeps_them(wider: dict[str, Any]) -> None:
    span = Span(LAST - SECOND, LAST, 2)
    retention = Policy(last=2, daily=1, weekly=0, monthly=0)

    assert corrected(RECORD, span, retention=retention) == RECORD
    assert corrected(RECORD, span, retention=replace(retention, **wider)).gaps == (GAP,)
    assert corrected(RECORD, None, retention=retention) == EMPTIED


def test_the_loss_of_all_backups_is_a_gap() -> None:
    assert corrected(RECORD, None) == EMPTIED
    assert [gap.subject for gap in corrected(RECORD, None, COPY).gaps] == ["far"]


@pytest.mark.parametrize(("succeeded", "span"), [(LAST, Span(LAST, LAST, 2)), (NOW, None)])
def test_a_new_backup_does_not_hide_the_loss(succeeded: datetime, span: Span | None) -> None:
    record = replace(RECORD, succeeded=succeeded)

    assert corrected(record, span) == replace(record, gaps=(GAP,), stored_since=NOW)


def test_the_loss_of_the_last_backup_is_no_gap_and_a_copy_is_older_than_its_run() -> None:
    span = Span(FIRST, LAST - 66 * SECOND, 2)

    assert corrected(RECORD, span) == replace(RECORD, missing=True)
    assert corrected(RECORD, span, COPY) == RECORD


def test_copies_close_the_gap_only_if_no_run_can_have_made_them_again() -> None:
    span, copied_again = Span(FIRST, LAST, 2), replace(RECORD, gaps=(GAP,))
    census = decode_census(encode_census({BOX: span}, NOW))
    assert census

    during_a_copy = reconcile(
        EMPTIED, census, cluster=BOX, promise=COPY, previous=PREVIOUS, retention=None, is_writing=True
    )

    assert during_a_copy == EMPTIED
    assert corrected(copied_again, span, COPY) == copied_again
    assert corrected(EMPTIED, span, COPY) == replace(RECORD, baseline="")


def test_only_the_old_backups_close_the_gap() -> None:
    other = replace(GAP, code="dump.rights")
    record = replace(EMPTIED, gaps=(GAP, other))

    assert corrected(record, Span(PREVIOUS + SECOND, LAST, 2)) == record
    assert corrected(record, Span(PREVIOUS, LAST, 2)) == replace(
        record, gaps=(other,), stored_since=PREVIOUS, missing=False
    )
