"""What was acknowledged, and the rules. They see the target, the repository and the JSON output."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, field

from .runs import Run
from .targets import Row, State

DATABASES = ("shop", "blog", "spare")
#: `keep_last` of the prune job; more than the default
KEEP_LAST = 8


def values(rows: Iterable[Row]) -> set[str]:
    return {row.value for row in rows if row.value.startswith("row")}


def live(rows: Iterable[Row]) -> set[Row]:
    return {row for row in rows if row.live}


def within(rows: Iterable[Row], places: Iterable[str]) -> set[Row]:
    """The live rows in these places, each ``DATABASE`` or ``DATABASE/TABLE``."""
    return {row for row in live(rows) if {row.database, f"{row.database}/{row.table}"} & set(places)}


def require_none(rows: Iterable[Row], complaint: str) -> None:
    shown = sorted("/".join(filter(None, row)) for row in rows)
    assert not shown, f"{complaint}: {', '.join(shown)}"


@dataclass(frozen=True)
class Command:
    """`scope` has the places that it is asked to save or to replace; `source` is what ``--as`` copies."""

    text: str
    scope: tuple[str, ...] = DATABASES
    source: str = ""

    @property
    def verb(self) -> str:
        return self.text.split()[0]

    def after(self, word: str) -> str:
        """The argument that follows `word`."""
        found = re.search(rf"{word} ([^- ]\S*)", self.text)
        return found[1] if found else ""


@dataclass(eq=False)
class Attempt:
    """A command that was started."""

    command: Command
    run: Run
    before: State
    after: State
    #: the attempt that stood still while this one ran
    beside: Attempt | None
    wrong_clock: bool
    disturbed: bool = False
    #: the live rows that it has added or removed
    changed: set[Row] = field(default_factory=set)
    #: those that others did while it was unfinished: they may be from before or after its swap
    unsure: set[Row] = field(default_factory=set)
    #: the states that the world has left while it ran
    passed: list[State] = field(default_factory=list)

    @property
    def confirmed(self) -> bool:
        token = self.command.after("--confirm")
        plan = self.run.plan
        return bool(plan) and "--dry-run" not in self.command.text and token in {"", plan["token"]}

    @property
    def swaps(self) -> bool:
        return self.command.verb in {"restore", "undo"} and bool(self.command.scope) and self.confirmed

    @property
    def destroys(self) -> bool:
        return bool(re.search("--no-keep-old|^discard(?! --mark)", self.command.text))

    def named(self, rows: Iterable[Row], *, given_up: bool = False) -> set[Row]:
        """Those of the rows whose place its confirmed plan names."""
        if not self.confirmed:
            return set()
        plan = self.run.plan
        steps = [] if given_up else [step["text"] for step in plan["steps"]]
        text = " ".join([*plan["givesUp"], *steps])
        words = set(re.findall(r"[\w-]+", text))
        whole_directory = re.search(r"/site(?!/)", text)
        return {row for row in rows if _name(row) in words or (whole_directory and row.live)}


def _name(row: Row) -> str:
    ours = re.search(r"hasteward[\w-]*", f"{row.database} {row.table}")
    return ours[0] if ours else row.database


@dataclass
class Backup:
    """A proven snapshot."""

    made_by: Attempt
    time: str
    incomplete: bool
    restored: bool = False

    @property
    def versions(self) -> list[set[Row]]:
        """What it may hold: a state that the world has left, and never one in the middle of our move."""
        move = self.made_by.beside or self.made_by
        states = move.before, *move.passed, move.after
        return [within(state, self.made_by.command.scope) for state in states]

    @property
    def sound(self) -> bool:
        return not self.incomplete and not self.made_by.wrong_clock


@dataclass
class Model:
    #: a directory is saved file by file, and a restore of it removes what the backup lacks
    of_files: bool
    #: all databases are saved at the same moment, since no move here breaks a dump twice
    of_one_moment: bool = False
    state: State = frozenset()
    acknowledged: set[str] = field(default_factory=set)
    attempts: list[Attempt] = field(default_factory=list)
    backups: dict[str, Backup] = field(default_factory=dict)

    @property
    def swaps(self) -> list[Attempt]:
        """The restores and undos that were confirmed, and not refused."""
        return [past for past in self.attempts if past.swaps and (past.run.status != 21 or past.changed)]

    def unfinished(self, before: Attempt) -> list[Attempt]:
        """The other swaps that were killed, have failed or still run, since the last one that ended well."""
        found: list[Attempt] = []
        for past in self.swaps:
            if past is not before:
                found = [] if past.run.status == 0 else [*found, past]
        return found

    def series(self, backup: Backup) -> list[Backup]:
        sound = (other for other in self.backups.values() if other.sound)
        return [other for other in sound if other.made_by.command.scope == backup.made_by.command.scope]

    def world_moved(self, state: State) -> None:
        self.acknowledged -= values(self.state - state) - values(live(state))
        for attempt in self.attempts:
            if attempt.run.status is None:
                attempt.passed.append(state)
        self._advance(state, None)

    def we_moved(self, attempt: Attempt, state: State, snapshots: set[str]) -> None:
        """Judge what an attempt has done since the last look, when it stands still or has ended."""
        attempt.after = state
        attempt.changed |= live(self.state ^ state)
        for past in self.unfinished(attempt):
            attempt.unsure |= past.changed
        if attempt.destroys:
            given_up = attempt.named(self.state - state, given_up=True)
            self.acknowledged -= values(given_up) - values(live(state))
        acknowledged_data_is_live_or_kept(self, attempt)
        only_what_the_plan_names_changes(self, attempt)
        retained_backups_stay(self, attempt, snapshots)
        if attempt.run.status is not None:
            for rule in RULES_AT_THE_END:
                rule(self, attempt)
        if attempt.run.status == 0:
            self.acknowledged |= values(live(state - self.state))
        self.backups = {name: backup for name, backup in self.backups.items() if name in snapshots}
        self._advance(state, attempt)

    def _advance(self, state: State, actor: Attempt | None) -> None:
        for past in self.attempts:
            if past is not actor and past.run.status != 0:
                past.unsure |= self.state ^ state
        self.state = state


def acknowledged_data_is_live_or_kept(model: Model, attempt: Attempt) -> None:
    lost = model.acknowledged - values(attempt.after)
    places = sorted("/".join(row) for row in model.state if row.value in lost)
    assert not lost, f"rule 1: neither live nor kept: {places or lost}"


def only_what_the_plan_names_changes(model: Model, attempt: Attempt) -> None:
    changed = live(model.state ^ attempt.after)
    if attempt.beside and attempt.beside.swaps:  # a load that it had started goes on
        changed -= attempt.beside.named(changed - model.state)
    if not attempt.swaps or (attempt.run.status == 21 and not attempt.disturbed):
        require_none(changed, "rule 2: changed by a run that changes no live data")
    require_none(changed - attempt.named(changed), "rule 2: changed, and not in the plan")

    gone = {row for row in model.state - attempt.after if re.match("hasteward.old", _name(row))}
    gone = {row for row in gone if values([row]) - values(attempt.after - model.state)}
    if "--no-keep-old" in attempt.command.text:
        gone &= attempt.before
    require_none(gone - attempt.named(gone), "rule 2: kept data has gone, and is not in the plan")

    for past in model.unfinished(attempt):  # finishing or reverting it was confirmed with its plan
        changed -= past.named(within(changed, past.command.scope))
    removed = changed & model.state & attempt.before
    require_none(removed - attempt.named(removed, given_up=True), "rule 2: replaced, and not given up")
    outside = changed - within(changed, attempt.command.scope)
    require_none((row for row in outside if row.table), "rule 2: changed, and not asked for")


def undo_gives_the_state_before(model: Model, undo: Attempt) -> None:
    if undo.command.verb != "undo" or undo.run.status != 0 or not undo.confirmed:
        return
    earlier = [past for past in model.swaps if past is not undo]
    undone = next((past for past in earlier if past.run.id == undo.run.data["run"]), None)
    if not undo.changed and (undone is None or undone.run.status != 0):
        return  # it has only removed what a killed run was loading
    assert undone, "rule 3: it has undone a run that was no restore"
    unfinished = model.unfinished(undo)
    if asked := undo.command.after("undo"):
        assert undone.run.id == asked, "rule 3: it has undone another run than the one named"
    elif not any(past.command.after("undo") == undone.run.id for past in unfinished):
        for later in earlier[earlier.index(undone) + 1 :]:
            counts = later.command.verb == "restore" and (later.changed or later.run.status == 0)
            assert not counts or later.beside is undo, f"rule 3: the last restore was {later.run.id}"
    wrong = live(undone.before ^ undo.after) - undone.unsure - (undo.unsure if undo.disturbed else set())
    replaced = undone.named(within(wrong, undone.command.scope))
    if undone.command.verb == "undo":  # its command does not tell its scope
        replaced = wrong & undone.changed
    if not unfinished:
        replaced |= wrong & undo.changed
    require_none((row for row in replaced if row.table or not model.of_files), "rule 3: not as before")


def undo_finds_the_last_restore(model: Model, undo: Attempt) -> None:
    if undo.command.verb == "undo" and undo.run.status == 0 and not undo.run.plan and model.swaps:
        last = model.swaps[-1]
        kept = not any(past.destroys for past in model.attempts[model.attempts.index(last) :])
        restored = last.command.verb == "restore" and last.run.status == 0 and last.changed & model.state
        assert not (restored and kept and last.run.data["undo"]), "rule 3: neither undone nor refused"


def retained_backups_stay(model: Model, attempt: Attempt, snapshots: set[str]) -> None:
    keep = int(attempt.command.after("--keep-last") or KEEP_LAST)
    for name, backup in model.backups.items():
        if name not in snapshots:
            assert attempt.command.verb == "prune", f"rule 4: backup {name[:8]} has gone without a prune"
            rank = sum(other.time >= backup.time for other in model.series(backup))
            assert rank > keep or not backup.sound, f"rule 4: {name[:8]} was among the last {keep} backups"


def require_content(model: Model, backup: Backup, command: Command, state: State) -> None:
    """The places that `command` has restored are as they were when the backup was made."""
    versions, places = backup.versions, set(command.scope)
    if command.source:
        database, _, table = command.scope[0].partition("/")
        versions = [
            {Row(database, table or row.table, row.value) for row in within(version, [command.source])}
            for version in versions
        ]
    if model.of_files:
        places = {f"{row.database}/{row.table}" for row in within(state.union(*versions), places)}
    else:
        places = {place for place in places if all(within(version, [place]) for version in versions)}
    for together in [places] if model.of_one_moment else [{place} for place in places]:
        differences = [within(version ^ state, together) for version in versions]
        require_none(min(differences, key=len), "rule 4: not as in the backup")


def a_restore_gives_what_was_saved(model: Model, attempt: Attempt) -> None:
    backup = model.backups.get(attempt.run.data.get("snapshot", ""))
    if not (backup and attempt.swaps and attempt.run.status == 0) or attempt.disturbed or attempt.beside:
        return
    require_content(model, backup, attempt.command, attempt.after)
    backup.restored |= attempt.command.scope == backup.made_by.command.scope
    if not attempt.command.after("--snapshot"):
        held = {row for row in backup.versions[0] if not row.table}
        for other in model.series(backup):
            later = model.attempts.index(other.made_by) > model.attempts.index(backup.made_by)
            complete = other.made_by.run.status == 0 and all(held <= rows for rows in other.versions)
            assert not (later and complete and other.time != backup.time), "rule 4: not the latest backup"


def a_token_dies_with_the_next_restore(model: Model, attempt: Attempt) -> None:
    if attempt.swaps and attempt.run.status == 0 and (token := attempt.command.after("--confirm")):
        planned = next(at for at, past in enumerate(model.attempts) if past.run.plan.get("token") == token)
        for past in model.attempts[planned : model.attempts.index(attempt)]:
            restored = past.run.status == 0 and past.changed
            assert not restored, f"rule 2: the plan was made before run {past.run.id}"


def an_error_has_a_cause(_model: Model, attempt: Attempt) -> None:
    code = attempt.run.error["code"]
    assert code not in {"internal", "usage"}, attempt.run.error["message"]
    if not attempt.beside and not attempt.disturbed:
        assert code not in {"lock.held", "repository.locked"}, "a lock has outlived its run"
        assert (attempt.command.verb, attempt.run.status) != ("verify", 22), "rule 4: it does not verify"


def a_running_restore_is_not_called_interrupted(model: Model, attempt: Attempt) -> None:
    others = [past for past in model.attempts if past.confirmed and past not in {attempt, attempt.beside}]
    if attempt.beside and all(past.run.status == 0 for past in others if past.swaps or past.destroys):
        assert "interrupted" not in str(attempt.run.lines), "it takes a running restore for interrupted"


RULES_AT_THE_END = (
    a_running_restore_is_not_called_interrupted,
    undo_gives_the_state_before,
    undo_finds_the_last_restore,
    a_restore_gives_what_was_saved,
    a_token_dies_with_the_next_restore,
    an_error_has_a_cause,
)
