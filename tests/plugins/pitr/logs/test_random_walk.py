"""Whatever happens to a server and its jobs, the saved logs hold what they claim, and hide no loss."""

from __future__ import annotations

import random
from collections.abc import Callable
from contextlib import suppress
from datetime import datetime, timedelta
from typing import NamedTuple

import pytest
from logged_toy import HOUR, LoggedToy

from hasteward.domain.errors import Refused
from hasteward.domain.snapshots.listing import entries
from hasteward.domain.snapshots.log_chains import NEW_CHAIN, LogChain
from hasteward.testing import Killed, KillNth
from hasteward_pitr.logs.run import LogsResult
from hasteward_testing.faults import no_fault
from hasteward_testing.toy.servers import END

STEPS = 50


class State(NamedTuple):
    time: datetime
    rows: bytes
    identity: str


class Walk:
    """Random steps on one server. `timeline` is the truth, and `promise` what the last run has claimed."""

    def __init__(self, chance: random.Random, site: LoggedToy) -> None:
        self.chance = chance
        self.site = site
        self.logs = site.logs
        self.timeline: list[State] = []
        self.promise: State | None = None
        #: the saved rows, and whether the server has lost some and no person has reacted yet
        self.protected: set[bytes] = set()
        self.has_lost_data = False
        self.has_unlisted_hole = False
        self.last_piece = ""
        self.automatic_backups: list[State] = []
        self.volume = self.logs.copy_volume()
        self.note()
        site.back_up()
        self.run()

    def note(self) -> State:
        self.timeline.append(State(self.site.clock.now(), self.site.rows, self.logs.servers.identity))
        return self.timeline[-1]

    def own_chains(self) -> list[LogChain]:
        return [chain for chain in self.site.chains if chain.is_of({"toy-id": self.logs.servers.identity})]

    def write(self) -> None:
        for _ in range(self.chance.randint(1, 5)):
            self.logs.write()
            self.note()

    def back_up(self) -> None:
        self.site.toy.backed_up = self.chance.randint(1, len(self.logs.files))
        self.site.back_up()
        if self.has_lost_data and self.site.rows != END:
            self.accept_loss()

    def accept_loss(self) -> None:
        self.has_lost_data = False
        self.protected = set()

    def run(self, last_piece: str = "") -> LogsResult:
        """Run the job, and judge what it did even if it is killed."""
        before = self.own_chains()
        self.last_piece = ""
        try:
            result = self.site.save_after(last_piece, may_back_up=True)
            if result.backup is not None:
                self.check_backup()
                self.site.back_up(reason=NEW_CHAIN)
                result = self.site.save()
        finally:
            self.check_new_chain(before)
        assert result.until or result.broken
        assert result.broken or not self.has_lost_data
        self.last_piece = result.snapshot
        self.has_unlisted_hole &= bool(last_piece)
        if result.until and not self.has_unlisted_hole:
            self.promise = self.note()
            self.protected = set(self.site.rows.splitlines())
        return result

    def check_backup(self) -> None:
        assert not self.has_lost_data
        assert self.site.rows != END
        now = self.note()
        for earlier in self.automatic_backups:
            assert earlier.identity != now.identity or now.time - earlier.time >= timedelta(hours=1)
        self.automatic_backups.append(now)

    def check_new_chain(self, before: list[LogChain]) -> None:
        after = self.own_chains()
        if len(after) == len(before):
            return
        assert not self.has_lost_data
        if before:
            assert after[1].own_break or after[1].last.member != after[0].last.member

    def run_after_last_piece(self) -> None:
        self.run(self.last_piece)

    def killed_run(self) -> None:
        self.site.repository.on_call = KillNth(self.chance.randint(1, 16))
        with suppress(Killed):
            self.run()
        self.site.repository.on_call = no_fault

    def late_run(self) -> None:
        """A run that has listed the repository before another one."""
        listing = list(self.site.repository.listed)
        self.write()
        if self.chance.random() < 0.5:
            self.back_up()
        self.run()
        self.write()
        self.site.save(listing)
        self.last_piece = ""

    def slow_run(self) -> None:
        """A run that has looked at the server before another one, and saves after it."""

        def overtake(call: str) -> None:
            if call == "save":
                self.site.repository.on_call = no_fault
                self.write()
                self.run()

        self.site.repository.on_call = overtake
        self.site.save()
        self.site.repository.on_call = no_fault
        self.last_piece = ""

    def wait(self) -> None:
        self.site.clock.sleep(self.chance.choice((300, HOUR / 2, HOUR)))

    def copy_volume(self) -> None:
        self.volume = self.logs.copy_volume()

    def roll_back(self) -> None:
        self.logs.roll_back(self.volume)
        self.note()
        self.has_lost_data |= not self.protected <= set(self.site.rows.splitlines())
        # Before any run has seen it, a reset or a purge would erase all signs.
        self.run(self.last_piece)

    def replace(self) -> None:
        self.logs.replace()
        self.note()
        self.copy_volume()
        self.has_lost_data = True
        self.protected = set()

    def filter_log(self) -> None:
        self.logs.is_filtered = True
        self.write()
        if self.chance.random() < 0.5:
            self.back_up()
        self.write()
        assert self.run(self.last_piece).broken
        self.logs.is_filtered = False
        self.copy_volume()

    def recover(self) -> None:
        if self.has_lost_data:
            with suppress(Refused):
                self.site.recover()
                self.note()
                self.accept_loss()

    def remove_piece(self) -> None:
        """Remove a piece, but not the last: the repository would then look as it did before that run."""
        pieces = [stored for chain in self.own_chains()[:1] for stored in chain.pieces[:-1]]
        if pieces:
            self.site.forget(self.chance.choice(pieces).snapshot.id)
            self.promise = None
            self.has_unlisted_hole = True

    def prune(self) -> None:
        self.site.forget(*(snapshot.id for chain in self.own_chains() for snapshot in chain.superseded))

    def check_chains(self) -> None:
        """Each part of a chain that a backup leads to has exactly the rows of the time that it claims."""
        listing = entries(self.site.repository.listed)
        identities = {state.identity for state in self.timeline}
        for chain in self.site.chains:
            identity = chain.last_snapshot.identifiers["toy-id"]
            for part in chain.parts() if identity in identities else ():
                if base := part.base_of_end(listing):
                    rows = self.rows_before(part.until)
                    assert self.site.saved_rows(part.until, identity, snapshot=base.snapshot.id) == rows
                    # The moment alone must lead to the chain too.
                    first = min(
                        named.time for named, _ in part.bases(listing) if part.is_whole_from(named.position)
                    )
                    assert self.site.saved_rows(first, identity) == self.rows_before(first)

    def rows_before(self, time: datetime) -> bytes:
        return [state.rows for state in self.timeline if state.time < time][-1]

    def check_promise(self) -> None:
        """``--at latest`` gives the rows of the last finished run, or later ones."""
        if self.promise is None:
            return
        try:
            rows = self.site.saved_rows(identity=self.promise.identity)
        except Refused as refusal:
            if refusal.code != "snapshot.successor":
                raise
        else:
            assert rows in [state.rows for state in self.timeline if state.time >= self.promise.time]

    def step(self) -> str:
        weights: dict[Callable[[], object], int] = {
            self.write: 12,
            self.run: 6,
            self.run_after_last_piece: 6,
            self.killed_run: 6,
            self.late_run: 2,
            self.slow_run: 2,
            self.back_up: 4,
            self.wait: 4,
            self.logs.rotate: 4,
            self.logs.crash: 2,
            self.logs.purge: 2,
            self.logs.reset: 1,
            self.copy_volume: 2,
            self.roll_back: 2,
            self.replace: 1,
            self.filter_log: 1,
            self.recover: 3,
            self.remove_piece: 1,
            self.prune: 2,
        }
        (act,) = self.chance.choices(list(weights), list(weights.values()))
        print(act.__name__)
        act()
        return act.__name__


def walk_at_random(seed: int) -> None:
    chance = random.Random(seed)  # noqa: S311
    walk = Walk(chance, LoggedToy(has_members=seed % 2 == 1))
    namesake = None
    if seed % 3 == 0:
        namesake = Walk(chance, LoggedToy(beside=walk.site))
    for _ in range(STEPS):
        if "run" in walk.step():
            walk.check_promise()
        if namesake and chance.random() < 0.2:
            namesake.write()
            assert not namesake.run(chance.choice(("", namesake.last_piece))).broken
    walk.check_chains()
    if namesake:
        assert len(namesake.own_chains()) == 1
        namesake.check_chains()
        namesake.check_promise()


@pytest.mark.parametrize("seed", range(6))
def test_the_saved_logs_hold_what_they_claim(seed: int) -> None:
    walk_at_random(seed)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(6, 200))
def test_the_saved_logs_hold_what_they_claim_on_many_walks(seed: int) -> None:
    walk_at_random(seed)
