"""The promises of the table of states. `tests/engines/sql/states` compares each cell with real servers."""

from __future__ import annotations

import pytest

from hasteward.domain.server_states import DataOperation, Reaction, ServerState, reaction_to

READING = {DataOperation.BACKUP, DataOperation.COMPARE}
NOT_PRIMARY = [ServerState.STANDBY, ServerState.READ_ONLY, ServerState.REPLICA, ServerState.RELAY]


def admitted(state: ServerState, *, force: bool = False) -> set[DataOperation]:
    return {operation for operation in DataOperation if reaction_to(state, operation).admits(force=force)}


@pytest.mark.parametrize("state", NOT_PRIMARY)
def test_without_consent_only_reading_goes_on_outside_of_a_primary(state: ServerState) -> None:
    assert admitted(state) == READING


def test_force_accepts_only_these_risks() -> None:
    restores = {DataOperation.RESTORE, DataOperation.ADD_TABLE}

    assert {state: admitted(state, force=True) - admitted(state) for state in ServerState} == {
        ServerState.STANDBY: set(),
        ServerState.READ_ONLY: restores,
        ServerState.REPLICA: restores,
        ServerState.RELAY: {*restores, DataOperation.REPLACE_TABLE},
        ServerState.OTHER_BRANCH: set(),
        ServerState.NAMESAKE: restores,
        ServerState.HALF_LOADED: set(),
    }


def test_no_state_costs_a_backup() -> None:
    assert all(DataOperation.BACKUP in admitted(state) for state in ServerState)
    assert not Reaction.NEEDS_FORCE.admits()
