"""Every command that reads or writes data, in every state of a server, does what the table of states says."""

from __future__ import annotations

import shlex
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from datetime import UTC, datetime

import pytest
from toy_cli import Done

from hasteward import DataOperation, ServerState
from hasteward.domain.server_states import Reaction, reaction_to
from hasteward.testing import FakeRepository

from tests.engines.sql.comparison.support.comparison_kit import Server
from tests.engines.sql.states.support.rows import ROWS, Row
from tests.engines.sql.states.support.scene import Scene
from tests.engines.sql.states.support.topology import follow

pytestmark = [pytest.mark.servers, pytest.mark.no_cover, pytest.mark.timeout(900)]

WRITING = "writing application"
#: the codes of warnings, gaps and errors that name each state, and the words with which the SQL file does
SIGNS = {
    ServerState.STANDBY: ("restore.standby", "diff.standby", "is a standby"),
    ServerState.REPLICA: ("restore.replica", "diff.standby", "is a replica"),
    ServerState.READ_ONLY: ("restore.read_only", "diff.standby", "is read-only"),
    ServerState.OTHER_BRANCH: ("snapshot.other_branch", "backup.forked", "former primary", "nor its primary"),
    ServerState.NAMESAKE: ("snapshot.other_cluster", "not the compared cluster", "nor its primary"),
    ServerState.HALF_LOADED: ("diff.half_loaded", "restore.exists", "incomplete"),
}


@dataclass
class Crossing:
    """The server `target` in one state, after an accident. `snapshot` is the backup from before."""

    scene: Scene
    state: ServerState | None
    target: Server
    snapshot: str
    #: puts the server into the state again, which a command may have ended
    enter: Callable[[], AbstractContextManager[None] | None]

    def observe(self, row: Row) -> Reaction | str:
        """Run a command; if it refuses, with one consent after the other. Return how it has reacted."""
        if "shop" not in self.scene.databases(self.target):  # An undo sets a half-loaded database aside.
            self.scene.open_shop(self.target)
        self.scene.have_accident(self.target)
        with self.enter() or nullcontext():
            before = self.scene.content(self.target)
            reaction = self._run(row) if row.line else self._apply()
            if reaction is Reaction.REFUSE:
                assert self.scene.content(self.target) == before
                return self._consent(row) if row.line else self._setting()
            if row.effect and isinstance(reaction, Reaction):
                assert row.effect(self.scene, self.target), row.line
        if self.state is ServerState.OTHER_BRANCH and row in {ROWS["one database"], ROWS["whole"]}:
            # The target has the other branch's backup now, which ends the fork.
            self.snapshot = self.scene.must(self.scene.topology.successor, "backup").data["snapshot"]
        return reaction

    def _names_state(self, text: str) -> bool:
        return any(sign in text for sign in SIGNS.get(self.state, ()))

    def _hasteward(self, row: Row, *more: str) -> Done:
        words = shlex.split(row.line.replace("NOW", f"{datetime.now(UTC):%FT%TZ}"))
        if self.state is ServerState.OTHER_BRANCH:  # The server's own branch has no backup.
            more = (*more, *self._by_id(row))
        return self.scene.hasteward(self.target, *words, *more)

    def _by_id(self, row: Row) -> list[str]:
        if row.operation is DataOperation.COMPARE:
            return [self.snapshot]
        takes_snapshot = row.line.startswith("restore") and "--at" not in row.line
        return ["--snapshot", self.snapshot] if takes_snapshot else []

    def _run(self, row: Row) -> Reaction | str:
        done = self._hasteward(row)
        errors = " ".join(error["code"] for error in done.envelope["errors"])
        warnings = " ".join(warning["code"] for warning in done.envelope["warnings"])
        if done.code == 0:
            is_warned = self._names_state(warnings) and row.operation is not DataOperation.BACKUP
            return Reaction.WARN if is_warned else Reaction.GO_ON
        if done.code == 5 and self._names_state(" ".join(gap["code"] for gap in done.data["gaps"])):
            return Reaction.FLAG
        return Reaction.REFUSE if self._names_state(errors) else errors

    def _consent(self, row: Row) -> Reaction:
        """Dry runs have the same refusals, and leave the replica as it is."""
        if self._hasteward(row, "--force", "--dry-run" if row.line != "discard --yes" else "-y").code == 0:
            return Reaction.NEEDS_FORCE
        if self._by_id(row) and self._hasteward(row, *self._by_id(row), "--dry-run").code == 0:
            return Reaction.NEEDS_ID
        return Reaction.REFUSE

    def _apply(self) -> Reaction | str:
        error = self.scene.apply(self.target)
        if not error:
            return Reaction.GO_ON
        return Reaction.REFUSE if self._names_state(error) else error

    def _setting(self) -> Reaction:
        """Try the settings of the file one by one. What it writes to a replica is taken back."""
        if self.scene.is_postgresql:
            edits = [("\nBEGIN;", "\nBEGIN READ WRITE;"), ("other_server = off", "other_server = on")]
        else:
            edits = [(f"{name} = FALSE", f"{name} = TRUE") for name in ("accept_replica", "other_server")]
        accepted = [edit for edit in edits if not self.scene.apply(self.target, *edit)]
        if not accepted:
            return Reaction.REFUSE
        assert self.scene.orders(self.target) == "1234"
        if self.state is ServerState.REPLICA:
            self.target.sql("DELETE FROM orders WHERE id = 2", "shop")
        return Reaction.NEEDS_SETTING


