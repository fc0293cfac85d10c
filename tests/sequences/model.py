"""What was acknowledged, and the rules. They see the target, the repository and the JSON output.

What a command may change or destroy follows from its arguments and from the earlier moves. Its plan must
announce the change too, but a plan never permits anything.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from .runs import Run
from .targets import PADDING, Row, State

DATABASES = ("shop", "blog", "spare")
#: `keep_last` of the prune job; more than the default
KEEP_LAST = 8
#: the databases that each cluster of the configuration selects
CLUSTERS = {"app": DATABASES, "shop": ("shop",), "blog": ("blog",)}
#: how long the last copy of a database or a folder outlasts its loss
LAST_COPY = timedelta(days=30)


def values(rows: Iterable[Row]) -> set[str]:
    return {row.value for row in rows if row.value.startswith("row")}


def live(rows: Iterable[Row]) -> set[Row]:
    return {row for row in rows if row.live}


def within(rows: Iterable[Row], places: Iterable[str]) -> set[Row]:
    """The live rows in these places, each ``DATABASE`` or ``DATABASE/TABLE``."""
    return {row for row in live(rows) if {row.database, f"{row.database}/{row.table}"} & set(places)}


def database_of(place: str) -> str:
    return place.partition("/")[0]


def size(rows: Iterable[Row], database: str) -> int:
    """The bytes of the database's large tables. The others are trivial."""
    tables = {row.table for row in rows if row.database == database and row.value}
    return sum(PADDING.get(table, 0) for table in tables)


def require_none(rows: Iterable[Row], complaint: str) -> None:
    shown = sorted("/".join(filter(None, row)) for row in rows)
    assert not shown, f"{complaint}: {', '.join(shown)}"


@dataclass(frozen=True)
class Command:
    """`scope` has the places that it is asked to save or to replace; `source` is what ``--as`` copies."""

    text: str
    scope: tuple[str, ...] = DATABASES
    source: str = ""
    cluster: str = "app"
    #: a database in `scope` that it may be unable to read
    hidden: str = ""

    def selected(self, places: Iterable[str]) -> set[str]:
        """The places that belong to the command's cluster."""
        return {place for place in places if database_of(place) in CLUSTERS[self.cluster]}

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
    started: datetime
    #: where its arguments allow it to change live data
    places: set[str]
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
        # kept rows of a table go with the database that they lie in
        databases = re.findall(r"database (\w+) \(", " ".join(plan["givesUp"]))
        return {
            row
            for row in rows
            if _name(row) in words or row.database in databases or (whole_directory and row.live)
        }


def _name(row: Row) -> str:
    ours = re.search(r"hasteward[\w-]*", f"{row.database} {row.table}")
    return ours[0] if ours else row.database


def is_kept(row: Row) -> bool:
    return bool(re.match("hasteward.old", _name(row)))


@dataclass(frozen=True)
class Origin:
    """Where a kept row was live, and the runs that may have set it aside: several, if one was interrupted."""

    databases: set[str]
    runs: set[str]


