"""Restores on real servers: every member gets the backed-up data, or the old data stays intact."""

from __future__ import annotations

import json
import random
import time
from collections.abc import Mapping
from contextlib import nullcontext
from dataclasses import dataclass
from typing import Any

import pytest

from hasteward.domain.capability import Capability
from hasteward.domain.errors import ExitCode
from hasteward_lab import canaries
from hasteward_lab.conformance.base import Conformance
from hasteward_lab.conformance.commandline import Hasteward
from hasteward_lab.conformance.ledger import Ledger
from hasteward_lab.conformance.picture import nothing_of_ours, writes
from hasteward_lab.conformance.saving import WORDY, Saving, left_in_pods, secrets_of, watched
from hasteward_lab.conformance.site import Site

_SEED = 20261126


@dataclass(frozen=True, slots=True)
class Journey:
    """The outcome of one restore of damaged data, with concurrent writes and the canary watch running."""

    #: each member's content after the damage, before the restore
    spoilt: Mapping[str, Any]
    restored: Mapping[str, Any]
    answer: dict[str, Any]
    lost: dict[str, list[int]]
    watch: canaries.Watch
    #: API objects after the restore, except Secrets
    objects: list[Any]
    #: the audit log of both backup and restore
    audit: list[dict[str, Any]]


class RestoreConformance(Conformance):
    """Conformance tests of the command `restore`."""

    @pytest.fixture(scope="class")
    @classmethod
    def journey(cls, site: Site, saving: Saving) -> Journey:
        """Damage the data and restore the backup, once for all tests of the class."""
        cls().offers(Capability.DUMP, Capability.RESTORE)
        site.damage()
        site.settle()
        damaged = site.content()
        report = str(saving.hasteward.folder / "report-of-the-restore")
        command = ("restore", *site.where, *site.part, "--snapshot", saving.id, "--yes")
        # A full restore also rolls back concurrent writes, so only a partial one gets a ledger.
        ledger = Ledger(site) if site.part else nullcontext()
        with watched(site) as watch, ledger as writer:
            answer = saving.hasteward.answer(*command, *WORDY, "--report", report)
        site.settle()
        objects = [row for row in site.lab.objects().values() if row["kind"] != "Secret"]
        outcome = Journey(
            spoilt=damaged,
            restored=site.content(),
            answer=answer,
            lost=writer.lost() if writer else {},
            watch=watch,
            objects=objects,
            audit=site.lab.audit(),
        )
        site.tidy()
        return outcome

    def test_what_was_backed_up_comes_back_on_every_member(self, saving: Saving, journey: Journey) -> None:
        """After the data is damaged and restored, every member has the content that was backed up."""
        assert saving.content != journey.spoilt
        assert journey.restored == saving.content
        contents = list(journey.restored.values())
        assert [content for content in contents if content != contents[0]] == []
        assert journey.answer["data"]["restored"]

    def test_a_restore_of_a_part_loses_no_commit_beside_it(self, site: Site, journey: Journey) -> None:
        """Commits to the rest of the data during a partial restore are all kept."""
        if not site.part:
            pytest.skip("a restore brings back all there is: nothing lies beside it")
        assert journey.lost == {}

    def test_no_secret_shows_in_a_process_a_file_an_object_or_a_word(
        self, site: Site, saving: Saving, journey: Journey
    ) -> None:
        """Neither backup nor restore leaks a database or repository secret, on the host or in the pods."""
        secrets = secrets_of(site)
        folder = saving.hasteward.folder
        assert "restic" in saving.watch.programs & journey.watch.programs, "it was not blind"
        assert saving.watch.hits | journey.watch.hits == set()
        output = json.dumps([saving.answer, journey.answer])
        assert canaries.in_text(secrets, output, "what was said") == []
        api_data = json.dumps([journey.objects, journey.audit])
        assert canaries.in_text(secrets, api_data, "what the API has kept") == []
        assert canaries.in_files(secrets, folder, [folder / "password"]) == []
        assert left_in_pods(site) - saving.before == set()

    def test_after_a_restore_nothing_runs_on_and_nothing_of_ours_is_left(
        self, site: Site, saving: Saving, journey: Journey
    ) -> None:
        """A restore leaves nothing behind except the Lease and the data that it reports as kept."""
        assert journey.answer["errors"] == []
        saving.hasteward.leaves_nothing_running(site.lab)
        nothing_of_ours(site.lab)

    @pytest.mark.long
    def test_a_restore_that_nobody_agreed_to_or_that_is_dry_changes_nothing(
        self, site: Site, saving: Saving
    ) -> None:
        """A restore without `--yes` is refused, and neither it nor a dry run writes anything."""
        self.offers(Capability.DUMP, Capability.RESTORE)
        before = site.content()
        site.lab.clear_audit()

        dry = saving.hasteward.answer("restore", *site.where, *site.part, "--dry-run")
        saving.hasteward.answer("restore", *site.where, *site.part, status=ExitCode.REFUSED)

        assert dry["data"]["dryRun"] is True
        assert writes(site.lab, site.context) == []
        assert site.content() == before

    @pytest.mark.long
    def test_a_restore_is_taken_back(self, site: Site, hasteward: Hasteward) -> None:
        """Undoing a restore brings back the data that was live before it."""
        engine = self.offers(Capability.DUMP, Capability.RESTORE)
        if not engine.supports("put_back"):
            pytest.skip(f"{engine.info.name} does not take restores back")
        saved = site.content()
        hasteward.json("backup", *site.where)
        site.damage()
        site.settle()
        damaged = site.content()
        hasteward.json("restore", *site.where, *site.part, "--yes")
        site.settle()
        assert site.content() == saved

        hasteward.json("undo", *site.where, "--yes")

        site.settle()
        assert site.content() == damaged
        hasteward.json("restore", *site.where, *site.part, "--yes")
        site.settle()
        assert site.content() == saved

    @pytest.mark.long
    def test_restores_that_are_killed_leave_the_old_or_the_new_and_the_next_one_ends_it(
        self, site: Site, hasteward: Hasteward
    ) -> None:
        """A restore that gets SIGKILL at a random moment leaves the old or the new data, or is finished by
        the next restore. This is repeated `kills` times.
        """
        self.offers(Capability.DUMP, Capability.RESTORE)
        command = ("restore", *site.where, *site.part, "--yes")
        saved = site.content()
        hasteward.json("backup", *site.where)
        site.damage()
        site.settle()
        damaged = site.content()
        begun = time.monotonic()
        hasteward.json(*command)
        restore_seconds = time.monotonic() - begun
        site.settle()
        rng = random.Random(_SEED)  # noqa: S311  not for security
        for _ in range(self.kills):
            site.damage()
            site.settle()
            assert site.content() == damaged
            hasteward.killed(*command, after=rng.uniform(0.3, 1.0) * restore_seconds)
            hasteward.leaves_nothing_running(site.lab)
            if not site.one_act:
                hasteward.json(*command)
            site.settle()
            acceptable = (saved, damaged) if site.one_act else (saved,)
            assert site.content() in acceptable
        hasteward.json(*command)
        site.settle()
        site.tidy()
        assert site.content() == saved
        nothing_of_ours(site.lab)
