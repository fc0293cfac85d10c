"""Selecting a snapshot, and validating its manifest."""

from __future__ import annotations

import json
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest
from made_engines import made_engine

from hasteward.domain.capability import Capability, EngineInfo, Supported
from hasteward.domain.errors import InvalidInput, Refused, Unproven
from hasteward.domain.events import Warned
from hasteward.domain.report import Authority, TriageReport
from hasteward.domain.snapshots import damage
from hasteward.domain.snapshots.listing import SnapshotFilter, SnapshotTags, SnapshotType
from hasteward.pipelines.backup.run import BackupOptions, backup
from hasteward.pipelines.repair.offline_triage import triage
from hasteward.pipelines.restore.run import RestoreParameters, restore
from hasteward.pipelines.snapshots.catalog import find_snapshot, with_selection
from hasteward.pipelines.snapshots.manifests import manifest_of
from hasteward.pipelines.snapshots.sections import StoredSections
from hasteward_commands.export.pipeline import export

ANY = SnapshotFilter()


class Output:
    def __init__(self) -> None:
        self.data = b""

    def write(self, data: memoryview, /) -> None:
        self.data += data


@pytest.fixture
def saved(world: Any, cluster: Any) -> Any:
    backup(world.engine, world.context(), cluster, world.repository, BackupOptions())
    return world


def newest(world: Any) -> Any:
    return find_snapshot(world.repository, "latest", ANY)


def change_manifest(world: Any, change: Callable[[dict[str, Any]], None]) -> None:
    entry = newest(world)
    document = json.loads(world.repository.files[entry.manifest_id])
    change(document)
    world.repository.files[entry.manifest_id] = json.dumps(document).encode()


@pytest.mark.parametrize(
    "change",
    [
        {"schema": 2},
        {"run": "another"},
        {"path": "db/box/other.txt"},
        {"size": 1},
        {"sections": []},
    ],
    ids=lambda change: next(iter(change)),
)
def test_a_manifest_that_does_not_describe_its_snapshot_is_rejected(
    saved: Any, change: dict[str, Any]
) -> None:
    change_manifest(saved, lambda document: document.update(change))

    with pytest.raises(Unproven, match="does not match it"):
        manifest_of(saved.repository, newest(saved))


def test_an_unreadable_manifest_is_rejected(saved: Any) -> None:
    saved.repository.files[newest(saved).manifest_id] = b'{"run": 1'

    with pytest.raises(Unproven, match="cannot be read"):
        manifest_of(saved.repository, newest(saved))


def test_a_snapshot_whose_size_restic_did_not_record_is_held_to_its_sections(saved: Any) -> None:
    entry = newest(saved)
    without = replace(entry, snapshot=replace(entry.snapshot, size=None))

    assert manifest_of(saved.repository, without) == manifest_of(saved.repository, entry)


def test_a_snapshot_of_another_size_than_its_manifest_says_is_rejected(saved: Any) -> None:
    entry = newest(saved)

    with pytest.raises(Unproven, match="does not match it"):
        manifest_of(saved.repository, replace(entry, snapshot=replace(entry.snapshot, size=1)))


def test_an_id_that_fits_two_snapshots_is_refused(saved: Any) -> None:
    data = newest(saved).snapshot
    saved.repository.listed.append(replace(data, id=data.id[:20] + "0" * 44))

    with pytest.raises(InvalidInput, match="2 snapshot"):
        find_snapshot(saved.repository, data.id[:8], ANY)


def test_a_dump_of_another_format_is_refused(saved: Any, cluster: Any) -> None:
    change_manifest(saved, lambda document: document.update(format="toy-2"))

    with pytest.raises(Refused, match="toy-2"):
        restore(saved.engine, saved.context(), cluster, saved.repository, RestoreParameters())


def test_a_section_that_is_not_stored_cannot_be_asked_for(saved: Any) -> None:
    entry = newest(saved)
    manifest = manifest_of(saved.repository, entry)
    source = StoredSections(saved.context(), saved.repository, entry.snapshot, lambda: manifest)

    assert source.snapshot_id == entry.snapshot.id
    with pytest.raises(InvalidInput, match="body:other"):
        next(source.read(["body:other"]))


def test_a_section_must_be_read_to_its_end(saved: Any) -> None:
    entry = newest(saved)
    manifest = manifest_of(saved.repository, entry)
    source = StoredSections(saved.context(), saved.repository, entry.snapshot, lambda: manifest)

    sections = source.read(["head", "body:box"])
    _, pieces = next(sections)
    next(pieces)
    next(sections)
    with pytest.raises(Unproven, match="not read to its end"):
        next(sections)


def test_a_section_is_fed_without_its_closing_and_the_next_one_follows(saved: Any) -> None:
    entry = newest(saved)
    whole = manifest_of(saved.repository, entry)
    first, *others = whole.sections
    manifest = replace(whole, sections=(replace(first, closing=2, body_digest="x"), *others))
    source = StoredSections(saved.context(), saved.repository, entry.snapshot, lambda: manifest)
    stored = saved.repository.files[entry.snapshot.id]

    sections = source.read([section.key for section in whole.sections])
    read = {section.key: b"".join(bytes(piece) for piece in pieces.fed()) for section, pieces in sections}

    assert read[first.key] == stored[: first.length - 2]
    for section in others:
        assert read[section.key] == stored[section.offset : section.offset + section.length]


