"""Containers that a label makes clusters. Each becomes a table, like ``[clusters.NAME]`` of the file.

They are remembered on this machine, so that the backup of one that has gone fails and is not just left out.
"""

from __future__ import annotations

import os
import shlex
import shutil
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING, Any

from hasteward.adapters.host.containers import list_containers
from hasteward.app.state import StateFile
from hasteward.cli.shared import CONTAINERS, NAME, NAMESPACE
from hasteward.config.file import ConfigFile
from hasteward.config.resolve import resolve_job, without_flags
from hasteward.config.setting import engine_settings
from hasteward.config.values import parse_boolean
from hasteward.domain.container import LABEL_PREFIX, Container, ContainerUse
from hasteward.domain.errors import DependencyError, HastewardError, InvalidInput
from hasteward.ports.discovery import NamedCluster
from hasteward.ports.host import HostRef

if TYPE_CHECKING:
    from hasteward.app.execution import Execution

#: the labels that select a part, and their keys in a table
_SELECTION = {
    "databases": "database",
    "exclude-databases": "exclude_database",
    "exclude-table-data": "exclude_table_data",
    "may-shrink": "may_shrink",
}
_LABELS = {"policy", "exclude", *_SELECTION}


@dataclass(frozen=True, slots=True)
class Seen:
    """A container, or the memory of one. `table` is None unless it has opted in.

    `state` is running, stopped, gone, unknown, invalid, excluded or unlabelled.
    """

    name: str
    container: str
    what: str
    state: str
    table: NamedCluster | None = None


