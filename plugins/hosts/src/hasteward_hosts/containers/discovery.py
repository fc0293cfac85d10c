"""Turn labelled containers into clusters. Each becomes a table, like ``[clusters.NAME]`` of the file.

They are remembered on this machine, so that the backup of a vanished container fails instead of being
silently left out.
"""

from __future__ import annotations

import os
import shlex
import shutil
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING, Any

from hasteward.app.state import StateFile
from hasteward.cli.shared import CONTAINERS, NAME, NAMESPACE
from hasteward.config.file import ConfigFile
from hasteward.config.resolve import resolve_job, without_flags
from hasteward.config.setting import engine_settings
from hasteward.config.values import parse_boolean
from hasteward.domain.errors import DependencyError, HastewardError, InvalidInput
from hasteward.domain.hosts.container import LABEL_PREFIX, Container, ContainerUse
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.ports.discovery import NamedCluster
from hasteward.ports.host import HostRef
from hasteward_via.containers import list_containers

if TYPE_CHECKING:
    from hasteward.app.execution import Execution

#: the labels that select a part, and their keys in a table
_SELECTION = {
    "databases": "database",
    "exclude-databases": "exclude_database",
    "exclude-table-data": "exclude_table_data",
    "may-shrink": "may_shrink",
}
_BOOLEANS = {"true": True, "false": False}
_LABELS = {"policy", "exclude", "point-in-time", *_SELECTION}


@dataclass(frozen=True, slots=True)
class SeenContainer:
    """A present or remembered container. `table` is None unless a label has made it a cluster.

    `what` describes its data. `state` is running, stopped, gone, unknown, invalid, excluded or unlabelled.
    """

    name: str
    container: str
    what: str
    state: str
    table: NamedCluster | None = None


