"""Dump and restore on a fake MariaDB: the queries, the comparisons and the messages."""

from __future__ import annotations

from dataclasses import dataclass, replace

import pytest

from hasteward import Refused, RestoreOptions, testing
from hasteward.domain.errors import HastewardError, Unproven
from hasteward.pipelines.restore.run import RestoreParameters, restore
from hasteward.ports.kubernetes import ApiUnavailable
from hasteward_commands.undo.pipeline import undo
from hasteward_testing.faults import away

from tests.engines.galera.support.galera_kit import CLUSTER, ENGINE, PASSWORD, World
from tests.engines.galera.support.galera_sql import Database

pytestmark = pytest.mark.no_cover


class Site(testing.World):
    """Three members with a shop, and a backup of it; the shop was damaged since."""

    def __init__(self) -> None:
        self.truth, self.database = World(), Database()
        self.truth.database = self.database
        super().__init__(
            CLUSTER,
            self.truth.kubernetes(),
            content=lambda: self.database.live,
            damage=self.database.damage,
            residue=lambda: self.database.residue,
        )
        self.backup(ENGINE)
        self.damage()


@pytest.fixture
def site() -> Site:
    return Site()


def test_the_password_is_in_no_argument_and_is_fed_to_every_client(site: Site) -> None:
    site.restore(ENGINE)

    clients = [argv for argv in site.database.argvs if argv[0] in {"mariadb", "mariadb-dump"}]
    assert [argv for argv in (*site.truth.argvs, *site.database.argvs) if PASSWORD in " ".join(argv)] == []
    feeding = {"--defaults-file=/dev/stdin", "--defaults-file=/dev/fd/7"}
    assert {argv[1] for argv in clients} == feeding


def test_every_member_counts_the_checksums_of_every_table_before_anything_is_swapped(site: Site) -> None:
    result = site.restore(ENGINE)

    asked = [word for argv in site.database.argvs for word in argv if "CHECKSUM TABLE `hasteward_new" in word]
    assert len(asked) == 3
    assert set(asked) == {asked[0]}
    assert asked[0].startswith("SET SESSION wsrep_sync_wait = 15; CHECKSUM TABLE ")
    agreed = (
        "db-0, db-1, db-2 have equal checksums of 3 tables",
        "db-0, db-1, db-2 are Synced after the restore",
    )
    assert result.outcome.checks[-2:] == agreed


@pytest.mark.parametrize(("also_reviews", "status"), [(True, 4), (False, 21)])
def test_members_that_are_unread_for_a_lost_connection_are_no_outage(
    site: Site, also_reviews: bool, status: int
) -> None:
    def cut(call: str) -> None:
        if call == "exec" or (also_reviews and call == "may get pods"):
            raise ApiUnavailable("Connection refused")

    site.on_call = cut

    with pytest.raises(HastewardError, match="Connection refused") as caught:
        site.backup(ENGINE)

    assert caught.value.exit_code == status


def test_a_member_that_applies_slowly_is_waited_for_but_not_for_ever(site: Site) -> None:
    before = site.content()
    site.database.sync_timeouts = 1_000_000
    with pytest.raises(HastewardError, match="ERROR 1205") as caught:
        site.restore(ENGINE)
    assert ("--stall-timeout" in caught.value.hint, site.content()) == (True, before)

    site.database.sync_timeouts = 4
    site.restore(ENGINE)

    assert (site.database.sync_timeouts, site.content() != before) == (0, True)


def test_a_member_that_holds_something_else_stops_a_restore(site: Site) -> None:
    before = site.content()
    site.database.apart.add("db-2")

    with pytest.raises(Unproven, match="db-2 differs from db-0 in the loaded tables") as caught:
        site.restore(ENGINE)

    assert caught.value.code == "restore.members_differ"
    assert (site.content(), site.residue()) == (before, [])


def test_thousands_of_tables_and_accounts_stay_within_the_argument_limit() -> None:
    site = Site()
    site.database.accounts |= {f"{number:060}": "SELECT ON shop.*" for number in range(700)}
    tables = {f"{number:060}": "a row" for number in range(1400)}
    site.database.schemas["shop"].tables = tables
    site.database.table_bytes = 0
    site.backup(ENGINE)
    saved = site.content()
    site.database.schemas["shop"].tables = {}

    result = site.restore(ENGINE)

    assert site.content() == saved
    assert "db-0, db-1, db-2 have equal checksums of 1401 tables" in result.outcome.checks


def test_a_member_that_cannot_count_stops_a_restore(site: Site) -> None:
    before = site.content()
    site.kubernetes.faults.append(testing.StreamFault(testing.Loss.CUT, 0, match="CHECKSUM"))

    with pytest.raises(Unproven, match="before the program reported its exit status"):
        site.restore(ENGINE)

    assert (site.content(), site.residue()) == (before, [])