class Containers:
    """Those of the program that the setting `containers` names."""

    def __init__(self, file: ConfigFile, run: Execution) -> None:
        self._file, self._run = file, run
        top = resolve_job((CONTAINERS, NAMESPACE), {}, os.environ, file)
        self.program, self._namespace = top.items(CONTAINERS.name), top.text(NAMESPACE.name)
        daemon = (os.environ.get(name, "") for name in ("DOCKER_HOST", "DOCKER_CONTEXT", "CONTAINER_HOST"))
        self._memory = StateFile("containers", *self.program, *daemon)
        self._engines = [one for one in run.plugins.engines.values() if one.supports("in_container")]

    def seen(self, *, remember: bool = True) -> list[Seen]:
        """The labelled ones, those that have gone, and other databases. Raises DependencyError."""
        self._require_engine()
        host, containers = list_containers(self._run.world.host(), HostRef(self.program))
        named: defaultdict[str, list[Container]] = defaultdict(list)
        for one in containers:
            named[one.cluster_name] += [] if one.is_one_off else [one]
        found = {name: row for name, same in named.items() if (row := self._of_name(name, same, host))}
        before = self._memory.read()
        now = {name: _to_remember(one, one.table) for name, one in found.items() if one.table}
        settled = {name for name, one in found.items() if one.state != "unlabelled"}
        gone = {name: row for name, row in before.items() if name not in settled}
        gone = self._without_tasks(gone, [one for one in containers if one.slot and one.cluster_name in now])
        if remember and now | gone != before:
            self._remember(now | gone)
        for name, row in gone.items():
            found[name] = self._recalled(name, row, "gone", _gone(name, row["container"]))
        return [found[name] for name in sorted(found)]

    def clusters(self) -> list[NamedCluster]:
        """If they cannot be listed, or neither they nor the file have a cluster, there is at least one
        with that problem: a run must not succeed by having nothing to do.
        """
        problem: HastewardError | None = None
        try:
            seen = self.seen()
        except DependencyError as error:
            problem = error
            seen = [self._recalled(name, row, "unknown", error) for name, row in self._memory.read().items()]
        found = [replace(row.table, forget=partial(self.forget, row.name)) for row in seen if row.table]
        required = not (self._file.tables.get("clusters") or NAME.name in self._file.values)
        if found or not (problem or required):
            return found
        problem = problem or InvalidInput(
            f"no container has the label {LABEL_PREFIX}policy",
            hint="hasteward get containers",
            code="containers.none",
        )
        values = {"engine": self._engines[0].info.name, "via": "false"}
        return [NamedCluster("containers", values, "the list of containers", problem=problem)]

    def running(self) -> list[tuple[Container, str]]:
        """Those that run and are not excluded, each with the kind of its database or "". Raises
        DependencyError.
        """
        _, containers = list_containers(self._run.world.host(), HostRef(self.program))
        return [
            (container, self._database(container))
            for container in containers
            if container.running and not (container.is_one_off or _is_excluded(container))
        ]

    def forget(self, name: str) -> None:
        """Do not miss it any more. Raises DependencyError."""
        self._memory.write({key: row for key, row in self._memory.read().items() if key != name})

    def _without_tasks(self, gone: dict[str, Any], tasks: Sequence[Container]) -> dict[str, Any]:
        """Earlier releases named a cluster after its task of Swarm. It has not gone if its slot is there."""
        names, left = {task.slot: task.cluster_name for task in tasks}, {}
        for old, row in gone.items():
            if new := names.get(row["container"].rpartition(".")[0]):
                command = f"hasteward restore -c {new} --from-cluster {row['values']['namespace']}/{old}"
                self._run.warn("containers.renamed", f"{old} is now {new}; for an earlier backup: {command}")
            else:
                left[old] = row
        return left

    def _require_engine(self) -> None:
        if not self._engines:
            raise InvalidInput(
                "`containers` is set, but no installed engine backs up containers, or it is switched off",
                hint="hasteward plugins",
                code="engine.unsupported",
            )

    def _of_name(self, name: str, same: Sequence[Container], host: str) -> Seen | None:
        """What the containers with one cluster name amount to; None if that is of no interest."""
        labelled = [one for one in same if one.label("policy") and not _is_excluded(one)]
        # Compose keeps the old container for a moment when it replaces one
        candidates = [one for one in labelled if one.running] or labelled
        if not candidates:
            return next(filter(None, (self._left_out(name, one) for one in same)), None)
        seen = self._labelled(name, candidates[0], host)
        # and Swarm keeps the tasks that have ended
        if len({one.name if one.running else one.slot or one.name for one in candidates}) > 1:
            text = f"the containers {' and '.join(sorted(one.name for one in candidates))} are both {name}"
            hint = f"rename one, or give it the label {LABEL_PREFIX}exclude=true"
            seen = _troubled(seen, "invalid", InvalidInput(text, hint=hint, code="containers.label"))
        return seen

    def _left_out(self, name: str, container: Container) -> Seen | None:
        if _is_excluded(container):
            return Seen(name, container.name, "", "excluded")
        what = self._database(container)
        return Seen(name, container.name, what, "unlabelled") if what else None

    def _database(self, container: Container) -> str:
        try:
            use = self._use(container)[1]
        except InvalidInput:
            return ""
        return use.what if use.is_database else ""

    def _labelled(self, name: str, container: Container, host: str) -> Seen:
        values: dict[str, Any] = {"engine": self._engines[0].info.name, "namespace": self._namespace or host}
        values["via"] = self._via(container)
        table = NamedCluster(name, values, f"container {container.name}", container.label("policy"))
        try:
            engine, use = self._use(container)
        except InvalidInput as error:
            error.message = f"container {container.name}: {error.message}"
            return _troubled(Seen(name, container.name, "", "", table), "invalid", error)
        via = self._via(container, use.user)
        given = {**use.options, **{key: container.items(label) for label, key in _SELECTION.items()}}
        values = values | self._withheld(engine, use)
        values |= {key: list(one) if isinstance(one, tuple) else one for key, one in given.items() if one}
        table = replace(table, values=values | {"engine": engine, "via": via})
        self._warn_of_labels(container, use)
        seen = Seen(name, container.name, use.what, "running", table)
        if container.running:
            return seen
        text, hint = f"container {container.name} is not running", "start it"
        return _troubled(seen, "stopped", DependencyError(text, hint=hint, code="containers.stopped"))

    def _withheld(self, engine: str, use: ContainerUse) -> dict[str, str]:
        """Empty values that hide what is set for other clusters, such as their password."""
        settings = engine_settings(self._run.plugins.options).get(engine, ())
        shared = without_flags((one for one in settings if one.name in use.unshared), os.environ, self._file)
        return {name: "" for name, value in shared.items() if value}

    def _via(self, container: Container, user: str = "") -> str:
        return shlex.join((*self.program, "exec", "-i", *(("--user", user) if user else ()), container.name))

    def _use(self, container: Container) -> tuple[str, ContainerUse]:
        """The engine that knows its database; else one that saves its files. Raises InvalidInput."""
        uses = [(one.info.name, one.hooks.in_container(container=container)) for one in self._engines]
        if found := [(name, use) for name, use in uses if use]:
            return max(found, key=lambda one: one[1].is_database)
        raise InvalidInput(
            "it has neither a database that is known, nor a named volume",
            hint=f"say what it has by the label {LABEL_PREFIX}db-type or {LABEL_PREFIX}paths",
            code="containers.label",
        )

    def _warn_of_labels(self, container: Container, use: ContainerUse) -> None:
        known = _LABELS | use.labels
        ours = {one.removeprefix(LABEL_PREFIX) for one in container.labels if one.startswith(LABEL_PREFIX)}
        for label in sorted(ours - known):
            text = f"container {container.name}: the label {label} is ignored"
            self._run.warn("containers.label", f"{text}; it can have {', '.join(sorted(known))}")

    def _recalled(self, name: str, row: Any, state: str, problem: HastewardError) -> Seen:
        table = NamedCluster(name, row["values"], f"container {row['container']}", row["policy"], problem)
        return Seen(name, row["container"], row["what"], state, table)

    def _remember(self, rows: dict[str, Any]) -> None:
        try:
            self._memory.write(rows)
        except DependencyError as error:
            self._run.warn(error.code, f"a container that goes will not be missed: {error.message}")


def find_program(run: Execution) -> tuple[str, list[Seen]]:
    """The first program of this machine that has containers of interest, and these; "" if there is none."""
    for program in filter(shutil.which, ("docker", "podman")):
        containers = Containers(ConfigFile(values={CONTAINERS.name: (program,)}), run)
        try:
            if seen := containers.seen(remember=False):
                return shlex.join(containers.program), seen
        except DependencyError as error:
            run.warn(error.code, error.message)
        except InvalidInput:
            break  # no engine could use them
    return "", []


def _is_excluded(container: Container) -> bool:
    """Only by a clear yes: a misspelt value must not end the backups."""
    return bool(parse_boolean(container.label("exclude")))


def _troubled(seen: Seen, state: str, problem: HastewardError) -> Seen:
    return replace(seen, state=state, table=seen.table and replace(seen.table, problem=problem))


def _to_remember(seen: Seen, table: NamedCluster) -> dict[str, Any]:
    return {"container": seen.container, "what": seen.what, "policy": table.policy, "values": table.values}


def _gone(name: str, container: str) -> HastewardError:
    return DependencyError(
        f"container {container} has gone, or has lost its label",
        hint=f"if that is on purpose: hasteward retire -c {name}",
        code="containers.gone",
    )
