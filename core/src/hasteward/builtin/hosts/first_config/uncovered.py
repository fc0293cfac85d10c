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

from hasteward.app.report import known
from hasteward.builtin.hosts.containers.labelled import Containers
from hasteward.builtin.hosts.first_config.file import assignments, table_name
from hasteward.builtin.hosts.first_config.survey import survey
from hasteward.cli.clusters import cluster_inputs, cluster_tables, has_containers
from hasteward.cli.shared import NAME
from hasteward.config.tables import Table
from hasteward.domain.container import LABEL_PREFIX, Container
from hasteward.domain.errors import HastewardError
from hasteward.domain.prefix import container_name, stays_here
from hasteward.scheduling.evidence import Uncovered

if TYPE_CHECKING:
    from collections.abc import Mapping

    from hasteward.cli.inputs import Inputs
    from hasteward.domain.option import Value
    from hasteward.ports.discovery import LocalCluster

_TEMPORARY = ("/tmp", "/var/tmp", "/dev/shm")  # noqa: S108  nothing is written there


@dataclass(frozen=True, slots=True)
class _Configured:
    """A cluster outside of Kubernetes. `paths` are its directories; a database has none."""

    name: str
    engine: str
    prefix: tuple[str, ...]
    options: Mapping[str, Value]
    paths: tuple[str, ...]

    def reaches(self, engine: str, server: LocalCluster) -> bool:
        if engine != self.engine or not stays_here(self.prefix):
            return False
        if server.is_reached:
            return server.is_reached(self.options, self.prefix)
        return server.options.items() <= self.options.items()

    def enters(self, container: Container) -> bool:
        by_service = any(word.endswith("compose") for word in self.prefix) and container.service
        return container_name(self.prefix) == (by_service or container.name)


def uncovered(inputs: Inputs) -> list[Uncovered]:
    """Nothing unless the file has clusters of this machine, or containers. A failure is only a warning."""
    file, run = inputs.settings.file, inputs.execution
    found: list[Uncovered] = []
    try:
        clusters = list(_configured(inputs))
        if has_containers(file) or any(stays_here(cluster.prefix) for cluster in clusters):
            found += _servers(inputs, clusters)
        if has_containers(file):
            found += _containers(Containers(file, run), clusters)
    except Exception as error:  # noqa: BLE001  no engine's survey may fail a run that has done its work
        run.warn("uncovered.unread", f"cannot tell what no backup covers: {known(error).message}")
    return found


def _configured(inputs: Inputs) -> Iterator[_Configured]:
    file, run = inputs.settings.file, inputs.execution
    at_top = [Table(file, "clusters")] if NAME.name in file.values else []
    for table in (*at_top, *cluster_tables(file, run).values()):
        # a table that is wrong covers nothing, and its own runs say why
        with contextlib.suppress(HastewardError):
            named = cluster_inputs(table, run)
            if named.via is not None:
                engine, options = run.plugins.engine(named.settings.text("engine")), named.settings.options()
                paths = engine.layout(options).selection
                yield _Configured(table.name, engine.info.name, named.via.prefix, options, paths)


def _servers(inputs: Inputs, clusters: Sequence[_Configured]) -> Iterator[Uncovered]:
    """What is in a temporary folder is a trial. Such a server is not missed, and such a file does not speak
    for the machine, unless the server is beside the file or beside one of its servers.
    """
    file = inputs.settings.file.path
    if file is None:
        return
    others, beside = [], set()
    for engine, server in survey(inputs.execution.plugins):
        if any(cluster.reaches(engine, server) for cluster in clusters):
            beside.add(_folder(server.socket))
        else:
            others.append((engine, server))
    home = _folder(str(file))
    for engine, server in others:
        folder = _folder(server.socket or "/")
        if folder in beside or folder.is_relative_to(home) or not any(map(_is_temporary, (folder, home))):
            yield _server(engine, server, table_name(server.name, [cluster.name for cluster in clusters]))


def _server(engine: str, server: LocalCluster, name: str) -> Uncovered:
    """The text has its table, and the command tries the login."""
    table = {"engine": engine, "via": shlex.join(server.prefix), **server.options}
    if server.namespace:
        table["namespace"] = server.namespace
    text = f"no backup covers {server.about}; add [clusters.{name}] with {', '.join(assignments(table))}"
    flags = []
    for key, value in table.items():
        flags.append(f"--{key.replace('_', '-')}")
        if value is not True:
            flags.append(str(value))
    return Uncovered(server.name, text, shlex.join(("hasteward", "doctor", "-c", name, *flags)))


def _folder(path: str) -> PurePosixPath:
    return PurePosixPath(os.path.realpath(path)).parent


def _is_temporary(folder: PurePosixPath) -> bool:
    """Not /tmp itself, where many servers have their socket."""
    roots = map(os.path.realpath, (*_TEMPORARY, tempfile.gettempdir()))
    return any(PurePosixPath(root) in folder.parents for root in roots)


def _containers(containers: Containers, clusters: Sequence[_Configured]) -> Iterator[Uncovered]:
    """A mount may be saved from the host, or through any container that has it."""
    running = containers.running()
    saved = [path for cluster in clusters if stays_here(cluster.prefix) for path in cluster.paths]
    saved += [os.path.realpath(path) for path in saved]
    saved += [container.mounts[path] for container, _ in running for path in _saved(container, clusters)]
    for container, database in running:
        name, settled = (
            container.cluster_name,
            {*_saved(container, clusters), *container.items("exclude-paths")},
        )
        left = [
            path
            for path, source in container.mounts.items()
            if not (path in settled or _within(source, saved))
        ]
        sizes = shlex.join((*containers.program, "exec", "--user", "0", container.name, "du", "-sh", *left))
        own = [cluster for cluster in clusters if cluster.enters(container) or cluster.name == name]
        # a dump stands for all mounts of its container
        if own and all(cluster.paths for cluster in own):
            remedy = f"add it to the paths of the cluster {own[0].name}"
            if container.label("policy") and own[0].enters(container):
                remedy = f"set the label {LABEL_PREFIX}paths={_label([*own[0].paths, *left])}"
            for path in left:
                text = f"no backup covers {path} in container {container.name}; {remedy}"
                yield Uncovered(f"{name}:{path}", f"{text}, or name it in the label exclude-paths", sizes)
        elif not (own or container.label("policy")) and (left or (database and not container.mounts)):
            what = f"the {database} server" if database else ", ".join(left)
            labels = f"{LABEL_PREFIX}policy=default" + ("" if database else f" and paths={_label(left)}")
            text = (
                f"no backup covers {what} in container {container.name}; label it {labels}, or exclude=true"
            )
            yield Uncovered(name, text, "hasteward get containers" if database else sizes)


def _saved(container: Container, clusters: Sequence[_Configured]) -> set[str]:
    """The mounts whose files are saved through the container: all, or the part that somebody has chosen."""
    paths = [path for cluster in clusters if cluster.enters(container) for path in cluster.paths]
    above = ([mount for mount in container.mounts if _within(path, [mount])] for path in paths)
    in_part = {max(mounts, key=len) for mounts in above if mounts}
    return in_part | {mount for mount in container.mounts if _within(mount, paths)}


def _within(path: str, folders: Iterable[str]) -> bool:
    return any(map(PurePosixPath(path).is_relative_to, filter(None, folders)))


def _label(paths: Sequence[str]) -> str:
    """The value of the label paths, in which none may be inside another."""
    return ",".join(path for path in paths if not any(path.startswith(f"{other}/") for other in paths))
