"""Find the servers and the containers' data of this machine that are in no cluster, without logging in."""

from __future__ import annotations

import contextlib
import os
import shlex
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import PurePosixPath
from typing import TYPE_CHECKING

from hasteward.app.output.report import as_hasteward_error
from hasteward.cli.cluster_tables import cluster_inputs, cluster_tables, has_containers
from hasteward.cli.shared import NAME
from hasteward.config.tables import Table
from hasteward.domain.errors import HastewardError
from hasteward.domain.hosts.container import LABEL_PREFIX, Container
from hasteward.domain.hosts.prefix import container_name, stays_here
from hasteward.domain.suggestion import Flag, Flags, ShellCommand, Suggestion
from hasteward_hosts.containers.discovery import Containers
from hasteward_hosts.first_config.file import assignments, table_name
from hasteward_hosts.first_config.survey import survey
from hasteward_monitoring.scheduling.evidence import Uncovered

if TYPE_CHECKING:
    from collections.abc import Mapping

    from hasteward.cli.inputs import Inputs
    from hasteward.domain.option import Value
    from hasteward.ports.discovery import LocalCluster

_TEMPORARY = ("/tmp", "/var/tmp", "/dev/shm")  # noqa: S108  nothing is written there


@dataclass(frozen=True, slots=True)
class _HostCluster:
    """A cluster outside of Kubernetes. `paths` are its directories; a database has none."""

    name: str
    engine: str
    prefix: tuple[str, ...]
    options: Mapping[str, Value]
    paths: tuple[str, ...]

    def reaches(self, engine: str, server: LocalCluster) -> bool:
        """Whether this cluster's settings lead to `server`, which `engine` has found on this machine."""
        if engine != self.engine or not stays_here(self.prefix):
            return False
        # the engine may supply its own test; otherwise the cluster must have all of the server's options
        if server.is_reached:
            return server.is_reached(self.options, self.prefix)
        return server.options.items() <= self.options.items()

    def enters(self, container: Container) -> bool:
        """Whether this cluster's command prefix runs in the container. Compose names it by its service."""
        uses_compose = any(word.endswith("compose") for word in self.prefix)
        name = container.service if uses_compose and container.service else container.name
        return container_name(self.prefix) == name


def uncovered(inputs: Inputs) -> list[Uncovered]:
    """Return the servers and container data on this machine that no configured cluster covers.

    Nothing is searched unless the file has clusters of this machine, or containers. A failure is only a
    warning.
    """
    file = inputs.settings.file
    run = inputs.execution
    findings: list[Uncovered] = []
    try:
        clusters = list(_host_clusters(inputs))
        if has_containers(file) or any(stays_here(cluster.prefix) for cluster in clusters):
            findings += _uncovered_servers(inputs, clusters)
        if has_containers(file):
            findings += _uncovered_containers(Containers(file, run), clusters)
    except Exception as error:  # noqa: BLE001  no engine's survey may fail a run that has done its work
        run.warn(
            "uncovered.unread", f"cannot tell what no backup covers: {as_hasteward_error(error).message}"
        )
    return findings


def _host_clusters(inputs: Inputs) -> Iterator[_HostCluster]:
    """Yield the valid clusters of the configuration file that are outside Kubernetes."""
    file = inputs.settings.file
    run = inputs.execution
    # the top of the file may describe a cluster too
    at_top = [Table(file, "clusters")] if NAME.name in file.values else []
    for table in (*at_top, *cluster_tables(file, run).values()):
        # a table that is wrong covers nothing, and its own runs say why
        with contextlib.suppress(HastewardError):
            named = cluster_inputs(table, run)
            if named.via is not None:
                engine = run.plugins.engine(named.settings.text("engine"))
                options = named.settings.options()
                paths = engine.layout(options).selection
                yield _HostCluster(table.name, engine.info.name, named.via.prefix, options, paths)


def _uncovered_servers(inputs: Inputs, clusters: Sequence[_HostCluster]) -> Iterator[Uncovered]:
    """Yield the database servers on this machine that none of the `clusters` reaches.

    Experiments should cause no warnings. So if the server's socket or the configuration file is in a
    temporary folder, the server is reported only if the two seem to belong together: the socket is below the
    file's folder, or beside the socket of a covered server.
    """
    file = inputs.settings.file.path
    if file is None:
        return
    unreached = []
    covered_folders = set()
    for engine, server in survey(inputs.execution.plugins):
        if any(cluster.reaches(engine, server) for cluster in clusters):
            covered_folders.add(_real_parent(server.socket))
        else:
            unreached.append((engine, server))
    config_folder = _real_parent(str(file))
    for engine, server in unreached:
        folder = _real_parent(server.socket or "/")
        is_nearby = folder in covered_folders or folder.is_relative_to(config_folder)
        if is_nearby or not (_is_temporary(folder) or _is_temporary(config_folder)):
            yield _describe_server(
                engine, server, table_name(server.name, [cluster.name for cluster in clusters])
            )


def _describe_server(engine: str, server: LocalCluster, name: str) -> Uncovered:
    """Describe an uncovered server, with the table to add and a `doctor` command that tries the login."""
    table = {"engine": engine, "via": shlex.join(server.prefix), **server.options}
    if server.namespace:
        table["namespace"] = server.namespace
    keys = ", ".join(assignments(table))
    text = f"{server.about} is not in the configuration file; add [clusters.{name}] with {keys}"
    flags = [
        Flag(f"--{key.replace('_', '-')}", None if value is True else str(value))
        for key, value in table.items()
    ]
    return Uncovered(server.name, text, Suggestion("doctor", Flags(cluster=name), *flags))


