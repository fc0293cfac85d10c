"""The member whose binary log is read, while it sends a state transfer."""

from __future__ import annotations

from dataclasses import dataclass, field

import pytest

from hasteward import Refused, StepDone
from hasteward_galera.recover.members import LogMembers

from tests.engines.galera.support.galera_kit import CLUSTER, Server, Stage, World
from tests.engines.galera.support.galera_sql import Database

DONOR = "Donor/Desynced"


@dataclass
class Transfer:
    """A cluster whose `donors` go through the `phases`: states, by the second at which they end.

    There is one commit in each second.
    """

    phases: dict[float, str]
    donors: tuple[str, ...] = ("db-2",)
    stage: Stage = field(default_factory=lambda: Stage(World(database=Database())))

    def __post_init__(self) -> None:
        self.context = self.stage.context()
        self._begun = self.context.clock.monotonic()
        self.stage.world.on_ask = self._set_state

    @property
    def seconds(self) -> float:
        return self.context.clock.monotonic() - self._begun

    def _set_state(self, server: Server) -> None:
        server.seqno = 100 + int(self.seconds)
        if server.name in self.donors:
            server.state = next((state for end, state in self.phases.items() if self.seconds < end), "Synced")


def test_a_donor_is_waited_for_until_it_has_caught_up() -> None:
    transfer = Transfer({8: DONOR, 10: "Joined"})

    member = LogMembers(transfer.context, CLUSTER).connect("db-2")

    assert (member.name, member.state and member.state.state, transfer.seconds) == ("db-2", "Synced", 10)
    said = [event.text for event in transfer.stage.reporter.events if isinstance(event, StepDone)]
    assert said == ["waiting for a state transfer to end: db-2 is Donor/Desynced"]


def test_a_member_that_begins_to_donate_after_the_login_is_waited_for() -> None:
    transfer = Transfer({1: "Synced", 4: DONOR})
    members = LogMembers(transfer.context, CLUSTER)
    member = members.connect("db-2")
    transfer.context.clock.sleep(1)

    state = members.require_unchanged(member)

    assert (state and state.seqno, transfer.seconds) == (101, 4)


@pytest.mark.parametrize(
    ("donors", "chosen", "seconds"), [(("db-2",), "db-1", 0), (("db-0", "db-1", "db-2"), "db-2", 3)]
)
def test_for_any_member_a_donor_is_waited_for_only_if_none_is_synced(
    donors: tuple[str, ...], chosen: str, seconds: int
) -> None:
    transfer = Transfer({3: DONOR}, donors)

    assert (LogMembers(transfer.context, CLUSTER).connect().name, transfer.seconds) == (chosen, seconds)


def test_the_search_for_evidence_comes_to_a_donor_last() -> None:
    transfer = Transfer({3: DONOR})

    turns = [(name, transfer.seconds) for name in LogMembers(transfer.context, CLUSTER).each_synced()]

    assert turns == [("db-1", 0), ("db-0", 0), ("db-2", 3)]


@pytest.mark.parametrize(
    ("state", "waits", "seconds"), [(DONOR, True, 31), (DONOR, False, 0), ("Joining", True, 0)]
)
def test_a_member_that_stays_so_is_refused(*, state: str, waits: bool, seconds: int) -> None:
    transfer = Transfer({600: state})

    with pytest.raises(Refused) as refusal:
        LogMembers(transfer.context, CLUSTER, waits=waits).connect("db-2")

    message = f"the binary log of db-2 may lack the latest writes: it is {state}, not Synced"
    assert (refusal.value.code, refusal.value.message, transfer.seconds) == (
        "logs.member_away",
        message,
        seconds,
    )