def test_the_head_of_an_opened_stream_is_read_again_without_the_repository(saved: Any) -> None:
    entry = newest(saved)
    manifest = manifest_of(saved.repository, entry)
    first, *_, last = manifest.sections
    stored = saved.repository.files.pop(entry.snapshot.id)
    begun = (memoryview(stored)[start : start + 3] for start in range(0, len(stored), 3))
    source = StoredSections(
        saved.context(), saved.repository, entry.snapshot, lambda: manifest, begun, head_bytes=first.length
    )

    def read(*keys: str) -> list[bytes]:
        return [b"".join(map(bytes, pieces)) for _, pieces in source.read(keys)]

    assert read(first.key) == read(first.key) == [stored[: first.length]]
    assert read(first.key, last.key) == [stored[: first.length], stored[last.offset :]]
    saved.repository.files[entry.snapshot.id] = stored
    assert read(last.key) == [stored[last.offset :]]


def test_a_stored_file_that_ends_too_soon_is_not_the_proven_one(saved: Any) -> None:
    data = newest(saved).snapshot
    saved.repository.files[data.id] = saved.repository.files[data.id][:-1]

    with pytest.raises(Unproven, match=f"ends at byte {data.size - 1}"):
        export(saved.context(), saved.repository, "latest", ANY, Output())


def test_an_unproven_snapshot_is_exported_with_a_warning(saved: Any) -> None:
    data = newest(saved).snapshot
    foreign = replace(data, id="ab" * 32, tags=replace(data.tags, proof="", run=""))
    saved.repository.listed.append(foreign)
    saved.repository.files[foreign.id] = b"whatever it holds"
    output = Output()

    result = export(saved.context(), saved.repository, "abababab", ANY, output)

    assert (output.data, result.proven, result.sections) == (b"whatever it holds", False, 0)
    assert saved.reporter.warnings() == ["snapshot.unproven"]


def test_an_export_reports_its_progress(saved: Any) -> None:
    class Slow(Output):
        def write(self, data: memoryview, /) -> None:
            super().write(data)
            saved.clock.sleep(1)

    before = len(saved.reporter.events)
    export(saved.context(), saved.repository, "latest", ANY, Slow())

    assert [event.done for event in saved.reporter.events[before:]] == sorted(
        event.done for event in saved.reporter.events[before:]
    )
    assert saved.reporter.events[-1].done == newest(saved).snapshot.size


def test_an_engine_that_acts_without_an_approved_plan_is_stopped(saved: Any, cluster: Any) -> None:
    def hasty(*, context: Any, **_rest: Any) -> Any:
        context.check_lease()

    saved.engine.hooks.restore = hasty
    with pytest.raises(Refused, match="not approved"):
        restore(saved.engine, saved.context(), cluster, saved.repository, RestoreParameters())


def test_triage_is_the_engines_answer_and_writes_nothing(world: Any, cluster: Any) -> None:
    report = TriageReport(cluster, Authority.PROVABLE, "one member", (), ())
    info = EngineInfo("toy", "a toy", capabilities={Capability.TRIAGE: Supported()})
    spec = type("Spec", (), {"triage": lambda _self, **_given: report})()

    assert triage(made_engine(info, spec, frozenset({"triage"})), world.context(), cluster) is report
    assert world.kubernetes.writes == []


def test_the_latest_backup_comes_with_a_warning_if_it_is_newer_than_known_damage(saved: Any) -> None:
    (tags,) = damage.record_tags(damage.DAMAGED, (), ["3f"], ())
    record = SnapshotTags("", "", "", SnapshotType.DAMAGE, run="r", **tags)
    saved.repository.listed.append(replace(newest(saved).snapshot, id="d" * 64, tags=record))
    warnings: list[Any] = []

    find_snapshot(saved.repository, "latest", ANY, tell=warnings.append)

    assert [warning.code for warning in warnings] == ["repository.damaged"]


def test_a_selection_is_read_from_the_manifest_unless_that_is_damaged(saved: Any) -> None:
    entry = newest(saved)
    selections = {entry.snapshot.tags.format: lambda _manifest: ("/a",)}
    assert with_selection(saved.repository, entry, selections).snapshot.selection == ("/a",)

    change_manifest(saved, lambda document: document.update(run="another"))

    assert with_selection(saved.repository, entry, selections) == entry


@pytest.mark.parametrize(("path", "warnings"), [("/etc", []), ("/srv", ["snapshot.other_selection"])])
def test_an_old_backup_is_chosen_by_its_manifest_or_else_by_its_name(
    saved: Any, path: str, warnings: list[str]
) -> None:
    """Before selections were recorded in tags, only the name counted."""
    last = saved.backup(saved.engine).snapshot
    told: list[Warned] = []

    entry = find_snapshot(
        saved.repository,
        "latest",
        SnapshotFilter(selection=(path,)),
        selections={"toy-1": lambda _: ("/etc",)},
        tell=told.append,
    )

    assert (entry.snapshot.id, [warning.code for warning in told]) == (last, warnings)


def test_the_error_for_an_empty_repository_names_the_selection(world: Any) -> None:
    with pytest.raises(InvalidInput, match="no proven backup of any cluster with /etc"):
        find_snapshot(world.repository, "latest", SnapshotFilter(selection=("/etc",)))
