"""Convert a task to a request to `app`, and to the command that does the same.

Options and values are joined by ``=``, so that a value is never parsed as a flag. The only confirmation that
the operator gives is to remove backups according to a policy.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import assert_never

from hasteward.app.clusters import Search
from hasteward.app.run import Request
from hasteward.builtin.backup.request import BackupRequest, NativeBackupRequest
from hasteward.builtin.check.request import CheckRequest
from hasteward.builtin.copy.request import CopyRequest
from hasteward.builtin.operator.tasks import Kind, Task
from hasteward.builtin.policies.kinds import location_of
from hasteward.builtin.policies.rules import ClusterPolicy
from hasteward.builtin.prune.request import PruneRequest
from hasteward.builtin.repair.request import RepairRequest
from hasteward.builtin.stats.request import StatsRequest
from hasteward.builtin.verify.request import VerifyRequest
from hasteward.domain.option import Kind as OptionKind
from hasteward.domain.option import OptionSpec, Value
from hasteward.domain.snapshot import SnapshotFilter
from hasteward.plugins import Engine, Plugins
from hasteward.ports.context import Tuning
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.drill import DrillOptions
from hasteward.ports.request import Access, ClusterRequest, Confirmation, RepositoryRequest

#: the timeouts of a policy: the option of the command, and the field in `Tuning` and `ClusterPolicy`
_TIMEOUTS = {"heal_timeout": "heal_seconds", "delete_timeout": "delete_seconds"}


@dataclass(frozen=True, slots=True)
class Requests:
    """`options` are values of the engines' own options, by engine. `namespace` is the one whose clusters are
    managed, "" for all.
    """

    plugins: Plugins
    options: Mapping[str, Mapping[str, Value]] = field(default_factory=dict)
    namespace: str = ""

    def command(
        self, task: Task, cluster: FoundCluster | None, policy: ClusterPolicy | None
    ) -> tuple[str, ...]:
        """The command for a task. Secret options are left out; they must come from the environment. Raises
        InvalidInput if the cluster's engine is not installed.
        """
        match task.kind:
            case Kind.REPAIR | Kind.BACKUP | Kind.VERIFY:
                verb, more = str(task.kind), [_repository(task.repository)] if task.repository else []
                if task.kind is Kind.REPAIR and not task.repository:
                    more = ["--no-escrow"]
                if task.kind is Kind.VERIFY and policy and policy.verify_namespace:
                    more.append(f"--scratch-namespace={policy.verify_namespace}")
            case Kind.NATIVE:
                verb, more = "backup", ["--method=native"]
            case Kind.COPY:
                to = f"--to={location_of(task.target)}"
                return ("hasteward", "copy", *_cluster(task), _repository(task.repository), to)
            case Kind.PRUNE:
                namespace = (f"--namespace={self.namespace}",) if self.namespace else ()
                repository = _repository(task.repository)
                return ("hasteward", "prune", "--by-policy", "--yes", *namespace, repository)
            case Kind.CHECK:
                return ("hasteward", "check", _repository(task.repository))
            case Kind.STATS:
                return ("hasteward", "stats", "--total", _repository(task.repository))
            case _:
                assert_never(task.kind)
        return ("hasteward", verb, *_cluster(task), *self._flags(verb, cluster, policy), *more)

    def request(
        self,
        task: Task,
        cluster: FoundCluster | None,
        policy: ClusterPolicy | None,
        repository: Callable[[str], RepositoryRequest],
    ) -> Request:
        """The request for a task. `repository` creates the request for a BackupRepository."""
        if cluster is None or task.kind is Kind.COPY:
            return self._repository_request(task, repository)
        where = self.cluster(cluster, policy)
        match task.kind:
            case Kind.NATIVE:
                return NativeBackupRequest(where)
            case Kind.BACKUP:
                return BackupRequest(where, repository(task.repository))
            case Kind.REPAIR:
                return RepairRequest(where, repository(task.repository) if task.repository else None)
            case _:
                options = DrillOptions(namespace=policy.verify_namespace if policy else "")
                return VerifyRequest(where, repository(task.repository), options=options)

    def _repository_request(self, task: Task, repository: Callable[[str], RepositoryRequest]) -> Request:
        source, cluster = repository(task.repository), task.cluster
        match task.kind:
            case Kind.PRUNE:
                search = Search(Access(), self.namespace, self.options)
                return PruneRequest(source, namespace=self.namespace, by_policy=search)
            case Kind.CHECK:
                return CheckRequest(source)
            case Kind.STATS:
                return StatsRequest(source, clusters=False)
            case _:
                snapshots = SnapshotFilter()
                if cluster:
                    snapshots = SnapshotFilter(cluster.engine, cluster.namespace, cluster.name)
                return CopyRequest(source, (repository(task.target),), snapshots)

    def cluster(self, found: FoundCluster, policy: ClusterPolicy | None) -> ClusterRequest:
        """The request for a cluster, with the timeouts and the time zone of its policy."""
        engine = self.plugins.engine(found.cluster.engine)
        options = {one.name: one.default for one in engine.options} | self._options(engine, found)
        flags = (flag for one, value in self._changed_options(engine, found) for flag in _flags(one, value))
        tuning = Tuning(**{_TIMEOUTS[name]: value for name, value in _timeouts(engine, policy)})
        zone = policy.time_zone if policy else ""
        return ClusterRequest(
            found.cluster, options=options, tuning=tuning, flags=tuple(flags), time_zone=zone
        )

    def _flags(self, verb: str, found: FoundCluster | None, policy: ClusterPolicy | None) -> Iterator[str]:
        """The flags for the engine's options and the timeouts."""
        if found is None:
            return
        engine = self.plugins.engine(found.cluster.engine)
        for option, value in self._changed_options(engine, found):
            if not option.verbs or verb in option.verbs:
                yield from _flags(option, value)
        for name, seconds in _timeouts(engine, policy):
            yield f"--{name.replace('_', '-')}={seconds:g}"

    def _options(self, engine: Engine, found: FoundCluster) -> dict[str, Value]:
        return {**self.options.get(engine.info.name, {}), **found.options}

    def _changed_options(self, engine: Engine, found: FoundCluster) -> Iterator[tuple[OptionSpec, Value]]:
        """The options that do not have their default, without secrets."""
        options = self._options(engine, found)
        for one in engine.options:
            if not one.secret and options.get(one.name, one.default) != one.default:
                yield one, options[one.name]


