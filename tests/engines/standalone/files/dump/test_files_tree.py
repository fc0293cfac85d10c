"""Directories of this machine, which restic reads itself."""

from __future__ import annotations

import json
import os
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from hasteward.domain.errors import InvalidInput, Refused, RunFailed, Unproven, Untried
from hasteward.domain.snapshots.listing import entries
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward_commands.check.damage import by_cluster, find_damaged_backups
from hasteward_commands.prune.leftovers import leftovers
from hasteward_restic.tree import incomplete_reasons

from tests.engines.standalone.files.restore.test_files import fill, picture, spoil
from tests.engines.standalone.support import standalone_kit
from tests.engines.standalone.support.files_kit import *  # noqa: F403  fixtures
from tests.engines.standalone.support.files_kit import ELSEWHERE, texts, warned, write


def behind(keeper: Any, tmp_path: Path, script: str) -> None:
    """Start restic through a script, which has it in `$restic`."""
    launcher, file = keeper.repository.launcher, tmp_path / "restic"
    file.write_text(f"#!/bin/sh\nrestic={launcher.program.path}\n{script}\n")
    file.chmod(0o755)
    keeper.repository.launcher = replace(launcher, program=replace(launcher.program, path=str(file)))


@pytest.mark.always
def test_a_directory_is_saved_file_by_file_and_comes_back(
    walked: Any, site: Path, by_hand: Callable[..., str]
) -> None:
    fill(site)
    site.chmod(0o750)
    before, first = picture(site), walked.backup()
    spoil(site)
    site.chmod(0o755)
    spoilt = picture(site)

    assert by_hand("dump", first.snapshot, f"{site}/.hidden") == "seen"
    assert walked.verify().result is VerdictResult.VERIFIED
    walked.restore()
    assert (picture(site), site.stat().st_mode & 0o777) == (before, 0o750)
    second = walked.backup()
    assert (second.size, json.loads(by_hand("cat", "snapshot", second.snapshot))["parent"]) == (
        first.size,
        first.snapshot,
    )
    walked.undo()
    assert picture(site) == spoilt
    listed = walked.repository.snapshots()
    assert [(one.snapshot.path, one.proven, one.verified) for one in entries(listed)] == [
        ("here/shop-db/files.tar", True, False),
        ("here/shop-db/files.tar", True, True),
    ]
    assert (leftovers(listed), find_damaged_backups(listed, ()), by_cluster(listed, ())[0].count) == (
        set(),
        [],
        2,
    )


@pytest.mark.always
def test_trees_and_streams_are_one_series_and_either_is_restored_anywhere(walked: Any, site: Path) -> None:
    here, link = walked.via, site.with_name("link")
    link.symlink_to(site)
    walked.options["path"] = (str(link),)
    for saved_by, restored_by in ((here, ELSEWHERE), (ELSEWHERE, here)):
        write(site, saved := {"app/conf": str(saved_by)})
        walked.via = saved_by
        walked.backup()
        write(site, {"app/conf": "live", "later": ""})
        walked.via = restored_by
        walked.restore()
        assert texts(site) == saved


def test_a_file_that_cannot_be_read_leaves_no_backup(walked: Any, site: Path, tmp_path: Path) -> None:
    write(site, {"open": "", "secret": "x"})
    (site / "secret").chmod(0)
    if os.getuid() == 0:
        behind(walked, tmp_path, 'exec setpriv --bounding-set=-dac_override,-dac_read_search $restic "$@"')

    with pytest.raises(RunFailed, match=r"is unproven .*/secret: permission denied"):
        walked.backup()

    listed = walked.repository.snapshots()
    assert ([one.proven for one in entries(listed)], find_damaged_backups(listed, ())) == ([False], [])
    with pytest.raises(InvalidInput, match="no proven backup"):
        walked.restore()
    with pytest.raises(Refused, match="is unproven"):
        walked.restore(snapshot=listed[0].id)
    assert walked.backup(exclude_path=("secret",)).snapshot