def _real_parent(path: str) -> PurePosixPath:
    return PurePosixPath(os.path.realpath(path)).parent


def _is_temporary(folder: PurePosixPath) -> bool:
    """Whether the folder is below a temporary directory. /tmp itself is not: many real sockets are there."""
    roots = map(os.path.realpath, (*_TEMPORARY, tempfile.gettempdir()))
    return any(PurePosixPath(root) in folder.parents for root in roots)


def _uncovered_containers(containers: Containers, clusters: Sequence[_HostCluster]) -> Iterator[Uncovered]:
    """Yield the mounts and databases of running containers that no backup covers.

    A mount counts as covered if it is saved from the host, or through any container that has it.
    """
    running = containers.running()
    saved_on_host = _saved_host_paths([container for container, _ in running], clusters)
    for container, database in running:
        name = container.cluster_name
        handled = {*_saved_mounts(container, clusters), *container.items("exclude-paths")}
        unsaved = [
            path
            for path, source in container.mounts.items()
            if not (path in handled or _is_within(source, saved_on_host))
        ]
        # a command to suggest, which shows how much data is not saved
        sizes = ShellCommand(
            *containers.program, "exec", "--user", "0", container.name, "du", "-sh", *unsaved
        )
        own_clusters = [cluster for cluster in clusters if cluster.enters(container) or cluster.name == name]
        has_unsaved_data = unsaved or (database and not container.mounts)
        if own_clusters:
            # a cluster without paths is a database, whose dump covers all mounts of its container
            if all(cluster.paths for cluster in own_clusters):
                yield from _forgotten_mounts(container, own_clusters[0], unsaved, sizes)
                yield from _mounted_files(container, own_clusters, saved_on_host)
        elif has_unsaved_data and not container.label("policy"):
            what = f"the {database} server" if database else ", ".join(unsaved)
            labels = f"{LABEL_PREFIX}policy=default"
            if not database:
                labels += f" and paths={_paths_label(unsaved)}"
            text = (
                f"no backup covers {what} in container {container.name}; label it {labels}, or exclude=true"
            )
            yield Uncovered(name, text, Suggestion("get containers") if database else sizes)


def _saved_host_paths(running: Sequence[Container], clusters: Sequence[_HostCluster]) -> list[str]:
    """Return the host's directories that are backed up, directly or as the mount of a container."""
    paths: list[str] = []
    for cluster in clusters:
        if stays_here(cluster.prefix):
            paths += cluster.paths
    paths += [os.path.realpath(path) for path in paths]
    for container in running:
        paths += [container.mounts[mount] for mount in _saved_mounts(container, clusters)]
    return paths


def _forgotten_mounts(
    container: Container, cluster: _HostCluster, mounts: Sequence[str], next_command: str
) -> Iterator[Uncovered]:
    """Describe the `mounts` that the container's file backup leaves out, and how to add them."""
    remedy = f"add it to the paths of the cluster {cluster.name}"
    if container.label("policy") and cluster.enters(container):
        remedy = f"set the label {LABEL_PREFIX}paths={_paths_label([*cluster.paths, *mounts])}"
    for path in mounts:
        text = f"no backup covers {path} in container {container.name}; {remedy}"
        yield Uncovered(
            f"{container.cluster_name}:{path}", f"{text}, or name it in the label exclude-paths", next_command
        )


def _mounted_files(
    container: Container, clusters: Sequence[_HostCluster], saved_on_host: Sequence[str]
) -> Iterator[Uncovered]:
    """Describe the single files with data that are mounted outside the directories of `clusters`."""
    handled = [*container.items("exclude-paths"), *(path for cluster in clusters for path in cluster.paths)]
    for path, source in container.data_files.items():
        if not (_is_within(path, handled) or _is_within(source, saved_on_host)):
            text = (
                f"no backup covers the file {path} in container {container.name}; mount a directory that has"
                f" it, back up {source} on the host, or name it in the label exclude-paths"
            )
            yield Uncovered(f"{container.cluster_name}:{path}", text, ShellCommand("ls", "-l", source))


def _saved_mounts(container: Container, clusters: Sequence[_HostCluster]) -> set[str]:
    """Return the mounts that are backed up through the container, whole or in a chosen part."""
    paths: list[str] = []
    for cluster in clusters:
        if cluster.enters(container):
            paths += cluster.paths
    saved = {mount for mount in container.mounts if _is_within(mount, paths)}
    for path in paths:
        enclosing = [mount for mount in container.mounts if _is_within(path, [mount])]
        if enclosing:
            saved.add(max(enclosing, key=len))  # the innermost mount holds the path
    return saved


def _is_within(path: str, folders: Iterable[str]) -> bool:
    return any(PurePosixPath(path).is_relative_to(folder) for folder in folders if folder)


def _paths_label(paths: Sequence[str]) -> str:
    """Join paths for the label `paths`, without those inside another, which the label does not allow."""
    return ",".join(path for path in paths if not any(path.startswith(f"{other}/") for other in paths))