@dataclass
class Backup:
    """A proven snapshot."""

    made_by: Attempt
    time: str
    incomplete: bool
    restored: bool = False
    #: the next backup of the series, if that has lost most of a database or a folder
    loss_seen_by: Attempt | None = None

    @property
    def series(self) -> tuple[str, ...]:
        return (self.made_by.command.cluster, *self.made_by.command.scope)

    def is_last_copy(self, following: Backup) -> bool:
        """Whether a database surely has less than half its size in the `following` backup."""
        for database in set(DATABASES) - {self.made_by.command.hidden}:
            size_before = min(size(version, database) for version in self.versions)
            size_after = max(size(version, database) for version in following.versions)
            if size_after < size_before / 2:
                return True
        return False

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
    #: the state at each time that may be given to ``--at``
    moments: dict[str, State] = field(default_factory=dict)
    origins: dict[Row, Origin] = field(default_factory=dict)
    #: the rows that a program has written to a file after that was set aside
    written_late: set[Row] = field(default_factory=set)

    @property
    def swaps(self) -> list[Attempt]:
        """The restores and undos that were confirmed, and not refused."""
        return [past for past in self.attempts if past.swaps and (past.run.status != 21 or past.changed)]

    @property
    def copied_tables(self) -> set[str]:
        """The places that ``restore --table --as`` has added."""
        commands = (past.command for past in self.swaps)
        return {command.scope[0] for command in commands if command.source and command.after("--table")}

    def unfinished(self, before: Attempt) -> list[Attempt]:
        """The other swaps that were killed, have failed or still run, and that no later swap has settled."""
        found: list[Attempt] = []
        for past in self.swaps:
            if past is before:
                continue
            if past.run.status == 0:
                found = [swap for swap in found if past.command.selected(swap.places) != swap.places]
            else:
                found.append(past)
        return found

    def is_half_filled(self, database: str) -> bool:
        """Whether a restore has stopped while it filled this missing or empty database.

        That lasts until a restore of the same database, or an undo of that run, has succeeded.
        """
        stopped_runs: set[str] = set()
        for past in self.swaps:
            restores_it = past.command.verb == "restore" and database in past.places
            was_empty = not any(row.table for row in within(past.before, [database]))
            if past.run.status != 0:
                if restores_it and (was_empty or stopped_runs):
                    stopped_runs.add(past.run.id)
            elif restores_it and within(past.changed, [database]):
                stopped_runs.clear()
            elif past.command.verb == "undo":
                stopped_runs -= {past.run.data["run"], *past.run.data["tries"]}
        return bool(stopped_runs)

    def swaps_in_cluster(self, command: Command) -> list[Attempt]:
        return [past for past in self.swaps if command.selected(past.places)]

    def places_of(self, command: Command) -> set[str]:
        """Where a command that starts now may change live data."""
        if "--dry-run" in command.text or command.verb not in {"restore", "undo"}:
            return set()
        if command.verb == "restore":
            return command.selected(command.scope)
        named_run = command.after("undo")
        places: set[str] = set()
        is_found = False
        for past in reversed(self.swaps_in_cluster(command)):
            has_ended = past.command.verb == "restore" and past.run.status == 0
            if is_found and has_ended:
                break
            if is_found or named_run in {"", past.run.id}:  # its unfinished tries are undone with it
                places |= past.places
                is_found = is_found or has_ended or bool(named_run)
        return command.selected(places)

    def may_destroy(self, attempt: Attempt, row: Row) -> bool:
        """Whether the arguments of the attempt give up this row."""
        command = attempt.command
        if not attempt.destroys or not attempt.confirmed or row in self.written_late:
            return False
        if row.live:
            return bool(within([row], attempt.places))
        origin = self.origins.get(row)
        if origin is None:  # it was being loaded, or was written in the middle of a swap
            return True
        if command.verb == "restore":
            own_runs = {past.run.id for past in (attempt, *self.unfinished(attempt))}
            return bool(origin.runs & own_runs) or row.database in attempt.places
        named = command.after("discard")
        is_named = not named or named in origin.runs or named.endswith(_name(row))
        return is_named and bool(command.selected(origin.databases))

    def add_backup(self, name: str, backup: Backup) -> None:
        earlier = [other for other in self.backups.values() if other.series == backup.series]
        self.backups[name] = backup
        # beside a wrong clock or a second run, it is open which backup is the previous one
        is_in_order = all(other.sound and not other.made_by.beside for other in (*earlier[-2:], backup))
        if earlier and is_in_order and earlier[-1].is_last_copy(backup):
            earlier[-1].loss_seen_by = backup.made_by

    def series(self, backup: Backup) -> list[Backup]:
        sound = (other for other in self.backups.values() if other.sound)
        return [other for other in sound if other.series == backup.series]

    def world_moved(self, state: State) -> None:
        self.acknowledged -= values(self.state - state) - values(live(state))
        for attempt in self.attempts:
            if attempt.run.status is None:
                attempt.passed.append(state)
        self._advance(state, None)

    def we_moved(self, attempt: Attempt, state: State, snapshots: set[str]) -> None:
        """Judge what an attempt has done since the last look, when it stands still or has ended."""
        attempt.changed |= live(self.state ^ state)
        for past in self.unfinished(attempt):
            attempt.unsure |= past.changed
        only_what_the_arguments_allow_changes(self, attempt)
        allowed = {row for row in self.state - state if self.may_destroy(attempt, row)}
        given_up = attempt.named(allowed, given_up=True)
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
        self._record_origins(attempt)
        self._advance(state, attempt)

    def _record_origins(self, attempt: Attempt) -> None:
        swaps = [attempt, *self.unfinished(attempt)]
        runs = {swap.run.id for swap in swaps}
        replaced: set[Row] = set()
        for swap in swaps:
            replaced |= within(swap.before.union(*swap.passed), swap.places)
        for row in filter(is_kept, attempt.after - self.state):
            if databases := {former.database for former in replaced if former.value == row.value}:
                self.origins[row] = Origin(databases, runs)

    def _advance(self, state: State, actor: Attempt | None) -> None:
        for past in self.attempts:
            if past is not actor and past.run.status != 0:
                past.unsure |= self.state ^ state
        self.state = state


def acknowledged_data_is_live_or_kept(model: Model, attempt: Attempt) -> None:
    lost = model.acknowledged - values(attempt.after)
    places = sorted("/".join(row) for row in model.state if row.value in lost)
    assert not lost, f"rule 1: neither live nor kept: {places or lost}"


