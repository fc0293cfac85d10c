"""A restore takes the latest snapshot of its own cluster, and says so where it cannot."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from made_engines import made_engine

from hasteward.domain.capability import Capability
from hasteward.domain.errors import HastewardError, InvalidInput, Refused, RunFailed
from hasteward.domain.events import Warned
from hasteward.domain.reading import Known
from hasteward.domain.snapshots.identity import Identity
from hasteward.domain.snapshots.listing import SnapshotFilter
from hasteward.pipelines.backup.run import BackupOptions, backup
from hasteward.pipelines.restore.run import RestoreParameters, restore
from hasteward.pipelines.snapshots.catalog import list_backups
from hasteward.pipelines.snapshots.manifests import manifest_of
from hasteward.ports.context import RestoreOptions
from hasteward.testing import ToyEngine, ToyWorld
from hasteward_pitr.lineage import StoredLineage

PROD, STAGING = b"prod\n-- the end\n", b"staging\n-- the end\n"


class Shared:
    """Two clusters that share a name and a repository.

    `who` identifies the current one, by one identifier or by two: ``1/a``.
    """

    def __init__(self, world: Any, cluster: Any) -> None:
        self.world, self.cluster = world, cluster
        self.who: str | HastewardError = ""
        self.data = True
        self.lineage: StoredLineage | None = None
        plugin = world.engine.require(Capability.DUMP)
        plugin.identify = self._identify
        self.engine = made_engine(plugin.info(), plugin, frozenset({"dump", "restore", "identify"}))

    def _identify(self, **_: Any) -> Identity | None:
        if isinstance(self.who, HastewardError):
            raise self.who
        known = dict(zip(("system", "uid"), self.who.split("/"), strict=False))
        return Identity(known, Known(self.data, "toy")) if self.who else None

    def backup(self, who: str | HastewardError, data: bytes) -> str:
        self.who, self.world.servers.live = who, data
        options = BackupOptions()
        return str(
            backup(self.engine, self.world.context(), self.cluster, self.world.repository, options).snapshot
        )

    def restore(self, who: str | HastewardError, snapshot: str = "latest", *, force: bool = False) -> bytes:
        self.who, self.world.servers.live = who, b"damaged"
        request = RestoreParameters(
            snapshot, RestoreOptions(force=force), command="hasteward restore ...", lineage=self.lineage
        )
        restore(self.engine, self.world.context(), self.cluster, self.world.repository, request)
        return bytes(self.world.servers.live)

    @property
    def warned(self) -> list[str]:
        return [event.code for event in self.world.reporter.events if isinstance(event, Warned)]


@pytest.fixture
def shared(world: Any, cluster: Any) -> Shared:
    return Shared(world, cluster)


def test_a_shared_repository_gives_each_its_own(shared: Shared) -> None:
    shared.backup("1", PROD)
    shared.backup("2", STAGING)

    assert shared.restore("1") == PROD
    assert shared.restore("2") == STAGING
    assert shared.warned == ["snapshot.passed_over"]


@pytest.mark.parametrize(
    ("who", "whose"),
    [
        ("2/b", "is of another cluster"),
        ("2/a", "is of this cluster before it changed, or of a copy"),
        ("", "does not identify its cluster"),
    ],
)
def test_a_skipped_newer_snapshot_is_reported_with_its_owner(shared: Shared, who: str, whose: str) -> None:
    shared.backup("1/a", PROD)
    newer = shared.backup(who, STAGING)[:8]

    assert shared.restore("1/a") == PROD
    text = f"snapshot {newer} is newer and has this name, but {whose}, so it is not used"
    (warning,) = (event for event in shared.world.reporter.events if isinstance(event, Warned))
    assert warning.code == "snapshot.passed_over"
    assert warning.text.startswith(f"{text}; for snapshot {newer} of 2026-01-02 ")
    assert warning.text.endswith(f" UTC: hasteward restore ... --snapshot {newer}")


def test_a_newer_snapshot_whose_identifiers_cannot_be_compared_is_not_called_anothers(shared: Shared) -> None:
    shared.backup("", PROD)
    shared.backup("1", STAGING)

    assert shared.restore(RunFailed("it is away")) == PROD
    last = [event for event in shared.world.reporter.events if isinstance(event, Warned)][-1]
    assert "but has no identifier that can be compared with this cluster's, so" in last.text


def test_the_identity_is_in_the_manifest_and_in_a_tag(shared: Shared) -> None:
    shared.backup("1", PROD)
    (entry,) = list_backups(shared.world.repository, SnapshotFilter())

    assert manifest_of(shared.world.repository, entry).identity == {"system": "1"}
    assert "identity=system=1" in entry.snapshot.tags.pairs()


def test_a_server_with_data_refuses_a_foreign_snapshot_and_names_the_command(shared: Shared) -> None:
    taken = shared.backup("1", PROD)

    with pytest.raises(Refused, match="system 1, and this one, with system 3, contains data") as error:
        shared.restore("3")

    assert error.value.hint == f"hasteward restore ... --snapshot {taken[:8]}"
    assert shared.world.servers.live == b"damaged"
    assert shared.restore("3", taken) == PROD
    assert shared.restore("3", force=True) == PROD
    assert shared.warned == ["snapshot.other_cluster"] * 2


def test_the_backup_of_a_server_without_data_does_not_pass_for_that_of_its_predecessor(
    shared: Shared,
) -> None:
    full = shared.backup("1", PROD)
    shared.world.clock.sleep(60)
    shared.data = False
    empty = shared.backup("2", STAGING)

    for who in ("2", "3"):
        with pytest.raises(Refused, match=f"{empty[:8]} .* held no data; .* {full[:8]} "):
            shared.restore(who)
    assert shared.restore("2", full) == PROD


def test_a_recreated_server_restores_and_reports_whose_snapshot_it_used(shared: Shared) -> None:
    shared.backup("1", PROD)
    shared.data = False

    assert shared.restore("2") == PROD
    assert [
        (event.code, event.text) for event in shared.world.reporter.events if isinstance(event, Warned)
    ] == [
        (
            "snapshot.other_cluster",
            "this server is new and empty; the backup is from the one that was db/box before",
        )
    ]


def test_a_second_restore_into_a_new_server_is_not_refused(shared: Shared, tmp_path: Path) -> None:
    """When restoring database by database, or after a killed restore, the server already holds data."""
    shared.lineage = StoredLineage(tmp_path / "state" / "restored.json")
    shared.backup("1", PROD)
    shared.backup("9", STAGING)
    production = shared.world.repository.listed[1].id
    shared.data = False
    assert shared.restore("2", production) == PROD
    shared.data = True

    assert shared.restore("2") == PROD
    texts = [event.text for event in shared.world.reporter.events if isinstance(event, Warned)]
    assert "the backup is from the earlier server whose data was restored into this one" in texts
    with pytest.raises(Refused, match="contains data"):
        shared.restore("3")


def test_where_there_is_no_backup_at_all_that_is_said(shared: Shared) -> None:
    with pytest.raises(InvalidInput, match="holds no proven backup"):
        shared.restore("1")


def test_an_upgraded_cluster_restores_its_own_snapshot_with_one_notice(
    shared: Shared, tmp_path: Path
) -> None:
    """One matching identifier is enough, and no lineage is recorded."""
    remembered = tmp_path / "restored.json"
    shared.lineage = StoredLineage(remembered)
    shared.backup("1/a", PROD)

    assert shared.restore("2/a") == PROD
    assert shared.warned == ["snapshot.changed_cluster"]
    assert not remembered.exists()


def test_nobody_agrees_where_the_server_could_not_be_asked(shared: Shared) -> None:
    shared.backup("1", PROD)

    with pytest.raises(Refused, match="could not be identified: the identity of toy/db/box: it is away"):
        shared.restore(RunFailed("it is away"))

    assert shared.world.servers.live == b"damaged"
    (warned,) = (event for event in shared.world.reporter.events if isinstance(event, Warned))
    assert warned.text.startswith("toy/db/box could not be identified, so only its name links it to snapshot")


@pytest.mark.parametrize("later", ["1", ""])
def test_snapshots_without_identity_are_restored_with_one_notice(shared: Shared, later: str) -> None:
    """A cluster without any identifier is restored without a notice."""
    shared.backup("", PROD)

    assert shared.restore(later) == PROD
    assert shared.warned == (["snapshot.no_identity"] if later else [])


def test_a_backup_that_could_not_ask_says_that_it_records_nothing(shared: Shared) -> None:
    shared.backup(RunFailed("it is away"), PROD)

    assert shared.warned == ["backup.unidentified"]


class Nameless(ToyEngine):
    identify = None  # type: ignore[assignment]


def test_an_engine_without_the_hook_behaves_as_before() -> None:
    world = ToyWorld(engine=Nameless())
    before = world.content()
    world.backup(world.engine)
    world.damage()
    world.restore(world.engine)

    assert world.content() == before
    assert not [event for event in world.reporter.events if isinstance(event, Warned)]