def confirmation(task: Task) -> Confirmation:
    """What the operator confirms. Automatic repairs are executed without ``--yes``."""
    return Confirmation(agreed=task.kind is Kind.PRUNE)


def _repository(name: str) -> str:
    return f"--backups-path={location_of(name)}"


def _cluster(task: Task) -> tuple[str, ...]:
    cluster = task.cluster
    if cluster is None:
        return ()
    return (f"--engine={cluster.engine}", f"--namespace={cluster.namespace}", f"--cluster={cluster.name}")


def _timeouts(engine: Engine, policy: ClusterPolicy | None) -> Iterator[tuple[str, float]]:
    """The timeouts that differ from the defaults, and are supported by the engine."""
    for name, attribute in _TIMEOUTS.items():
        default = getattr(Tuning(), attribute)
        seconds = getattr(policy, attribute) if policy else default
        if seconds != default and name not in engine.info.ignores:
            yield name, seconds


def _flags(option: OptionSpec, value: Value) -> Iterator[str]:
    flag = "--" + option.name.replace("_", "-")
    if isinstance(value, bool):
        if value:
            yield flag
    elif isinstance(value, tuple) and option.kind is OptionKind.COMMAND:
        yield f"{flag}={shlex.join(value)}"
    elif isinstance(value, tuple):
        yield from (f"{flag}={one}" for one in value)
    elif value is not None:
        yield f"{flag}={value}"
