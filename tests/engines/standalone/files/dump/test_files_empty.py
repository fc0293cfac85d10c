"""An empty directory beside others."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from hasteward import Refused
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward_standalone.checks import checks

from tests.engines.standalone.support.files_kit import *  # noqa: F403  fixtures
from tests.engines.standalone.support.files_kit import texts, write
from tests.engines.standalone.support.standalone_kit import CLUSTER


def test_it_is_saved_verified_and_restored(either: Any, site: Path) -> None:
    write(site, {"pages/home": "saved", "logs/a.log": "left out"})
    (site / "inbox").mkdir()
    either.options |= {"path": tuple(map(str, site.iterdir())), "exclude_path": ("*.log",)}
    either.backup()
    assert either.reporter.warnings() == ["files.empty"] * 2
    either.backup()
    assert either.verify().result is VerdictResult.VERIFIED
    write(site, {"pages/home": "live", "inbox/letter": "live"})

    either.restore()

    assert texts(site) == {"pages/home": "saved", "logs/a.log": "left out"}
    (note,) = (note for note in either.approval.plans[-1].notes if note.startswith("EMPTY"))
    assert set(note.partition(": ")[2].split(", ")) == {f"{site}/inbox", f"{site}/logs"}


def test_one_that_had_files_is_refused_unless_it_may_be_empty(streamed: Any, site: Path) -> None:
    write(site, {"pages/home": "saved", "inbox/letter": "saved"})
    streamed.backup(path=(f"{site}/inbox",))
    streamed.backup(path=(f"{site}/pages",))
    streamed.options["path"] = (f"{site}/inbox", f"{site}/pages")
    (site / "inbox/letter").unlink()

    with pytest.raises(Refused, match=r"inbox .* is empty: .* it had files in the backup of"):
        streamed.backup()
    assert streamed.backup(may_be_empty=(f"{site}/inbox/",)).sections == 2
    assert streamed.reporter.warnings() == []
    assert streamed.backup().sections == 2


def test_doctor_and_backup_agree_that_not_all_may_be_empty(streamed: Any, site: Path) -> None:
    (site / "inbox").mkdir()
    streamed.options |= dict.fromkeys(("path", "may_be_empty"), (f"{site}/inbox",))

    with pytest.raises(Refused, match="is empty"):
        streamed.backup()
    assert checks(streamed.context(), CLUSTER)[0].verdict == "problem"