def prepare(scene: Scene, situation: str) -> Crossing:
    """Make a backup, a pre-restore copy, an accident and an SQL file, before the server enters its state."""
    servers = scene.topology
    target = origin = writer = servers.primary
    state = None if situation == WRITING else ServerState(situation)
    if state is ServerState.REPLICA:
        target = origin = servers.replica
        state = ServerState.STANDBY if scene.is_postgresql else state
    elif state is ServerState.OTHER_BRANCH:
        origin = servers.successor
    elif state is ServerState.NAMESAKE:
        target = writer = servers.namesake

    scene.open_shop(writer)
    scene.must(writer, "backup")
    scene.must(writer, "restore", "--database=shop", "--yes")
    scene.repository = FakeRepository(chunk=65536)
    if origin is not target:
        scene.open_shop(origin)
    follow(servers.replica, servers.primary)
    snapshot = scene.must(origin, "backup").data["snapshot"]
    scene.have_accident(origin)
    scene.write_file(origin)
    if state is ServerState.OTHER_BRANCH:  # for its further backups
        scene.write(origin, "DROP DATABASE shop")
        scene.open_shop(origin)
    entering = {
        ServerState.READ_ONLY: lambda: scene.set_read_only(target, is_on=True),
        ServerState.HALF_LOADED: lambda: scene.mark_half_loaded(target),
        None: lambda: scene.application(target),
    }
    return Crossing(scene, state, target, snapshot, entering.get(state, lambda: None))


def expected(state: ServerState | None, *, is_postgresql: bool) -> dict[str, Reaction | str]:
    """Return the table's column, and the few cells that depend on the database."""
    column: dict[str, Reaction | str] = dict.fromkeys(ROWS, Reaction.GO_ON)
    if state is ServerState.READ_ONLY and is_postgresql:
        # Only a default of sessions, which hasteward's own sessions override.
        return column | {"SQL file": reaction_to(state, DataOperation.APPLY_SQL)}
    if state:
        column = {name: reaction_to(state, row.operation) for name, row in ROWS.items()}
    # A point in time comes from the server's own log, never from another server's backup.
    if state in {ServerState.OTHER_BRANCH, ServerState.NAMESAKE}:
        column["--at"] = Reaction.GO_ON if is_postgresql else "recovery.no_base"
    return column


@pytest.mark.parametrize(
    "situation", ["replica", "read-only", "other branch", "namesake", "half loaded", WRITING]
)
def test_each_command_does_what_the_table_says(scene: Scene, situation: str) -> None:
    crossing = prepare(scene, situation)

    observed = {name: crossing.observe(row) for name, row in ROWS.items()}

    assert observed == expected(crossing.state, is_postgresql=scene.is_postgresql)