def test_where_the_member_was_before_and_after_is_kept_with_the_backup(site: Site) -> None:
    from hasteward.pipelines.snapshots.manifests import manifest_of

    manifest = manifest_of(site.repository, site.proven()[0])

    assert manifest.catalog["wsrep"] == {
        "uuid": "67a44ea9-63a8-11ef-98a2-2b0c0aa0a627",
        "first": 100,
        "last": 100,
    }
    assert manifest.member == "db-2"


@pytest.mark.parametrize("at", [1000, 1300])
def test_a_swap_whose_record_was_cut_off_is_never_reverted(at: int) -> None:
    """The record is incomplete and nothing was moved, so swapping back would empty the live schema."""
    first, last = Site().kubernetes.execs, Site()
    last.restore(ENGINE)
    struck = 0
    # Only the execs after the loads, in reverse, because the decisive acts come last.
    for nth in range(last.kubernetes.execs, first + 24, -1):
        site = Site()
        before = site.content()
        site.kubernetes.faults.append(testing.StreamFault(testing.Loss.CUT, at, nth=nth))
        try:
            site.restore(ENGINE)
        except HastewardError:
            struck += 1
        else:
            continue
        site.next_run()
        site.undo(ENGINE)
        assert site.content() == before, nth
        site.restore(ENGINE)
        assert site.residue() == [], nth
    assert struck


@dataclass
class Outage:
    """The `nth` exec runs but its result is lost; the next `more` execs fail to start."""

    nth: int
    more: int
    execs: int = 0

    def __call__(self, call: str) -> None:
        self.execs += call == "exec"
        if self.execs == self.nth and call == "exec.receive":
            raise away(call)
        if call == "exec" and self.nth < self.execs <= self.nth + self.more:
            raise away(call)


@pytest.mark.parametrize(
    ("more", "tables"), [*((n, {"item": "nothing", "stray": "a row"}) for n in range(3)), (1, {})]
)
def test_an_api_that_is_away_for_several_calls_of_a_swap_leaves_what_undo_can_take_back(
    more: int, tables: dict[str, str]
) -> None:
    """An empty kept schema counts as the replaced data only if a swap really happened."""

    def made() -> Site:
        site = Site()
        site.database.schemas["shop"].tables = dict(tables)
        return site

    clean, counted = made(), Outage(0, 0)
    clean.on_call = counted
    clean.restore(ENGINE)
    new, struck = clean.content(), 0
    for nth in range(counted.execs, 24, -1):
        site = made()
        before = site.content()
        site.on_call = Outage(nth, more)
        try:
            site.restore(ENGINE)
        except HastewardError:
            struck += 1
        else:
            continue
        site.next_run()
        site.undo(ENGINE)
        assert site.content() == before, nth
        site.restore(ENGINE)
        assert (site.content(), site.residue()) == (new, []), nth
    assert struck > 10


def test_a_filter_on_another_member_refuses_a_restore(site: Site) -> None:
    site.database.filters["db-2"] = ["replicate_do_db\tshop"]

    with pytest.raises(Refused, match=r"replicate_do_db=shop in \S*db-2"):
        site.restore(ENGINE)


def test_a_table_that_the_plan_has_not_seen_is_kept_despite_no_keep_old(site: Site) -> None:
    def migrate() -> None:
        if "stray" in (tables := site.database.schemas["shop"].tables):
            tables["later"] = "a row"

    context, request = (
        replace(site.context(), check_lease=migrate),
        RestoreParameters(options=RestoreOptions(keep_old=False)),
    )

    (kept,) = restore(ENGINE, context, CLUSTER, site.repository, request).outcome.kept

    assert site.database.schemas[kept].tables["later"] == "a row"
    with pytest.raises(Refused, match="no pre-restore copy of other, so only a part"):
        site.undo(ENGINE)


def test_kept_data_that_has_lost_a_table_is_put_back_only_by_name(site: Site) -> None:
    site.restore(ENGINE)
    kept = next(name for name in site.restore(ENGINE).outcome.kept if name.endswith("shop"))
    run = site.database.schemas[kept].own["hasteward_kept"]["run"].decode()
    del site.database.schemas[kept].tables["item"]

    with pytest.raises(Refused, match=r"no pre-restore copy of shop\.item"):
        site.undo(ENGINE)
    assert undo(ENGINE, site.context(), CLUSTER, run).undone[-1] == "schema shop is put back without item"

    assert site.database.schemas["shop"].picture[:2] == [{"log": "no row"}, {}]
