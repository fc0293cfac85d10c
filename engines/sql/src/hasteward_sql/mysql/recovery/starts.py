"""Tries other starting points after a replay has failed.

A log can need what its backup lacks, although an earlier backup and the log in between have it: a temporary
table that was in use during the dump, or the data that a restore has kept.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from datetime import datetime

from hasteward import (
    HastewardError,
    RecoveryOptions,
    Refused,
    RestoreSource,
    RunFailed,
    Unproven,
    Untried,
    Warned,
)
from hasteward_sql.mysql.collect.catalog import is_ours
from hasteward_sql.mysql.facts.doubtful_tables import check_doubts
from hasteward_sql.mysql.recovery.base_backups import earliest_recovery_time
from hasteward_sql.mysql.recovery.base_choice import (
    check_left_out,
    choose_base,
    route_without_temporary,
    selected_doubts,
)
from hasteward_sql.mysql.recovery.binlog.reader import LogReader
from hasteward_sql.mysql.recovery.replay import ReplayFailure
from hasteward_sql.mysql.recovery.route import ReplayRoute, format_utc
from hasteward_sql.mysql.recovery.scratch_server import RecoveredMariadb

#: loads a backup into a new scratch server, and replays the route
Replay = Callable[[RestoreSource, ReplayRoute], AbstractContextManager[RecoveredMariadb]]

#: how many other backups are tried; each costs a whole load
_OTHER_BASES = 2
_NO_SUCH_TABLE = 1146
#: an index exists already, cannot be dropped, or does not exist
_OF_INDEXES = frozenset({1061, 1091, 1176})
#: the scratch server lacks a library, a storage engine, a plugin, a data type or a keyring
_OF_PLUGINS = frozenset({1126, 1128, 1286, 1524, 3185, 4161})
#: errors that every start would meet: it lacks one of those, a syntax, a collation or an option
_OF_PROGRAMS = _OF_PLUGINS | {1064, 1115, 1193, 1235, 1273, 1290}


@dataclass(slots=True)
class Starts:
    """The starts of one recovery. `base` and `route` are those of its plan."""

    logs: LogReader
    options: RecoveryOptions
    base: RestoreSource
    route: ReplayRoute
    _failures: list[tuple[RestoreSource, ReplayFailure]] = field(default_factory=list)
    #: kept apart, because the time of this failure can only be reached with ``--force``
    _failure_without_temporary: ReplayFailure | None = None
    #: why starts could not be tried
    _obstacles: list[HastewardError] = field(default_factory=list)

    @contextmanager
    def first_that_works(self, replay: Replay) -> Iterator[RecoveredMariadb]:
        """Yield the server of the first start whose replay reaches the target.

        If none does, raise the failure of the planned start, with the last time that can be reached.
        """
        with ExitStack() as stack:
            for base, route in self._candidates():
                try:
                    server = stack.enter_context(replay(base, route))
                except ReplayFailure as failure:
                    if route.temporary_tables:
                        self._failure_without_temporary = failure
                    else:
                        self._failures.append((base, failure))
                except (Refused, RunFailed, Unproven, Untried) as obstacle:
                    if not self._failures:
                        raise
                    self._obstacles.append(obstacle)
                else:
                    yield server
                    return
        raise self._error()

    def _candidates(self) -> Iterator[tuple[RestoreSource, ReplayRoute]]:
        """Yield the planned start, and a further one each time that the last has failed."""
        yield self.base, self.route
        _, first_failure = self._failures[0]
        if first_failure.number in _OF_PROGRAMS:
            return
        for base, route in self._other_bases():
            if self._has_planned_data(route) and self._is_admitted(route):
                text = (
                    f"starting again from backup {base.snapshot_id[:8]} of {base.manifest.started};"
                    " what was changed since then under sql_log_bin=0 will be missing"
                )
                self._warn(text, code="recovery.earlier_base")
                yield base, route
        if first_failure.number in _OF_INDEXES and self.route.tracker.with_changed_keys:
            text = "starting again with the indexes of foreign keys made by the server"
            self._warn(text, code="recovery.key_indexes")
            yield self.base, replace(self.route, remakes_indexes=True)
        # A test has to fail here, so that somebody makes a backup while the server is still there.
        if first_failure.number == _NO_SUCH_TABLE and not self._is_test:
            route = route_without_temporary(self.logs, self.base, self.options)
            if route.scope.skipped and self._is_admitted(route):
                text = (
                    "starting again without the statements that use temporary tables from before the backup"
                )
                self._warn(text, code="recovery.temporary_tables")
                yield self.base, route

    def _other_bases(self) -> Iterator[tuple[RestoreSource, ReplayRoute]]:
        tried = {self.base.snapshot_id}
        for _ in range(_OTHER_BASES):
            try:
                base, route = choose_base(self.logs, self.options, tried)
            except Refused:  # the logs reach back to no other backup
                return
            tried.add(base.snapshot_id)
            yield base, route

    def _has_planned_data(self, route: ReplayRoute) -> bool:
        """Return whether a route leads to all the schemas and rows that the plan has promised."""
        selection = self.options.selection
        planned = {name for name in self.route.schemas if selection.holds(name) and not is_ours(name)}
        may_lack = set(self.route.tables_without_rows(selection))
        return planned <= route.schemas and may_lack.issuperset(route.tables_without_rows(selection))

    def _is_admitted(self, route: ReplayRoute) -> bool:
        """Put a route through the gates that the planned one has passed, and note a refusal."""
        restore = self.options.restore
        force = restore.explicit_force if restore else self.options.force or not self.options.saves
        try:
            route.doubts = list(
                dict.fromkeys([*self.route.doubts, *route.doubts, *check_left_out(route, force=force)])
            )
            if restore:
                check_doubts(selected_doubts(route, self.options), restore)
        except Refused as refusal:
            self._obstacles.append(refusal)
            return False
        return True

    def _warn(self, text: str, *, code: str) -> None:
        base, failure = self._failures[-1]
        cause = f"the replay onto backup {base.snapshot_id[:8]} has failed with error {failure.number}"
        self.logs.context.reporter.emit(Warned(code, f"{cause}; {text}"))

    @property
    def _is_test(self) -> bool:
        return not (self.options.saves or self.options.keep)

    def _error(self) -> Refused:
        """Return the failure of the planned start, with what the other starts have shown."""
        _, error = self._failures[0]
        if self._is_test and error.number in _OF_PLUGINS:
            # That is no verdict on the logs, and no backup cures it.
            return Refused(
                f"the scratch server lacks a plugin or a key that the logs need: {error.cause}",
                hint="--scratch-setting NAME=VALUE",
                code="recovery.plugin",
            )
        others = dict.fromkeys(base.snapshot_id[:8] for base, _ in self._failures if base is not self.base)
        if others:
            error.message += f"; it also fails from backup {' and '.join(others)}"
        if len(others) == _OTHER_BASES and any(self.options.chains()):
            error.add_hint("an earlier backup of the saved logs may work: name it with --snapshot ID")
        if self._failure_without_temporary:
            error.message += (
                f"; without temporary tables it fails with {self._failure_without_temporary.cause}"
            )
        if time := self._last_reachable():
            error.message += f"; the last time that can be reached is {format_utc(time.timestamp())}"
            error.with_moment("to recover up to that time", time)
        if self._obstacles:
            obstacle = self._obstacles[0]
            if obstacle.is_forcible:
                error.add_hint(f"--force tries another start, from which {obstacle.message}")
                error.forcible()
            else:
                error.add_hint(f"another start could not be tried: {obstacle.message}\n{obstacle.hint}")
        return error

    def _last_reachable(self) -> datetime | None:
        """Return the time of the last failed change. No recovery can stop at one that was during a dump."""
        times = [
            failure.time
            for base, failure in self._failures
            if failure.time and failure.time.timestamp() >= earliest_recovery_time(self.logs, base.manifest)
        ]
        return max(times, default=None)
