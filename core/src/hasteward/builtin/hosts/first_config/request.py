"""Survey this machine, then write the password, the repository and the configuration file.

The file comes last and the password is never replaced, so the same command finishes a run that was killed.
"""

from __future__ import annotations

import os
import platform
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, ClassVar

from hasteward.app import output_file
from hasteward.app.document import Result
from hasteward.builtin.doctor.readiness import check_cluster
from hasteward.builtin.hosts.containers.labelled import find_program
from hasteward.builtin.hosts.first_config.file import table_name, text_of
from hasteward.builtin.hosts.first_config.survey import survey
from hasteward.config import password
from hasteward.domain.check import Verdict
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import ExitCode, InvalidInput, RepositoryMissing
from hasteward.domain.option import Value
from hasteward.domain.prefix import host_name
from hasteward.domain.saved import without_passwords
from hasteward.ports.host import HostRef
from hasteward.ports.request import ClusterRequest, RepositoryRequest

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.repository import Repository


@dataclass(frozen=True, slots=True)
class ConfiguredCluster(Result):
    """A cluster of the new file. `problem` is why it cannot be backed up yet, "" if it can."""

    name: str
    about: str
    problem: str
    hint: str


@dataclass(frozen=True, slots=True)
class FirstConfigData(Result):
    """The new file and its `text`. `created` is False if the repository was there before. `password_file` is
    "" if the password is not in a file.
    """

    file: str
    text: str
    repository: str
    created: bool
    password_file: str
    clusters: tuple[ConfiguredCluster, ...]
    mail: bool
    dry_run: bool
    #: the clusters that are labelled containers, and the databases in containers without a label
    containers: tuple[str, ...] = ()
    unlabelled: tuple[str, ...] = ()

    @property
    def status(self) -> ExitCode:
        """Partial if a cluster has a problem."""
        return ExitCode.PARTIAL if any(one.problem for one in self.clusters) else ExitCode.OK


@dataclass(frozen=True, slots=True)
class FirstConfigRequest:
    """Write `file`. `values` are its settings for the repository. `new_password`, unless it is "", is written
    to the password file that they name. `mail` is the URL for messages, or "".
    """

    command: ClassVar[str] = "config init"
    file: Path
    repository: RepositoryRequest
    values: Mapping[str, Value]
    new_password: str = field(repr=False)
    directories: tuple[str, ...] = ()
    mail: str = ""

    def perform(self, run: Execution) -> FirstConfigData:
        """A cluster with a problem is written too: its backup fails every night, and is not forgotten."""
        if not run.dry_run and os.path.lexists(self.file):
            raise InvalidInput(
                f"{self.file} exists, and is not replaced",
                hint="add --dry-run to see what it would contain now",
                code="config.exists",
            )
        found, (program, containers) = self._survey(run), find_program(run)
        if not (found or containers):
            raise InvalidInput(
                "no installed engine finds anything to back up on this machine",
                hint="start the database server, or give --directory",
                code="config.nothing_found",
            )
        text = text_of(self.values, self.mail, found, program)
        repository = run.repository(self.repository)
        missing = _is_missing(repository)
        clusters = tuple(_checked(run, *one) for one in found)
        password_file = str(self.values.get(password.FILE) or "")
        if not run.dry_run:
            self._make_folder()
            if self.new_password:
                _write(run, Path(password_file), f"{self.new_password}\n")
            if missing:
                run.repository(self.repository).init()
            _write(run, self.file, text)
        shown = without_passwords(self.repository.location)
        return FirstConfigData(
            str(self.file),
            text_of({**self.values, "backups_path": shown}, self.mail, found, program),
            shown,
            missing,
            password_file,
            clusters,
            bool(self.mail),
            run.dry_run,
            tuple(one.name for one in containers if one.table),
            tuple(one.name for one in containers if one.state == "unlabelled"),
        )

    def _survey(self, run: Execution) -> list[tuple[ClusterRequest, str]]:
        """What the engines find, each with its description."""
        namespace = host_name((), platform.node()) or "localhost"
        found: dict[str, tuple[ClusterRequest, str]] = {}
        for engine, local in survey(run.plugins, self.directories):
            name = table_name(local.name, found)
            cluster = ClusterRef(engine, namespace, name)
            found[name] = (
                ClusterRequest(cluster, via=HostRef(local.prefix), options=local.options),
                local.about,
            )
        return list(found.values())

    def _make_folder(self) -> None:
        try:
            self.file.parent.mkdir(parents=True, exist_ok=True)
        except OSError as error:
            raise InvalidInput(
                f"{self.file.parent} cannot be made: {error.strerror}", code="output.directory"
            ) from error
        output_file.check(str(self.file), force=False)


def _is_missing(repository: Repository) -> bool:
    """Raises, before anything is written, if it cannot be reached or has another password."""
    try:
        repository.open()
    except RepositoryMissing:
        return True
    return False


def _checked(run: Execution, request: ClusterRequest, about: str) -> ConfiguredCluster:
    defaults = {one.name: one.default for one in run.engine(request).options}
    checks = check_cluster(run, replace(request, options={**defaults, **request.options}))
    problems = ((one.what, one.remedy) for one in checks if one.verdict is Verdict.PROBLEM)
    return ConfiguredCluster(request.cluster.name, about, *next(problems, ("", "")))


def _write(run: Execution, path: Path, text: str) -> None:
    """Complete or not at all, for our eyes alone, and over no other file."""
    with output_file.opened(str(path), run.run.id, force=False) as file:
        file.write(memoryview(text.encode()))
