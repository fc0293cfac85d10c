"""Lost tables: which raise an alert, what is named, and which backups are kept."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest
from nightly_site import LIVE, Site, unreadable

from hasteward import Gap, Selection
from hasteward.domain.backups.history import kept_after_losses, open_gaps
from hasteward.domain.backups.loss_history import History
from hasteward.domain.backups.losses import Backup, Comparison
from hasteward.domain.backups.sizes import WHOLE, BackupPart, Sizes
from hasteward.domain.snapshots.gaps import UNREAD_TABLE
from hasteward.domain.snapshots.listing import SnapshotType
from hasteward.domain.snapshots.lost_data import LostData, MovedTable, describe_losses
from hasteward.domain.snapshots.manifest import MAX_BYTES
from hasteward.pipelines.backup.run import BackupResult
from hasteward.pipelines.snapshots.manifests import encode_within_limit, read_manifest
from hasteward_commands.gap_output import gap_facts, gaps_of
from hasteward_commands.gap_text import gap_advice
from hasteward_monitoring.notifications import reason_part, with_completed_commands
from hasteward_monitoring.scheduling.attention import attention_reasons
from hasteward_monitoring.scheduling.evidence import Gaps

ORDERS = range(1000)
USERS = range(10_000, 10_200)
NOTES = range(20_000, 20_100)
NONE = range(0)


@pytest.fixture
def site() -> Site:
    """A server whose database `main` is mostly definitions."""
    return Site()


@pytest.fixture
def tables(site: Site) -> dict[str, range]:
    site.server.tables["main"] = {"orders": ORDERS, "users": USERS, "notes": NOTES}
    return site.server.tables["main"]


def named(result: BackupResult) -> list[str]:
    """The tables that the gaps of a backup name."""
    return [loss.name for gap in result.gaps for loss in gap.losses]


def test_the_loss_of_most_rows_is_an_alert_however_large_the_definitions_are(
    site: Site, tables: dict[str, range]
) -> None:
    good = site.night().snapshot
    tables["orders"] = NONE
    del tables["notes"]

    (gap,) = site.night().gaps

    assert gap.text == (
        "database main has lost data; table orders in main is empty, table notes in main has gone"
    )
    assert gap.restores == [
        f"--snapshot {good[:8]} --database main --table orders --replace-table",
        f"--snapshot {good[:8]} --database main --table notes",
    ]
    site.nights(40)
    assert good in site.prune()


def test_another_lost_table_is_named_and_kept_without_an_alert(site: Site, tables: dict[str, range]) -> None:
    good = site.night().snapshot
    del tables["notes"]

    result = site.night()

    assert (result.gaps, site.world.reporter.warnings()) == ((), ["backup.lost_table"])
    assert [(loss.text, loss.snapshot) for loss in result.losses] == [("table notes in main has gone", good)]
    assert site.night().losses == ()
    assert good in site.prune()


@pytest.mark.parametrize(
    ("rows", "left", "is_kept"),
    [(21, NOTES[:1], False), (22, NOTES[:1], True), (1, NONE, True), (1, None, True), (3, range(1), True)],
    ids=["trivial", "over 1 KiB", "emptied", "dropped", "only a new row"],
)
def test_a_trivial_loss_keeps_nothing_unless_no_row_is_left(
    site: Site, tables: dict[str, range], rows: int, left: range | None, is_kept: bool
) -> None:
    tables["notes"] = NOTES[:rows]
    good = site.night().snapshot
    del tables["notes"]
    tables.update({} if left is None else {"notes": left})
    assert site.night().losses
    assert (good in site.prune()) is is_kept


@pytest.mark.parametrize(
    ("left", "alerts"), [(NONE, True), (range(1), True), (USERS[:60], False), (None, False)], ids=str
)
def test_a_table_that_others_refer_to_raises_an_alert_if_it_is_emptied(
    site: Site, tables: dict[str, range], left: range | None, alerts: bool
) -> None:
    site.server.referenced = ("users",)
    site.night()
    del tables["users"]
    tables.update({} if left is None else {"users": left})
    assert named(site.night()) == ["users"] * alerts


def test_parents_are_restored_first(site: Site, tables: dict[str, range]) -> None:
    site.server.referenced = ("notes", "users")
    site.night()
    tables.update(dict.fromkeys(tables, NONE))
    assert named(site.night()) == ["notes", "users", "orders"]


@pytest.mark.parametrize(
    ("after", "is_lost"),
    [
        ({"sales": ORDERS}, False),
        ({"sales": range(1200)}, False),
        ({"sales": ORDERS, "orders": NONE}, False),
        ({"sales": ORDERS[:900]}, False),
        ({"sales": ORDERS[:899]}, True),
        ({"sales": range(5000, 6000)}, True),
    ],
    ids=["renamed", "and grown", "and made again", "nine tenths", "and cut", "other rows"],
)
def test_a_renamed_table_raises_no_alert_but_keeps_its_backup(
    site: Site, tables: dict[str, range], after: dict[str, range], is_lost: bool
) -> None:
    good = site.night().snapshot
    del tables["orders"]
    tables.update(after)
    result = site.night()
    assert (named(result), result.losses, good in site.prune()) == (["orders"] * is_lost, (), True)


@pytest.mark.parametrize("is_upgrade", [False, True])
@pytest.mark.parametrize(
    ("columns", "width", "rows", "is_lost"), [("a,b,d", 200, 300, True), ("a,b", 46, 1000, False)]
)
def test_wider_rows_do_not_make_up_for_missing_rows(
    site: Site, tables: dict[str, range], is_upgrade: bool, columns: str, width: int, rows: int, is_lost: bool
) -> None:
    site.server.columns = {"orders": "a,b,c", "sales": columns}
    site.server.widths = {"sales": width}
    site.server.counts_rows = not is_upgrade
    site.night()
    site.server.counts_rows = True
    del tables["orders"]
    tables["sales"] = range(5000, 5000 + rows)
    assert named(site.night()) == ["orders"] * is_lost


def test_one_copy_is_not_the_heir_of_two_tables(site: Site, tables: dict[str, range]) -> None:
    tables["orders_old"] = ORDERS
    site.night()
    del tables["orders_old"]
    tables["sales"] = tables.pop("orders")
    assert site.night().moved_tables == (MovedTable("main", "orders", "sales"),)


@pytest.mark.parametrize(
    ("old", "new", "rows", "is_lost"),
    [
        ("b,d", "a,b,d", 1100, False),
        ("b,c,d,e,f,g", "a,b,c,d,e,f", 1100, False),
        ("b,d", "a,b,d", 899, True),
        ("b,d", "a,b,c", 1100, True),
        ("b", "a,b", 1100, True),
        ("a,b,d", "b,d", 900, False),
        ("a,b,d", "b,d", 899, True),
        ("a,b,c,d,e,f", "b,c,d,e,f,g", 900, False),
        ("a,b,c,d,e", "a,b", 900, False),
        ("a,b,c", "a,b,d", 900, False),
        ("a,b,c,d", "a,b,e", 1000, True),
        ("a,b,c,d,e,f", "a,b,g,h,i,j", 900, False),
        ("a,c,e,g,i,k", "a,b,c,d,f,h", 1000, True),
    ],
    ids=[
        *("added", "wide", "smaller", "other values", "only ids", "dropped", "rows dropped too"),
        *("dropped from wide", "split", "changed", "half changed", "split wide", "wide with other values"),
    ],
)
def test_a_renamed_table_with_other_columns_raises_no_alert_but_keeps_its_backup(
    site: Site, tables: dict[str, range], old: str, new: str, rows: int, is_lost: bool
) -> None:
    site.server.columns = {"orders": old, "sales": new}
    good = site.night().snapshot
    del tables["orders"]
    tables["sales"] = range(5000, 5000 + rows)
    result = site.night()
    assert (named(result), result.losses, good in site.prune()) == (["orders"] * is_lost, (), True)
    assert result.moved_tables == (MovedTable("main", "orders", "sales"),) * (not is_lost)


def test_rows_that_were_copied_to_a_table_made_for_them_have_moved(
    site: Site, tables: dict[str, range]
) -> None:
    site.server.referenced = ("orders",)
    site.server.columns = {"orders": "a,b,c"}
    tables["sales"] = NONE
    good = site.night().snapshot
    site.server.columns = {"sales": "a,b"}
    tables.update(orders=NONE, sales=range(5000, 5900))
    assert site.night().moved_tables == (MovedTable("main", "orders", "sales"),)

    del tables["notes"]
    assert (site.night().gaps, good in site.prune()) == ((), True)


def test_an_old_copy_does_not_excuse_the_loss_of_a_table(site: Site, tables: dict[str, range]) -> None:
    site.server.columns = {"orders": "a,b,c", "orders_2025": "a,b"}
    tables["orders_2025"] = range(5000, 5600)
    site.night()
    del tables["orders"]
    assert named(site.night()) == ["orders"]


def test_tables_that_refer_to_each_other_are_restored_with_their_database(
    site: Site, tables: dict[str, range]
) -> None:
    site.server.referenced = site.server.cyclic = ("orders", "users")
    good = site.night().snapshot
    tables.update(orders=NONE, users=NONE)
    (gap,) = site.night().gaps
    (reported,) = gaps_of({"gaps": gap_facts([gap])})
    assert gap.restores == reported.restores == [f"--snapshot {good[:8]} --database main"]

    tables["users"] = USERS
    (gap,) = site.night().gaps
    assert gap.restores == [f"--snapshot {good[:8]} --database main --table orders --replace-table"]


def test_the_alert_stays_until_all_tables_are_back(site: Site, tables: dict[str, range]) -> None:
    site.night()
    del tables["orders"], tables["users"]
    (first,) = site.night().gaps

    tables["orders"] = ORDERS
    tables["users_copy"] = USERS
    site.prune()
    result = site.night()
    assert ([gap.id for gap in result.gaps], named(result)) == ([first.id], ["users"])
    tables["users"] = USERS[:150]
    assert named(site.night()) == ["users"]
    tables["users"] = USERS
    assert site.night().gaps == ()


def test_a_few_new_rows_do_not_bring_back_a_table_that_lost_just_over_half(
    site: Site, tables: dict[str, range]
) -> None:
    del tables["users"], tables["notes"]
    site.night()
    tables["orders"] = range(510, 1000)
    site.night()
    tables["orders"] = range(510, 1050)
    assert named(site.night()) == ["orders"]


def test_a_table_that_is_restored_raises_an_alert_each_time(site: Site, tables: dict[str, range]) -> None:
    needed = set()
    for _ in range(4):
        tables["orders"] = ORDERS
        needed.add(site.night().snapshot)
        tables["orders"] = NONE
        assert named(site.night()) == ["orders"]
    assert needed <= site.prune()


def test_a_table_that_is_filled_with_the_same_rows_day_by_day_is_accepted_once(
    site: Site, tables: dict[str, range]
) -> None:
    site.night()
    alerts = set()
    for count in (0, 250, 500, 750, 1000) * 3:
        tables["orders"] = ORDERS[:count]
        alerts |= {gap.id for gap in site.night().gaps}
        site.accept()
    assert len(alerts) == 1


@pytest.mark.parametrize("newer", [10, 300])
def test_lost_rows_that_are_put_back_behind_newer_rows_count_as_restored(site: Site, newer: int) -> None:
    new_rows = range(5000, 5000 + newer)
    alerts = []
    for rows in (ORDERS, new_rows, [*new_rows, *ORDERS], NONE):
        site.server.tables["main"] = {"orders": rows, "notes": NOTES}
        alerts.append(named(site.night()))
    assert alerts == [[], ["orders"], [], ["orders"]]


@pytest.mark.parametrize("rows", [1000, 3000])
def test_a_restore_that_changes_the_sample_does_not_silence_the_next_loss(
    site: Site, tables: dict[str, range], rows: int
) -> None:
    site.night()
    for revision in "abc":
        tables["orders"] = NONE
        assert named(site.night()) == ["orders"]
        tables["orders"], site.server.revision = range(rows), revision
        assert site.nights(3).gaps == ()


@pytest.mark.parametrize(("rows", "recurs"), [(2000, True), (20_000, False)])
def test_a_loss_recurs_only_if_it_is_of_like_size(
    site: Site, tables: dict[str, range], rows: int, recurs: bool
) -> None:
    site.server.has_keys = False
    for count in (600, 0, 200, 400, rows, rows, rows):
        tables["orders"] = range(100 * count, 101 * count)
        site.night()
    tables["orders"] = NONE
    assert named(site.night()) == ["orders"]
    assert any("regularly" in pin.reason for pin in site.entries()[1].pins) is recurs


def test_a_newcomer_of_like_name_hides_no_first_loss(site: Site, tables: dict[str, range]) -> None:
    tables["tenant_17"] = range(100_000, 103_000)
    site.night()
    del tables["tenant_17"]
    tables["tenant_42"] = range(200_000, 202_000)
    assert named(site.night()) == ["tenant_17"]
    assert [pin.reason for pin in site.entries()[1].pins] == ["table tenant_17 in main has gone"]
    tables["tenant_43"] = range(300_000, 302_000)
    assert named(site.nights(2)) == ["tenant_17"]


def test_a_later_loss_joins_the_gap_with_a_backup_of_its_own(site: Site, tables: dict[str, range]) -> None:
    before_first = site.night().snapshot
    del tables["orders"]
    (first,) = site.night().gaps
    before_second = site.night().snapshot
    del tables["users"]

    (gap,) = site.night().gaps

    assert gap.id != first.id
    assert [loss.snapshot for loss in gap.losses] == [before_first, before_second]
    assert open_gaps(site.entries()) == [gap]
    assert {before_first, before_second} <= site.prune(after_loss=0)


def test_tables_that_go_in_the_course_of_two_backups_raise_one_alert(site: Site) -> None:
    tables = site.server.tables["main"] = {
        name: range(start, start + 100) for name, start in zip("abcde", range(0, 500, 100), strict=True)
    }
    site.nights(2)
    del tables["a"], tables["b"]
    assert site.night().gaps == ()
    del tables["c"]
    assert named(site.night()) == ["a", "b", "c"]


def test_an_alert_does_not_name_the_migration_of_the_day_before(site: Site, tables: dict[str, range]) -> None:
    site.night()
    del tables["notes"]
    site.night()
    del tables["orders"]
    assert named(site.night()) == ["orders"]


def test_accepting_the_gap_releases_its_backup_despite_a_trivial_loss_elsewhere(
    site: Site, tables: dict[str, range]
) -> None:
    site.server.tables["logs"] = {"locks": range(3)}
    good = site.night().snapshot
    site.server.tables["logs"] = {"locks": range(1)}
    del tables["orders"]
    site.night()
    site.accept()
    assert site.night().gaps == ()
    assert good not in site.prune()


@pytest.mark.parametrize("pattern", ["orders", "main.ord*", "main"])
def test_a_table_that_may_shrink_closes_its_gap_and_keeps_its_backup(
    site: Site, tables: dict[str, range], pattern: str
) -> None:
    good = site.night().snapshot
    tables["orders"] = NONE
    (gap,) = site.night().gaps
    assert gap.hint.endswith("--may-shrink main.orders")
    assert site.night(may_shrink=(pattern,)).gaps == ()
    assert good in site.prune()


def test_a_table_that_cannot_be_read_has_only_the_gap_of_its_engine(
    site: Site, tables: dict[str, range]
) -> None:
    site.night()
    del tables["orders"]
    result = site.night(unreadable("main.orders"))
    assert ([gap.code for gap in result.gaps], result.losses) == (["toy.denied"], ())


def test_many_lost_tables_are_counted_and_restored_with_their_database(site: Site) -> None:
    site.server.tables["main"] = {
        f"t{number:02}": range(number * 10, number * 10 + 10) for number in range(30)
    }
    good = site.night().snapshot
    site.server.tables["main"] = {}
    (gap,) = site.night().gaps
    assert gap.text.endswith(
        "table t02 in main has gone; also t03, t04, t05, t06, t07, t08, t09, and 20 more"
    )
    assert gap.restores == [f"--snapshot {good[:8]} --database main"]
    (reported,) = gaps_of({"gaps": gap_facts([gap])})
    assert (reported.restores, len(reported.losses) + reported.more_losses) == (gap.restores, 30)


def test_the_command_line_the_status_the_operator_and_a_mail_print_the_same_restores(
    site: Site, tables: dict[str, range]
) -> None:
    good = site.night().snapshot[:8]
    tables["orders"] = NONE
    del tables["users"]
    (gap,) = site.night().gaps
    restore = f"hasteward restore -c box --snapshot {good} --database main"
    commands = [f"{restore} --table orders --replace-table --dry-run", f"{restore} --table users --dry-run"]

    def restores(lines: Any) -> list[str]:
        return [line.partition("next: ")[2] for line in lines if "next: hasteward restore" in line]

    assert restores(gap_advice(gap, "-c box")) == commands
    for gaps in ((gap,), gaps_of({"gaps": gap_facts([gap])})):
        (reason,) = attention_reasons([Gaps("", gaps, "")], site.world.clock.now())
        reason = with_completed_commands(reason, lambda text: text.replace("restore", "restore -c box"))
        assert (reason.text, [reason.next, reason.hint.splitlines()[0]]) == (gap.text, commands)
        assert restores(reason_part("box", reason).text) == commands


def test_under_the_operator_no_table_is_lost_between_two_listings(
    site: Site, tables: dict[str, range]
) -> None:
    def after(last: BackupResult) -> BackupResult:
        return site.night(usual_size=last.size, baseline=last.baseline)

    whole = after(site.night())
    site.fail("snapshots")
    whole = after(whole)
    assert whole.gaps == ()
    site.fail("")
    tables["notes"] = NOTES[:65]
    half_done = after(whole)
    tables["notes"] = NOTES[:45]
    assert [loss.snapshot for loss in after(half_done).losses] == [whole.snapshot]
    assert whole.snapshot in site.prune()


@pytest.mark.parametrize("has_good_backup", [True, False])
def test_the_gap_of_an_earlier_release_gets_its_names_and_closes(site: Site, has_good_backup: bool) -> None:
    good = site.nights(2)
    site.databases["logs"] = 1
    (first,) = site.night().gaps
    site.forget_history()
    if not has_good_backup:
        site.remove(good.snapshot)

    (gap,) = site.night().gaps

    assert (gap.id, [loss.label for loss in gap.losses]) == (first.id, ["database logs"])
    site.databases["logs"] = 20_000
    site.forget_history()
    assert site.night().gaps == ()


def test_the_gap_of_an_earlier_release_closes_if_its_size_is_back_and_its_backup_has_gone(site: Site) -> None:
    good = site.nights(2).snapshot
    site.databases["logs"] = 1
    assert site.night().gaps
    site.remove(good)
    for snapshot in site.store.listed:
        if snapshot.tags.type == "manifest":
            document = json.loads(site.store.files[snapshot.id]) | {"history": {}}
            site.store.files[snapshot.id] = json.dumps(document).encode()
    site.databases["logs"] = 20_000
    assert site.night().gaps == ()


def test_only_a_gap_about_lost_data_counts_as_keeping_a_backup(site: Site, tables: dict[str, range]) -> None:
    site.night()
    good = site.night(LIVE).snapshot
    del tables["orders"]
    site.night(LIVE)
    kept = kept_after_losses(site.entries(), 0, site.world.clock.now())
    assert [entry.snapshot.id for entry in kept] == [good]


def test_a_database_that_may_shrink_hides_no_loss_of_the_others(site: Site) -> None:
    site.night()
    site.databases.update(main=1, logs=500_000)
    assert [gap.subject for gap in site.night(may_shrink=("logs",)).gaps] == [""]


def test_what_a_backup_loses_outside_of_its_databases_is_a_loss_too() -> None:
    last, new = (Backup(Sizes({WHOLE: size, BackupPart("main"): 100}), "run", 0) for size in (90_000, 200))
    assert [loss.part for loss in Comparison(last, new, History()).losses] == [WHOLE]


def test_a_recovered_snapshot_is_not_compared(site: Site, tables: dict[str, range]) -> None:
    site.night(type=SnapshotType.RECOVERED)
    tables.clear()
    result = site.night(type=SnapshotType.RECOVERED)
    assert (result.gaps, result.losses) == ((), ())


@pytest.mark.no_cover
def test_a_manifest_of_100000_tables_can_be_read_back_and_shows_their_losses(site: Site) -> None:
    def name(number: int) -> str:
        return f"tenant_{number:06}.{'long_' * 35}name"

    tables = site.server.tables["main"] = {
        name(number): range(number, number + 1) for number in range(100_000)
    }
    tables[name(7)] = range(200_000, 200_030)
    first = site.night()
    manifest = read_manifest(site.store, site.entries()[0])
    del tables[name(7)]

    assert len(site.store.files[first.manifest]) <= MAX_BYTES
    assert len(manifest.catalog["databases"]["main"]["rows"]) == 50_000
    assert [loss.name for loss in site.night().losses] == [name(7)]
    assert first.snapshot in site.prune()


def test_a_dropped_database_stands_for_its_tables_and_is_not_back_without_them(
    site: Site, tables: dict[str, range]
) -> None:
    good = site.night().snapshot
    del site.databases["main"]
    (gap,) = site.night().gaps
    assert gap.restores == [f"--snapshot {good[:8]} --database main"]
    assert [pin.reason for pin in site.entries()[1].pins] == ["database main has gone"]

    site.databases["main"] = 100_000
    tables.update(dict.fromkeys(tables, NONE))
    assert named(site.night()) == ["orders", "users", "notes"]


def test_a_database_that_was_restored_after_a_drop_is_watched_as_before(site: Site) -> None:
    site.databases["main"] = 500_000
    site.server.tables["logs"] = {"orders": ORDERS}
    site.night()
    del site.databases["logs"]
    site.night()
    site.databases["logs"] = 20_000
    site.night()
    site.server.tables["logs"] = {"orders": NONE}
    assert named(site.night()) == ["orders"]


def test_what_a_database_loses_outside_of_its_tables_is_a_loss_too(
    site: Site, tables: dict[str, range]
) -> None:
    site.databases["main"] = 900_000  # large objects
    good = site.nights(2).snapshot
    site.databases["main"] = 1000
    (gap,) = site.night().gaps
    assert gap.restores == [f"--snapshot {good[:8]} --database main"]


def test_databases_that_go_in_the_course_of_two_backups_raise_one_alert(site: Site) -> None:
    site.server.databases = dict.fromkeys(("a", "b", "c", "d", "e"), 10_000)
    site.night()
    del site.server.databases["a"], site.server.databases["b"]
    assert site.night().gaps == ()
    del site.server.databases["c"]
    assert [loss.container for gap in site.night().gaps for loss in gap.losses] == ["a", "b", "c"]


@pytest.mark.parametrize("name", ["two\nlines", "x" * 2000], ids=["unprintable", "long"])
def test_a_table_that_no_command_can_name_is_restored_with_its_database(site: Site, name: str) -> None:
    site.server.tables["main"] = {name: ORDERS}
    good = site.night().snapshot
    site.server.tables["main"] = {}
    (gap,) = site.night().gaps
    assert (gap.more_losses, gap.restores) == (1, [f"--snapshot {good[:8]} --database main"])


def test_ten_databases_have_a_gap_and_the_others_a_pin(site: Site) -> None:
    names = [f"tenant{number}" for number in range(12)]
    site.databases.update(dict.fromkeys(names, 100))
    site.server.tables = {
        name: {f"t{number}": range(number, number + 2) for number in range(330)} for name in names
    }
    site.databases["main"] = 900_000
    good = site.night().snapshot
    site.server.tables = {name: {} for name in names}
    result = site.night()
    assert (len(result.gaps), len(result.losses)) == (10, 660)
    site.accept()
    assert good in site.prune()


def test_a_history_that_cannot_be_read_is_built_again(site: Site, tables: dict[str, range]) -> None:
    site.night()
    del tables["orders"]
    last = site.night()
    document = json.loads(site.store.files[last.manifest]) | {"history": {"peaks": [["later form"]]}}
    site.store.files[last.manifest] = json.dumps(document).encode()
    assert site.night().gaps == last.gaps


def test_a_manifest_that_is_too_large_loses_its_smallest_tables(site: Site, tables: dict[str, range]) -> None:
    site.night()
    manifest = read_manifest(site.store, site.entries()[0])
    huge = replace(manifest, member="x" * MAX_BYTES, history={"arrivals": [["main", "t", 0]]})
    document = json.loads(encode_within_limit(huge))
    assert (document["catalog"]["databases"]["main"]["rows"], document["history"]) == ({}, {"arrivals": []})


def unread(table: str) -> Gap:
    return Gap(UNREAD_TABLE, f"{table} is damaged", f"main.{table}", missing=True, database="main")


def test_an_unread_table_names_its_restore_and_keeps_its_last_backup(
    site: Site, tables: dict[str, range]
) -> None:
    site.server.listed_tables = ("users",)
    good = site.night().snapshot
    tables["users"] = NONE
    site.server.unread = ("users",)

    for _ in range(40):
        (gap,) = site.night(unread("users")).gaps
        assert good in site.prune()

    assert gap.restores == [f"--snapshot {good[:8]} --database main --table users --replace-table"]


def test_the_last_backup_of_an_unread_table_is_pinned_when_a_job_excludes_it(
    site: Site, tables: dict[str, range]
) -> None:
    good = site.night(schedule_name="nightly").snapshot
    tables["users"] = NONE
    site.server.unread = ("users",)
    for _ in range(40):
        site.night(unread("users"), schedule_name="nightly")

    site.nights(29, schedule_name="nightly", selection=Selection(exclude_table_data=("main.users",)))

    assert (open_gaps(site.entries()), good in site.prune()) == ([], True)


def test_an_unread_table_is_not_hidden_among_many_other_gaps(site: Site) -> None:
    others = [replace(LIVE, subject=f"a{number}.db") for number in range(25)]

    gaps = site.night(*others, unread("users")).gaps

    assert gaps[0].subject == "main.users"


@pytest.mark.parametrize("left", [None, 0, 0.3])
def test_a_table_whose_damage_ends_without_its_rows_stays_a_gap_until_they_are_back(
    site: Site, tables: dict[str, range], left: float | None
) -> None:
    rows = tables["users"]
    good = site.night().snapshot
    tables["users"] = NONE
    site.server.unread = ("users",)
    for _ in range(5):
        site.night(unread("users"))
    site.server.unread = ()
    if left is None:
        del tables["users"]
    else:
        tables["users"] = rows[: int(left * len(rows))]

    for _ in range(2):
        (gap,) = site.night().gaps
        assert (gap.lacks_data, [loss.name for loss in gap.losses]) == (True, ["users"])
        assert gap.needed_backups == {good}
    tables["users"] = rows
    assert not site.night().gaps


def test_a_table_that_is_whole_after_its_damage_is_no_gap(site: Site, tables: dict[str, range]) -> None:
    rows = tables["users"]
    site.night()
    tables["users"] = NONE
    site.server.unread = ("users",)
    site.night(unread("users"))
    tables["users"] = rows
    site.server.unread = ()

    assert not site.night().gaps


def test_losses_that_are_only_counted_follow_no_empty_list() -> None:
    emptied = LostData("table", "main", "orders", before=100, after=0)

    assert describe_losses([emptied], more=1).endswith(" is empty; also 1 more")