def _destroyed_kept_rows(model: Model, attempt: Attempt) -> set[Row]:
    """The kept rows that have gone since the last look, and were not just moved."""
    moved = values(attempt.after - model.state)
    return {row for row in model.state - attempt.after if is_kept(row) and values([row]) - moved}


def only_what_the_arguments_allow_changes(model: Model, attempt: Attempt) -> None:
    places = set(attempt.places)
    if attempt.beside:  # a load that it had started goes on
        places |= attempt.beside.places
    if attempt.swaps:  # it finishes or reverts these first
        for past in model.unfinished(attempt):
            places |= past.places
    # a table may bring its database along
    places |= {f"{database_of(place)}/" for place in places}
    changed = live(model.state ^ attempt.after)
    require_none(changed - within(changed, places), "rule 2: changed, and not asked for")

    destroyed = _destroyed_kept_rows(model, attempt)
    forbidden = {row for row in destroyed if not model.may_destroy(attempt, row)}
    require_none(forbidden, "rule 2: kept data has gone, and that was not asked for")


def only_what_the_plan_names_changes(model: Model, attempt: Attempt) -> None:
    changed = live(model.state ^ attempt.after)
    if attempt.beside and attempt.beside.swaps:  # a load that it had started goes on
        changed -= attempt.beside.named(changed - model.state)
    if not attempt.swaps or (attempt.run.status == 21 and not attempt.disturbed):
        require_none(changed, "rule 2: changed by a run that changes no live data")
    require_none(changed - attempt.named(changed), "rule 2: changed, and not in the plan")

    gone = _destroyed_kept_rows(model, attempt)
    if "--no-keep-old" in attempt.command.text:
        gone &= attempt.before
    require_none(gone - attempt.named(gone), "rule 2: kept data has gone, and is not in the plan")

    for past in model.unfinished(attempt):  # finishing or reverting it was confirmed with its plan
        changed -= past.named(within(changed, past.command.scope))
    removed = changed & model.state & attempt.before
    if attempt.command.verb == "undo":
        # A table's copy is set aside without a question. The plan's steps name it, and rule 1 keeps its rows.
        removed -= within(removed, model.copied_tables)
    require_none(removed - attempt.named(removed, given_up=True), "rule 2: replaced, and not given up")


def _filled_meanwhile(undo: Attempt) -> set[str]:
    """The databases into which others have put something while the undo stood still. It cannot drop them."""
    return {row.database for row in live(undo.unsure & undo.after)} if undo.disturbed else set()


def undo_gives_the_state_before(model: Model, undo: Attempt) -> None:
    if undo.command.verb != "undo" or undo.run.status != 0 or not undo.confirmed:
        return
    earlier = [past for past in model.swaps_in_cluster(undo.command) if past is not undo]
    undone = next((past for past in earlier if past.run.id == undo.run.data["run"]), None)
    if not undo.changed and (undone is None or undone.run.status != 0):
        return  # it has only removed what a killed run was loading
    assert undone, "rule 3: it has undone a run that was no restore of its cluster"
    unfinished = model.unfinished(undo)
    if asked := undo.command.after("undo"):
        is_its_try = undone.command.verb == "restore" and undone.run.status != 0
        assert undone.run.id == asked or is_its_try, "rule 3: it has undone another run than the one named"
    elif not any(past.command.after("undo") == undone.run.id for past in unfinished):
        for later in earlier[earlier.index(undone) + 1 :]:
            counts = later.command.verb == "restore" and (later.changed or later.run.status == 0)
            counts = counts and undone.run.status == 0  # the undo of a later try may have stopped
            assert not counts or later.beside is undo, f"rule 3: the last restore was {later.run.id}"
    tries = [past for past in earlier if past.run.id in undo.run.data["tries"]]
    assert all(past.run.status != 0 for past in tries), "rule 3: it has undone a finished restore too"
    undone = next(iter(tries), undone)
    wrong = live(undone.before ^ undo.after) - undone.unsure - (undo.unsure if undo.disturbed else set())
    wrong = {row for row in wrong if row.table or row.database not in _filled_meanwhile(undo)}
    for past in unfinished:
        if past.command.verb == "undo" and past.changed:  # others have gone on after its swap
            wrong -= past.unsure
    # a restore leaves alone the databases that its backup lacks, and so does its undo
    touched = {row.database for row in undone.changed}
    places = {place for place in undone.places if database_of(place) in touched}
    replaced = within(wrong, undo.command.selected(places))
    if undone.command.verb == "undo":  # its command does not tell its scope
        replaced = wrong & undone.changed
    if not unfinished:
        replaced |= wrong & undo.changed
    require_none((row for row in replaced if row.table or not model.of_files), "rule 3: not as before")


