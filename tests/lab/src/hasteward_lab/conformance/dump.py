"""Backups on real servers: a snapshot is complete and proven, or it does not exist."""

from __future__ import annotations

import random
from typing import Any

import pytest

from hasteward.domain.capability import Capability
from hasteward_lab.conformance.base import Conformance, ids, new, untrue
from hasteward_lab.conformance.commandline import Hasteward
from hasteward_lab.conformance.picture import execs, nothing_of_ours
from hasteward_lab.conformance.saving import Saving
from hasteward_lab.conformance.site import Site

_SEED = 20261125
#: Large streams are cut after 1/_CUT_DIVISOR of the backup's size.
_CUT_DIVISOR = 8
#: Faults that make one exec fail, and after how many bytes.
_EXEC_FAULTS: tuple[dict[str, Any], ...] = (
    {"kind": "cut", "after": 0},
    {"kind": "cut", "after": 40},
    {"kind": "no-status"},
    {"kind": "false-success", "after": 10},
    {"kind": "flip", "after": 3},
    {"kind": "flip", "after": 700},
)


class DumpConformance(Conformance):
    """Conformance tests of the command `backup`."""

    def test_a_backup_is_proven_and_clients_that_write_meanwhile_lose_nothing(
        self, site: Site, saving: Saving
    ) -> None:
        """The backup is listed as proven, no concurrent commit is lost, and only the Lease is left behind."""
        assert [(entry["id"], entry["proven"]) for entry in saving.listed] == [(saving.id, True)]
        assert saving.answer["data"]["member"]
        assert saving.size > 0
        assert saving.acknowledged > 0
        assert saving.lost == {}
        nothing_of_ours(site.lab)

    def test_a_backup_that_is_cut_or_killed_is_not_there_and_blocks_nobody(
        self, site: Site, saving: Saving
    ) -> None:
        """First every large stream is reset midway, then the process is killed."""
        hasteward = saving.hasteward
        known = ids(hasteward)
        site.lab.add_fault("cut", after=max(saving.size // _CUT_DIVISOR, 1))
        try:
            cut = hasteward("backup", *site.where)
        finally:
            site.lab.clear_faults()
        hasteward.killed("backup", *site.where, after=0.6 * saving.seconds)

        hasteward.leaves_nothing_running(site.lab)
        assert cut.returncode not in {0, None}, "the fault met nothing"
        added = new(hasteward, known)
        assert len(added) <= 1, "only the one that was killed may have come to its end"
        assert untrue(hasteward, site.where, added) == []
        hasteward.json("backup", *site.where)
        assert len(new(hasteward, known)) == len(added) + 1

    @pytest.mark.long
    def test_a_backup_that_loses_any_command_is_whole_or_not_there(
        self, site: Site, hasteward: Hasteward
    ) -> None:
        """Each exec of the backup fails once, with a randomly chosen fault."""
        self.offers(Capability.DUMP)
        site.lab.clear_audit()
        hasteward.json("backup", *site.where)
        count = execs(site.lab, site.context)
        assert count
        rng = random.Random(_SEED)  # noqa: S311  not for security
        problems: list[str] = []
        failed = 0
        for nth in range(1, count + 1):
            fault = rng.choice(_EXEC_FAULTS)
            known = ids(hasteward)
            site.lab.add_fault(nth=nth, **fault)
            try:
                done = hasteward("backup", *site.where)
            finally:
                site.lab.clear_faults()
            added = new(hasteward, known)
            prefix = f"command {nth} of {count}, {fault}: "
            if done.returncode != 0:
                failed += 1
            expected_snapshots = 1 if done.returncode == 0 else 0
            if len(added) != expected_snapshots:
                problems.append(
                    f"{prefix}it ended with {done.returncode}, and there are {len(added)} new ones"
                )
            problems += [prefix + problem for problem in untrue(hasteward, site.where, added)]

        assert problems == []
        assert failed, "no fault was felt"
        if fault["kind"] == "false-success":
            # A dead runtime never closes the stream's input, so only the next run can end that stream.
            hasteward.json("backup", *site.where)
        hasteward.leaves_nothing_running(site.lab)
        hasteward.json("backup", *site.where)

    @pytest.mark.long
    def test_backups_that_are_killed_at_any_moment_leave_no_lie(self, site: Site, saving: Saving) -> None:
        """A backup that gets SIGKILL at a random moment leaves no bad snapshot and, after ten seconds, no
        process. This is repeated `kills` times.
        """
        hasteward = saving.hasteward
        known = ids(hasteward)
        rng = random.Random(_SEED)  # noqa: S311  not for security
        for _ in range(self.kills):
            hasteward.killed("backup", *site.where, after=rng.uniform(0.2, 1.0) * saving.seconds)
            hasteward.leaves_nothing_running(site.lab)
            added = new(hasteward, known)
            assert len(added) <= 1
            assert untrue(hasteward, site.where, added) == []
            known |= {entry["id"] for entry in added}
        hasteward.json("backup", *site.where)
        assert len(new(hasteward, known)) == 1