class Containers:
    """The containers of the program, such as Docker, that the setting `containers` names."""

    def __init__(self, file: ConfigFile, run: Execution) -> None:
        self._file = file
        self._run = run
        top = resolve_job((CONTAINERS, NAMESPACE), {}, os.environ, file)
        self.program = top.items(CONTAINERS.name)
        self._namespace = top.text(NAMESPACE.name)
        # Labelled containers are remembered, to notice when one has gone. Each daemon has its own list.
        daemon = [os.environ.get(name, "") for name in ("DOCKER_HOST", "DOCKER_CONTEXT", "CONTAINER_HOST")]
        if connection := os.environ.get("CONTAINER_CONNECTION"):
            daemon.append(connection)
        self._memory = StateFile("containers", *self.program, *daemon)
        self._engines = [engine for engine in run.plugins.engines.values() if engine.supports("in_container")]

    def seen(self, *, remember: bool = True) -> list[SeenContainer]:
        """Return the labelled containers, those that have gone since, and unlabelled databases, by name.

        With `remember`, the labelled containers are stored, so that a later run notices if one has gone.
        Raises DependencyError if the containers cannot be listed.
        """
        self._require_engine()
        host, containers = list_containers(self._run.host(), HostRef(self.program))
        by_cluster: dict[str, list[Container]] = {}
        for container in containers:
            group = by_cluster.setdefault(container.cluster_name, [])
            if not container.is_one_off:
                group.append(container)
        result = {}
        for name, group in by_cluster.items():
            if described := self._describe_group(name, group, host):
                result[name] = described

        before = self._memory.read()
        current = {name: _state_row(seen, seen.table) for name, seen in result.items() if seen.table}
        accounted_for = {name for name, seen in result.items() if seen.state != "unlabelled"}
        gone = {name: row for name, row in before.items() if name not in accounted_for}
        swarm_tasks = [task for task in containers if task.slot and task.cluster_name in current]
        gone = self._without_renamed_tasks(gone, swarm_tasks)
        if remember and current | gone != before:
            self._remember(current | gone)
        for name, row in gone.items():
            result[name] = self._describe_remembered(name, row, "gone", _gone_error(name, row["container"]))
        return [result[name] for name in sorted(result)]

    def clusters(self) -> list[NamedCluster]:
        """Return a cluster for each labelled or remembered container.

        If containers cannot be listed, or neither they nor the file give a cluster, at least one returned
        cluster carries that problem: a run must not succeed by having nothing to do.
        """
        problem: HastewardError | None = None
        try:
            seen = self.seen()
        except DependencyError as error:
            problem = error
            seen = [
                self._describe_remembered(name, row, "unknown", error)
                for name, row in self._memory.read().items()
            ]
        clusters = [replace(row.table, forget=partial(self.forget, row.name)) for row in seen if row.table]
        needs_container = not (self._file.tables.get("clusters") or NAME.name in self._file.values)
        if clusters or not (problem or needs_container):
            return clusters
        problem = problem or InvalidInput(
            f"no container has the label {LABEL_PREFIX}policy",
            hint=Suggestion("get containers"),
            code="containers.none",
        )
        # a placeholder cluster that only carries the problem; its command prefix ``false`` runs nothing
        values = {"engine": self._engines[0].info.name, "via": "false"}
        return [NamedCluster("containers", values, "the list of containers", problem=problem)]

    def running(self) -> list[tuple[Container, str]]:
        """Return the running containers that are not excluded, each with its kind of database or "".

        Raises DependencyError if the containers cannot be listed.
        """
        _, containers = list_containers(self._run.host(), HostRef(self.program))
        return [
            (container, self._database_kind(container))
            for container in containers
            if container.running and not (container.is_one_off or _is_excluded(container))
        ]

    def forget(self, name: str) -> None:
        """Forget a cluster's container, so that it is no longer reported as gone. Raises DependencyError."""
        self._memory.write({key: row for key, row in self._memory.read().items() if key != name})

    def _without_renamed_tasks(self, gone: dict[str, Any], tasks: Sequence[Container]) -> dict[str, Any]:
        """Return `gone` without the clusters that were only renamed, and warn of each renaming.

        `gone` has the remembered rows of missing containers, by cluster. Earlier releases named a cluster
        after its Swarm task, ``SERVICE.SLOT.ID``. If one of today's `tasks` has that ``SERVICE.SLOT``, only
        the name has changed.
        """
        name_by_slot = {task.slot: task.cluster_name for task in tasks}
        still_gone = {}
        for old, row in gone.items():
            if new := name_by_slot.get(row["container"].rpartition(".")[0]):
                command = Suggestion(
                    "restore", cluster=new, from_cluster=f"{row['values']['namespace']}/{old}"
                )
                self._run.warn(
                    "containers.renamed", Hint(f"{old} is now {new}; for an earlier backup: ", command)
                )
            else:
                still_gone[old] = row
        return still_gone

    def _require_engine(self) -> None:
        if not self._engines:
            raise InvalidInput(
                "`containers` is set, but no installed engine backs up containers, or it is switched off",
                hint=Suggestion("plugins"),
                code="engine.unsupported",
            )

    def _describe_group(self, name: str, group: Sequence[Container], host: str) -> SeenContainer | None:
        """Describe the containers that share a cluster name; None if they have no label and no database.

        Several different labelled containers with one name make the cluster invalid.
        """
        labelled = [
            container for container in group if container.label("policy") and not _is_excluded(container)
        ]
        # Compose keeps the old container for a moment when it replaces one
        candidates = [container for container in labelled if container.running] or labelled
        if not candidates:
            for container in group:
                if left_out := self._describe_left_out(name, container):
                    return left_out
            return None
        seen = self._describe_labelled(name, candidates[0], host)
        # Swarm keeps the tasks that have ended, so those of one slot count as one container
        identities = {
            container.name if container.running else container.slot or container.name
            for container in candidates
        }
        if len(identities) > 1:
            names = sorted(container.name for container in candidates)
            text = f"the containers {' and '.join(names)} are both {name}"
            hint = f"rename one, or give it the label {LABEL_PREFIX}exclude=true"
            seen = _with_problem(seen, "invalid", InvalidInput(text, hint=hint, code="containers.label"))
        return seen

    def _describe_left_out(self, name: str, container: Container) -> SeenContainer | None:
        """Describe a container that is excluded, or has a database but no label; None for any other."""
        if _is_excluded(container):
            return SeenContainer(name, container.name, "", "excluded")
        what = self._database_kind(container)
        return SeenContainer(name, container.name, what, "unlabelled") if what else None

    def _database_kind(self, container: Container) -> str:
        """Return the kind of database in the container, or "" if no engine recognises one."""
        try:
            _engine, use = self._choose_engine(container)
        except InvalidInput:
            return ""
        return use.what if use.is_database else ""

    def _describe_labelled(self, name: str, container: Container, host: str) -> SeenContainer:
        """Describe a labelled container, with the cluster settings that its labels and its engine give.

        The settings (`table`) stand in for a ``[clusters.NAME]`` table, with `host` as the default namespace.
        If the container is stopped or no engine can back it up, they carry that problem.
        """
        values: dict[str, Any] = {"engine": self._engines[0].info.name, "namespace": self._namespace or host}
        values["via"] = self._via(container)
        table = NamedCluster(name, values, f"container {container.name}", container.label("policy"))
        try:
            engine, use = self._choose_engine(container)
        except InvalidInput as error:
            error.message = f"container {container.name}: {error.message}"
            return _with_problem(SeenContainer(name, container.name, "", "", table), "invalid", error)
        via = self._via(container, use.user)
        given = {**use.options, **{key: container.items(label) for label, key in _SELECTION.items()}}
        values = values | self._blanked_settings(engine, use)
        for key, value in given.items():
            if value:
                values[key] = list(value) if isinstance(value, tuple) else value
        if wanted := container.label("point-in-time"):
            values["point_in_time"] = _BOOLEANS.get(wanted.lower(), wanted)
        table = replace(table, values=values | {"engine": engine, "via": via})
        self._warn_of_unknown_labels(container, use)
        seen = SeenContainer(name, container.name, use.what, "running", table)
        if container.running:
            return seen
        text = f"container {container.name} is not running"
        hint = "start it"
        return _with_problem(seen, "stopped", DependencyError(text, hint=hint, code="containers.stopped"))

    def _blanked_settings(self, engine: str, use: ContainerUse) -> dict[str, str]:
        """Return "" for each of the engine's settings that is set globally, but is not meant for containers.

        `use.unshared` names them. Without this override, a container would inherit another server's password,
        for example.
        """
        settings = engine_settings(self._run.plugins.options).get(engine, ())
        shared = without_flags(
            (setting for setting in settings if setting.name in use.unshared), os.environ, self._file
        )
        return {name: "" for name, value in shared.items() if value}

    def _via(self, container: Container, user: str = "") -> str:
        """Return the command prefix that runs a program in the container, such as ``docker exec -i db``."""
        user_flag = ("--user", user) if user else ()
        return shlex.join((*self.program, "exec", "-i", *user_flag, container.name))

    def _choose_engine(self, container: Container) -> tuple[str, ContainerUse]:
        """Return the name of the engine that backs up the container, and how, or raise InvalidInput.

        An engine that knows the container's database is preferred to one that saves its files.
        """
        uses = [
            (engine.info.name, engine.hooks.in_container(container=container)) for engine in self._engines
        ]
        offers = [(name, use) for name, use in uses if use]
        for name, use in offers:
            if use.is_database:
                return name, use
        if offers:
            return offers[0]
        raise InvalidInput(
            "it has neither a database that is known, nor a volume or bind mount with data",
            hint=f"specify what to back up with the label {LABEL_PREFIX}db-type or {LABEL_PREFIX}paths",
            code="containers.label",
        )

    def _warn_of_unknown_labels(self, container: Container, use: ContainerUse) -> None:
        known = _LABELS | use.labels
        ours = {key.removeprefix(LABEL_PREFIX) for key in container.labels if key.startswith(LABEL_PREFIX)}
        for label in sorted(ours - known):
            text = f"container {container.name}: the label {label} is ignored"
            self._run.warn("containers.label", f"{text}; it can have {', '.join(sorted(known))}")

    def _describe_remembered(self, name: str, row: Any, state: str, problem: HastewardError) -> SeenContainer:
        """Describe a container from its remembered `row`, as a cluster that fails with `problem`."""
        table = NamedCluster(name, row["values"], f"container {row['container']}", row["policy"], problem)
        return SeenContainer(name, row["container"], row["what"], state, table)

    def _remember(self, rows: dict[str, Any]) -> None:
        """Store the labelled containers for later runs. A failure is only a warning."""
        try:
            self._memory.write(rows)
        except DependencyError as error:
            self._run.warn(error.code, f"a container that disappears will not be reported: {error.message}")


def find_program(run: Execution) -> tuple[str, list[SeenContainer]]:
    """Return docker or podman, whichever first has labelled or database containers, and those containers.

    The program is "" if neither has any.
    """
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
    """Whether the label `exclude` is clearly true. A misspelt value must not stop the backups."""
    return bool(parse_boolean(container.label("exclude")))


def _with_problem(seen: SeenContainer, state: str, problem: HastewardError) -> SeenContainer:
    """Return a copy in `state`, whose cluster fails with `problem`."""
    table = replace(seen.table, problem=problem) if seen.table else None
    return replace(seen, state=state, table=table)


def _state_row(seen: SeenContainer, table: NamedCluster) -> dict[str, Any]:
    """Return the row for the state file, from which the cluster is rebuilt once its container has gone."""
    return {"container": seen.container, "what": seen.what, "policy": table.policy, "values": table.values}


def _gone_error(name: str, container: str) -> HastewardError:
    return DependencyError(
        f"container {container} has gone, or has lost its label",
        hint=Hint(
            "its backups can still be listed and exported; if that is on purpose: ",
            Suggestion("retire", cluster=name),
        ),
        code="containers.gone",
    )