def undo_finds_the_last_restore(model: Model, undo: Attempt) -> None:
    swaps = model.swaps_in_cluster(undo.command)
    if undo.command.verb == "undo" and undo.run.status == 0 and not undo.run.plan and swaps:
        last = swaps[-1]
        kept = not any(past.destroys for past in model.attempts[model.attempts.index(last) :])
        brought_back = within(last.changed & model.state, CLUSTERS[undo.command.cluster])
        restored = last.command.verb == "restore" and last.run.status == 0 and brought_back
        assert not (restored and kept and last.run.data["undo"]), "rule 3: neither undone nor refused"


def retained_backups_stay(model: Model, attempt: Attempt, snapshots: set[str]) -> None:
    keep = int(attempt.command.after("--keep-last") or KEEP_LAST)
    for name, backup in model.backups.items():
        if name not in snapshots:
            assert attempt.command.verb == "prune", f"rule 4: backup {name[:8]} has gone without a prune"
            cluster = backup.made_by.command.cluster
            assert cluster == attempt.command.cluster, f"rule 4: {name[:8]} was a backup of {cluster}"
            if backup.loss_seen_by:
                age = attempt.started - backup.loss_seen_by.started
                assert age >= LAST_COPY, f"rule 8: {name[:8]} had the last copy of what was lost {age} ago"
            rank = sum(other.time >= backup.time for other in model.series(backup))
            assert rank > keep or not backup.sound, f"rule 4: {name[:8]} was among the last {keep} backups"


def require_content(model: Model, versions: list[set[Row]], command: Command, state: State) -> None:
    """The places that `command` has restored are as in one of the `versions` that were saved."""
    places = set(command.scope)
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
    assert backup.made_by.command.cluster == attempt.command.cluster, "rule 4: a backup of another cluster"
    require_content(model, backup.versions, attempt.command, attempt.after)
    backup.restored |= attempt.command.scope == backup.made_by.command.scope
    if not attempt.command.after("--snapshot"):
        held = {row for row in backup.versions[0] if not row.table}
        for other in model.series(backup):
            later = model.attempts.index(other.made_by) > model.attempts.index(backup.made_by)
            complete = other.made_by.run.status == 0 and all(held <= rows for rows in other.versions)
            assert not (later and complete and other.time != backup.time), "rule 4: not the latest backup"


def a_recovery_gives_the_moment_as_planned(model: Model, attempt: Attempt) -> None:
    at = attempt.command.after("--at")
    if not (at and attempt.run.status == 0) or attempt.disturbed or attempt.beside:
        return
    require_content(model, [live(model.moments[at])], attempt.command, attempt.after)
    plans = [line["plan"] for line in attempt.run.lines if "plan" in line]
    confirmed, carried_out = (
        {text.partition(" (")[0] for text in plan["givesUp"]} for plan in (plans[0], plans[-1])
    )
    assert carried_out == confirmed, "rule 2: the restore after the recovery has another plan"


def a_token_dies_with_the_next_restore(model: Model, attempt: Attempt) -> None:
    if attempt.swaps and attempt.run.status == 0 and (token := attempt.command.after("--confirm")):
        planned = next(at for at, past in enumerate(model.attempts) if past.run.plan.get("token") == token)
        for past in model.attempts[planned : model.attempts.index(attempt)]:
            restored = past.run.status == 0 and within(past.changed, CLUSTERS[attempt.command.cluster])
            assert not restored, f"rule 2: the plan was made before run {past.run.id}"


def an_error_has_a_cause(_model: Model, attempt: Attempt) -> None:
    code = attempt.run.error["code"]
    assert code not in {"internal", "usage"}, attempt.run.error["message"]
    if not attempt.beside and not attempt.disturbed:
        assert code not in {"lock.held", "repository.locked"}, "a lock has outlived its run"
        assert (attempt.command.verb, attempt.run.status) != ("verify", 22), "rule 4: it does not verify"


def a_check_finds_no_damage(_model: Model, attempt: Attempt) -> None:
    """No move damages the repository."""
    assert (attempt.command.verb, attempt.run.status) != ("check", 22), "rule 9: it reports damage"


def a_running_restore_is_not_called_interrupted(model: Model, attempt: Attempt) -> None:
    others = [past for past in model.attempts if past.confirmed and past not in {attempt, attempt.beside}]
    if attempt.beside and all(past.run.status == 0 for past in others if past.swaps or past.destroys):
        assert "interrupted" not in str(attempt.run.lines), "it takes a running restore for interrupted"


RULES_AT_THE_END = (
    a_check_finds_no_damage,
    a_running_restore_is_not_called_interrupted,
    undo_gives_the_state_before,
    undo_finds_the_last_restore,
    a_restore_gives_what_was_saved,
    a_recovery_gives_the_moment_as_planned,
    a_token_dies_with_the_next_restore,
    an_error_has_a_cause,
)
