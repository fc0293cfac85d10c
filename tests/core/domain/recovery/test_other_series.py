"""A backup of some databases narrows no recovery, and what only another series holds is named."""

from __future__ import annotations

from dataclasses import replace

import pytest
from made_snapshots import at

from hasteward.domain.errors import Refused
from hasteward.domain.moment import format_moment
from hasteward.domain.recovery.other_series import common_part, lacking_databases, remainder
from hasteward.domain.snapshots.listing import Snapshot, SnapshotType
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.domain.snapshots.tags import selection_tag

from tests.core.domain.recovery.servers import NO_AUDIT, SHOP, Server, logged, logs_of, naming, passed

AUDIT = Selection(("audit",))


def dump(server: Server, day: float, only: Selection, *databases: str) -> Snapshot:
    """Make a backup whose manifest lists the `databases` that it holds."""
    backup = server.dump(day, only)
    server.listing[:] = [
        replace(saved, tags=replace(saved.tags, databases=selection_tag(databases)))
        if (saved.tags.type, saved.tags.run) == (SnapshotType.MANIFEST, backup.tags.run)
        else saved
        for saved in server.listing
    ]
    return backup


def test_a_backup_by_name_of_the_only_database_narrows_nothing_and_causes_no_warning() -> None:
    server = Server()
    dump(server, 1, WHOLE, "shop")
    of_shop = dump(server, 2, SHOP, "shop")

    plain = server.find()

    assert (plain.entry.snapshot, plain.all_warnings()) == (of_shop, [])
    assert (server.at_moment(3).selection, server.at_moment(3).databases) == (WHOLE, ("shop",))


def test_the_only_series_causes_no_warning_about_what_was_never_saved() -> None:
    server = Server()
    dump(server, 1, SHOP, "shop")

    assert server.find().all_warnings() == []


def test_logs_may_have_databases_that_a_newer_backup_by_name_does_not_select() -> None:
    server = Server()
    whole = dump(server, 1, WHOLE, "shop")
    server.save_logs(1.5)
    of_shop = dump(server, 2, SHOP, "shop")

    (logs,) = server.find().later_logs
    point = server.at_latest()

    assert (logs.backup.snapshot, logs.selection) == (whole, Selection(exclude_databases=("shop",)))
    assert (point.chains, point.selection) == ((server.chain,), WHOLE)
    assert point.newer_part
    assert point.newer_part.entry.snapshot == of_shop
    assert point.newer_part.states


def test_a_database_that_only_a_second_job_saves_is_named_with_its_restore() -> None:
    server = Server()
    of_audit = dump(server, 1, AUDIT, "audit")
    dump(server, 2, SHOP, "shop")

    point = server.find()
    (lack,) = lacking_databases(point.passed_over, ["shop"], "restore")

    assert passed(point) == [("snapshot.other_series", f"--database audit {naming(of_audit)}")]
    assert (lack.name, lack.remedy) == (
        "database audit",
        f"to restore it: restore --database audit {naming(of_audit)}",
    )
    assert (server.at_moment(3).selection, passed(server.at_moment(3))) == (SHOP, passed(point))
    assert passed(server.find(selected=SHOP)) == []


def test_a_database_that_a_later_whole_backup_lacks_was_dropped() -> None:
    server = Server()
    dump(server, 1, AUDIT, "audit")
    dump(server, 2, WHOLE, "shop")

    assert passed(server.find()) == []


@pytest.mark.parametrize(
    ("first", "second", "common", "rest"),
    [
        (WHOLE, WHOLE, WHOLE, None),
        (WHOLE, NO_AUDIT, NO_AUDIT, AUDIT),
        (WHOLE, AUDIT, AUDIT, NO_AUDIT),
        (AUDIT, NO_AUDIT, None, AUDIT),
        (SHOP, SHOP, SHOP, None),
    ],
)
def test_one_selection_splits_another(
    first: Selection, second: Selection, common: Selection | None, rest: Selection | None
) -> None:
    assert (common_part(first, second), remainder(first, second)) == (common, rest)


def test_an_extra_backup_names_the_logs_that_have_passed_it() -> None:
    server = Server()
    dump(server, 1, WHOLE, "shop")
    of_shop = dump(server, 2, SHOP, "shop")
    server.save_logs(2.5)

    point = server.at_latest(of_shop.id)

    assert (point.chains, point.selection) == ((server.chain,), WHOLE)


def test_a_replacement_that_has_rows_hears_of_the_logs_when_it_has_to_name_a_backup() -> None:
    server, base = logged()
    end = format_moment(at(1.5))

    with pytest.raises(Refused) as refusal:
        server.other("b").find()

    assert refusal.value.hint.splitlines() == [
        f"restore {naming(base)}",
        f"to restore the newer data of the saved logs, up to {end}: restore {logs_of(base)}",
    ]


def test_a_newer_backup_of_other_databases_is_not_offered_for_the_one_that_is_asked_for() -> None:
    server = Server()
    whole = dump(server, 1, WHOLE, "audit", "shop")
    dump(server, 2, SHOP, "shop")

    point = server.find(selected=AUDIT, required=("audit",))

    assert (point.entry.snapshot, passed(point)) == (whole, [])


def test_logs_that_no_backup_of_a_database_leads_to_are_not_offered_for_it() -> None:
    server = Server()
    dump(server, 1, AUDIT, "audit")
    dump(server, 2, NO_AUDIT, "shop")
    server.save_logs(2.5)

    point = server.find(selected=AUDIT, required=("audit",))

    assert (point.later_logs, passed(point)) == ((), [])
    assert server.find(selected=SHOP, required=("shop",)).later_logs
    assert point.stranded_logs
    assert point.stranded_logs.selection == AUDIT


def with_audit_job() -> tuple[Server, Snapshot]:
    """Return a server whose logs have passed the backup of a database that their base excludes."""
    server = Server()
    dump(server, 1, NO_AUDIT, "shop")
    server.save_logs(1.5)
    of_audit = dump(server, 2, AUDIT, "audit")
    server.save_logs(2.5)
    return server, of_audit


def test_the_logs_go_on_from_the_backup_of_a_second_job() -> None:
    server, of_audit = with_audit_job()

    plain = server.find(selected=AUDIT, required=("audit",))
    latest = server.at_latest(selected=AUDIT)

    assert ([logs.backup.snapshot for logs in plain.later_logs], plain.stranded_logs) == ([of_audit], None)
    assert (latest.chains, latest.warnings) == ((server.chain,), ())
    assert "snapshot.partial" not in dict(passed(latest))
    assert server.at_latest(of_audit.id, selected=AUDIT).chains == (server.chain,)


@pytest.mark.parametrize("has_newer_backup", [False, True])
def test_the_command_for_the_database_of_a_second_job_replays_the_logs(has_newer_backup: bool) -> None:
    server, of_audit = with_audit_job()
    if has_newer_backup:
        dump(server, 3, NO_AUDIT, "shop")

    assert ("snapshot.other_series", f"--database audit {logs_of(of_audit)}") in passed(server.at_latest())


def test_no_logs_are_stranded_after_a_backup_that_a_newer_one_has_replaced() -> None:
    server = Server()
    first = dump(server, 1, AUDIT, "audit")
    dump(server, 2, NO_AUDIT, "shop")
    server.save_logs(2.5)
    assert server.find(first.id).stranded_logs

    dump(server, 3, AUDIT, "audit")

    assert server.find(first.id).stranded_logs is None