def test_a_stream_with_a_file_that_cannot_be_read_is_not_saved(streamed: Any, site: Path) -> None:
    write(site, {"open": "", "secret": "x"})
    (site / "secret").chmod(0)
    if os.getuid() == 0:
        streamed.via = standalone_kit.HostRef(("setpriv", "--bounding-set=-dac_override,-dac_read_search"))

    with pytest.raises(RunFailed, match="secret: Cannot open: Permission denied"):
        streamed.backup()

    assert streamed.repository.listed == []


def test_only_files_that_were_deleted_meanwhile_are_no_reason_against_a_snapshot() -> None:
    def error(item: str) -> str:
        message = {"message": f"open {item}: no such file or directory"}
        return json.dumps({"message_type": "error", "error": message, "item": item})

    assert incomplete_reasons(error("/d/session"), ["/d"]) == []
    assert incomplete_reasons(error("/d"), ["/d"]) == ["open /d: no such file or directory"]
    assert incomplete_reasons(f"/e does not exist, skipping\n{error('/d/x')}", ["/d", "/e"]) == [
        "/e does not exist, skipping"
    ]
    assert incomplete_reasons("Warning: something new", ["/d"]) == ["Warning: something new"]


def test_a_run_that_dies_before_its_manifest_leaves_an_unproven_snapshot(walked: Any, site: Path) -> None:
    write(site, {"conf": "saved"})
    emit = walked.reporter.emit

    class Dying:
        def emit(self, event: Any) -> None:
            if "writing the manifest" in getattr(event, "text", ""):
                raise standalone_kit.Death
            emit(event)

    walked.reporter = Dying()
    with pytest.raises(standalone_kit.Death):
        walked.backup()

    assert [one.proven for one in entries(walked.repository.snapshots())] == [False]


def test_a_tree_that_was_rewritten_does_not_match_its_manifest(
    walked: Any, site: Path, by_hand: Callable[..., str]
) -> None:
    write(site, {"conf": "saved", "empty": ""})
    by_hand("rewrite", "--forget", "--exclude", "empty", walked.backup().snapshot)

    with pytest.raises(Unproven, match="does not match it"):
        walked.restore()


def test_damage_is_a_verdict_and_is_never_moved_in(walked: Any, site: Path, location: Path) -> None:
    (site / "photo").write_bytes(os.urandom(100_000))
    walked.backup()
    pack = max((location / "data").glob("*/*"), key=lambda path: path.stat().st_size)
    pack.chmod(0o600)
    with pack.open("r+b") as file:
        file.write(bytes(64))
    write(site, {"photo": "live"})

    verdict = walked.verify()
    with pytest.raises(Unproven, match=r"is damaged: .*photo"):
        walked.restore()

    assert (verdict.result, "photo" in verdict.differences[0]) == (VerdictResult.DIFFERS, True)
    assert (texts(site), list(site.glob(".hasteward-*"))) == ({"photo": "live"}, [])

    pack.unlink()
    with pytest.raises(Untried, match="could not be tested") as untried:
        walked.verify()
    assert "hasteward check" in untried.value.hint


def test_the_first_tree_has_not_shrunk_by_the_headers_of_a_tar(walked: Any, site: Path) -> None:
    write(site, {str(number): "x" for number in range(1500)})
    here, walked.via = walked.via, ELSEWHERE
    walked.backup()
    walked.via = here

    assert walked.backup().shrunk_from is None


def test_a_damaged_parent_costs_no_backup(walked: Any, site: Path, location: Path, tmp_path: Path) -> None:
    write(site, {"conf": "first"})
    first = walked.backup()
    for pack in (location / "data").glob("*/*"):
        pack.chmod(0o600)
        pack.write_bytes(bytes(pack.stat().st_size))
    launcher = walked.repository.launcher
    uncached = {**launcher.environment, "RESTIC_CACHE_DIR": str(tmp_path / "cache")}
    walked.repository.launcher = replace(launcher, environment=uncached)
    write(site, {"conf": "second"})

    second = walked.backup()

    assert f"snapshot {first.snapshot[:8]} is damaged" in warned(walked, "repository.damaged")[0]
    proven = [one.snapshot.id for one in entries(walked.repository.snapshots()) if one.proven]
    assert proven == [second.snapshot, first.snapshot]
    write(site, {"conf": "live"})
    walked.restore()
    assert texts(site) == {"conf": "second"}
