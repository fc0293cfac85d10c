"""Survey this machine, then write the password, the repository and the configuration file.

The file comes last and the password is never replaced, so the same command finishes a run that was killed.
"""

from __future__ import annotations

import getpass
import os
import platform
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, ClassVar

from hasteward.app import output_file
from hasteward.app.output.document import Result
from hasteward.app.output.results import PlanData
from hasteward.config import password
from hasteward.domain.check import CheckStatus
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import (
    ExitCode,
    HastewardError,
    InvalidInput,
    Refused,
    RepositoryMissing,
    WrongPassword,
)
from hasteward.domain.hosts.prefix import host_name
from hasteward.domain.option import Value
from hasteward.domain.suggestion import Hint
from hasteward.domain.text import without_passwords
from hasteward.ports.host import HostRef
from hasteward.ports.request import ClusterRequest, PasswordText, RepositoryRequest
from hasteward_commands.doctor.readiness import check_cluster
from hasteward_commands.protection_port import AppendOnlyStore
from hasteward_hosts.containers.discovery import find_program
from hasteward_hosts.first_config import notifications
from hasteward_hosts.first_config.file import table_name, text_of
from hasteward_hosts.first_config.hosts import (
    BackedUpHost,
    HostData,
    hosts_in,
    named_host,
    takeover_hints,
)
from hasteward_hosts.first_config.log_job import (
    LogOffer,
    agrees,
    offer_for,
    offer_for_container,
    with_options,
)
from hasteward_hosts.first_config.next_steps import RecoveryData, next_steps
from hasteward_hosts.first_config.recovery import Recovery
from hasteward_hosts.first_config.survey import survey
from hasteward_hosts.jobs.state.takeover import record_takeover

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.cli.render.console import Console
    from hasteward.domain.plan import Plan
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
    "" if the password is not in a file. `hosts` have backups in the repository; `recovery` is null unless
    the file is that of one of them. If an existing file was only edited, `text` is empty.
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
    hosts: tuple[HostData, ...] = ()
    recovery: RecoveryData | None = None
    plan: PlanData | None = None
    #: the credentials may not remove files, so the file has no job that prunes
    append_only: bool = False
    #: the clusters whose kind of data has logs, and whether a job saves those
    logs: tuple[LogOffer, ...] = ()
    #: with --save-logs, the job that saves them
    log_job: str = ""
    #: the directories with the servers' configuration that the file does not back up
    unsaved_directories: tuple[str, ...] = ()

    @property
    def status(self) -> ExitCode:
        """Partial if a cluster has a problem."""
        clusters = self.recovery.clusters if self.recovery else self.clusters
        return ExitCode.PARTIAL if any(cluster.problem for cluster in clusters) else ExitCode.OK


@dataclass(frozen=True, slots=True)
class FirstConfigRequest:
    """Write `file`. `values` are its settings for the repository. `new_password`, unless it is "", is written
    to the password file that they name. `mail` is the URL for messages, or "".

    With `from_host` or `original_is_gone`, the file is that of a host with backups in the repository.
    `generated` means that nobody gave the password. What is missing is asked on the `console`, if there is
    one. An address that is typed there gets its mail through `mail_server`.
    """

    command: ClassVar[str] = "config init"
    file: Path
    repository: RepositoryRequest
    values: Mapping[str, Value]
    new_password: str = field(repr=False)
    directories: tuple[str, ...] = ()
    mail: str = ""
    from_host: str = ""
    original_is_gone: bool = False
    generated: bool = False
    console: Console | None = None
    mail_server: str = "localhost:25"

    def perform(self, run: Execution) -> FirstConfigData:
        """Write a new configuration, or adopt that of a host which has backups in the repository.

        Nothing is written unless the repository opens, or does not exist yet.
        """
        recovers = bool(self.from_host or self.original_is_gone)
        if not (run.dry_run or recovers) and os.path.lexists(self.file):
            hint = "add --dry-run to see what it would contain now, or --from-host for that of a lost host"
            if self.mail:
                hint += "\nto change only whom it notifies, give nothing but --mail-to"
            raise InvalidInput(f"{self.file} exists, and is not replaced", hint=hint, code="config.exists")
        repository = run.repository(self.repository)
        try:
            repository.open()
        except RepositoryMissing as error:
            if not recovers:
                return self._write_new_config(run, (), missing=True)
            error.hint = "check --backups-path, and whether its disk is mounted"
            raise
        except WrongPassword:
            if not self.generated:
                raise
            return self._with_typed_password(run).perform(run)
        engines = run.plugins.engines.items()
        hosts = hosts_in(repository.snapshots(), [name for name, engine in engines if not engine.info.via])
        if recovers:
            return self._adopt_host_config(run, repository, named_host(hosts, self.from_host))
        hosts = self._without_peers(run, hosts)
        if hosts and self.console:
            self.console.note(["The repository has backups of", *(f"  {host.data}" for host in hosts)])
            if name := self.console.ask(
                "Which host do you want to recover here? Type its name, or Enter for none: "
            ):
                return self._adopt_host_config(run, repository, named_host(hosts, name))
            # still warn of a host with this machine's name, because new backups would continue its series
            hosts = [host for host in hosts if host_name((), host.name) == host_name((), platform.node())]
        return self._write_new_config(run, [host.data for host in hosts], missing=False)

    def _without_peers(self, run: Execution, hosts: Sequence[BackedUpHost]) -> list[BackedUpHost]:
        """Leave out the hosts that have only backed up clusters of which this machine is a member too.

        Such a host is a peer, and is not offered for a takeover. Engines report a namespace only for a
        cluster with members on several machines.
        """
        shared = {local.namespace for _, local in survey(run.plugins) if local.namespace}
        others = []
        for host in hosts:
            namespaces = {backups[0].snapshot.tags.namespace for backups in host.clusters}
            if namespaces - shared:
                others.append(host)
        return others

    def _with_typed_password(self, run: Execution) -> FirstConfigRequest:
        """Ask for the password of an existing repository, and return the request with it.

        Raises WrongPassword if there is no terminal, or nothing is typed.
        """
        # the error must not point to the generated password, which the user never gave
        run.password_source = ""
        with suppress(EOFError):
            typed = getpass.getpass("Password of the repository: ").strip() if self.console else ""
            if typed:
                opening = replace(self.repository, password=PasswordText(typed, "the terminal"))
                return replace(self, repository=opening, new_password=typed, generated=False)
        raise WrongPassword(
            f"the repository {without_passwords(self.repository.location)} exists, and no password is given",
            hint="give --restic-password-file, or set RESTIC_PASSWORD",
        )

    def _adopt_host_config(
        self, run: Execution, repository: Repository, host: BackedUpHost
    ) -> FirstConfigData:
        """Write the configuration of `host`, taken from its backups, once the user has approved it.

        An existing file with other content is kept as ``FILE.before-...``.
        """
        gone = self.original_is_gone
        if self.console and not gone:
            choices = '"yes" takes its place, Enter prepares a copy'
            question = f"Is {host.name} this machine, or gone for good? {choices}: "
            gone = self.console.ask(self.console.clean(question)).lower() in {"y", "yes"}
        present = self.file.read_bytes() if os.access(self.file, os.R_OK) and self.file.is_file() else None
        # The backups rarely have `notify`, so a repeated run must not lose what was set since.
        notify = [self.mail] if self.mail else notifications.urls_in(present or b"")
        recovery = Recovery(
            run, repository, host, self.values, source=self.repository, notify=notify, gone=gone
        )
        outcome = RecoveryData(host.name, gone)
        is_same = present in {None, recovery.text().encode()}
        aside = None if is_same else Path(f"{self.file}.before-{run.run.job}")
        url = self.mail
        if self._approve(run, recovery.plan(self.file, aside)):
            if self.console and recovery.is_silent:
                url = notifications.ask_for_url(self.console, self.mail_server)
            if url:
                recovery.document["notify"] = [url]
            self._prepare(force=present is not None)
            if aside:
                _write(aside, present or b"")
            _write(self.file, recovery.text().encode(), force=present is not None)
            record_takeover(self.file, run.clock.now())
            outcome = next_steps(recovery, self.file, partial(_first_problem, run))
        return FirstConfigData(
            str(self.file),
            recovery.text(shown=True),
            without_passwords(self.repository.location),
            created=False,
            password_file=self._password_file,
            clusters=(),
            mail=bool(url),
            dry_run=run.dry_run,
            hosts=(host.data,),
            recovery=outcome,
            plan=run.recorder.plan,
        )

    def _approve(self, run: Execution, plan: Plan) -> bool:
        """Ask for approval of the plan, and return whether to carry it out.

        If the user declines on a terminal, the usual hint to add ``--yes`` is replaced. ``--yes`` would also
        skip the questions which host is meant and whether it is gone, and so lead to another plan.
        """
        try:
            return run.approve(plan)
        except Refused as error:
            if not self.console or error.code != "gate.yes":
                raise
            raise Refused(
                f"{plan.replaced[0]} was not taken; nothing was changed",
                hint='run this again, and answer "yes"',
                code="config.declined",
            ) from None

    def _write_new_config(
        self, run: Execution, hosts: Sequence[HostData], *, missing: bool
    ) -> FirstConfigData:
        """Write a configuration for what runs on this machine, and create the repository if it is `missing`.

        A cluster with a problem is written too, so that its backup fails every night and is not forgotten.
        `hosts` have backups in the repository already; they only appear in hints on how to take their place.
        """
        offered = self._config_directories(run)
        unsaved = () if offered and self._wants(run, offered) else offered
        discovered = self._survey(run, self.directories if unsaved else (*self.directories, *offered))
        program, containers = find_program(run)
        if not (discovered or containers):
            raise InvalidInput(
                "no installed engine finds anything to back up on this machine",
                hint=Hint.of_lines(
                    ["start the database server, or give --directory", *takeover_hints(hosts)]
                ),
                code="config.nothing_found",
            )
        append_only = self._is_append_only(run)
        offers = [offer_for(run, request, console=self.console) for request, _about in discovered]
        tables = [container.table for container in containers if container.table]
        offers += [offer_for_container(run, table, self.console) for table in tables]
        logs = tuple(filter(None, offers))
        discovered = [(with_options(request, logs), about) for request, about in discovered]
        spare = self._spare_clusters(run, unsaved, {request.cluster for request, _about in discovered})
        text_with = partial(
            text_of,
            mail=self.mail,
            clusters=discovered,
            containers=program,
            append_only=append_only,
            logs=logs,
            spare=spare,
        )
        text = text_with(self.values)
        clusters = tuple(
            ConfiguredCluster(request.cluster.name, about, *_first_problem(run, request))
            for request, about in discovered
        )
        if not run.dry_run:
            self._prepare(force=False)
            if missing:
                run.repository(self.repository).init()
            _write(self.file, text.encode())
        shown = without_passwords(self.repository.location)
        return FirstConfigData(
            file=str(self.file),
            text=text_with({**self.values, "backups_path": shown}),
            repository=shown,
            created=missing,
            password_file=self._password_file,
            clusters=clusters,
            mail=bool(self.mail),
            dry_run=run.dry_run,
            containers=tuple(container.name for container in containers if container.table),
            unlabelled=tuple(container.name for container in containers if container.state == "unlabelled"),
            hosts=tuple(hosts),
            append_only=append_only,
            logs=logs,
            unsaved_directories=unsaved,
        )

    def _is_append_only(self, run: Execution) -> bool:
        """Whether the credentials may not remove files, so that a prune job would fail every night.

        In doubt the answer is False: the job is then written, and its failure gets reported.
        """
        if run.dry_run:
            return False  # asking can leave a delete marker in a bucket
        try:
            stores = run.plugins.collect("store_protection", run=run, request=self.repository)
            return any(store.is_append_only() for store in stores if isinstance(store, AppendOnlyStore))
        except HastewardError as error:
            run.recorder.detail(f"it is not known whether these credentials may prune: {error.message}")
            return False

    def _config_directories(self, run: Execution) -> tuple[str, ...]:
        """Return the directories with the servers' configuration that overlap with no --directory."""
        found = (path for _, local in survey(run.plugins) for path in local.config_directories)
        given = [Path(directory) for directory in self.directories]
        return tuple(
            path
            for path in dict.fromkeys(found)
            if not any(Path(path).is_relative_to(other) or other.is_relative_to(path) for other in given)
        )

    def _wants(self, run: Execution, directories: Sequence[str]) -> bool:
        """Ask whether to back up the servers' configuration too."""
        question = f"No database backup has the servers' configuration. Back up {', '.join(directories)} too?"
        return self.console is not None and not run.dry_run and agrees(self.console, question)

    def _spare_clusters(
        self, run: Execution, directories: Sequence[str], taken: Collection[ClusterRef]
    ) -> list[tuple[ClusterRequest, str]]:
        """Return the clusters that these further `directories` would add to the `taken` ones."""
        found = self._survey(run, (*self.directories, *directories)) if directories else []
        return [(request, about) for request, about in found if request.cluster not in taken]

    def _survey(self, run: Execution, directories: tuple[str, ...]) -> list[tuple[ClusterRequest, str]]:
        """Return a uniquely named request and a description for each server or directory found here."""
        namespace = host_name((), platform.node()) or "localhost"
        clusters: dict[str, tuple[ClusterRequest, str]] = {}
        for engine, local in survey(run.plugins, directories):
            name = table_name(local.name, clusters)
            cluster = ClusterRef(engine, local.namespace or namespace, name)
            clusters[name] = (
                ClusterRequest(cluster, via=HostRef(local.prefix), options=local.options),
                local.about,
            )
        return list(clusters.values())

    @property
    def _password_file(self) -> str:
        return str(self.values.get(password.FILE) or "")

    def _prepare(self, *, force: bool) -> None:
        """Create the configuration's folder, check that the file can be written, and write a new password."""
        try:
            self.file.parent.mkdir(parents=True, exist_ok=True)
        except OSError as error:
            raise InvalidInput(
                f"{self.file.parent} cannot be made: {error.strerror}", code="output.directory"
            ) from error
        output_file.check(str(self.file), force=force)
        if self.new_password:
            _write(Path(self._password_file), f"{self.new_password}\n".encode())


@dataclass(frozen=True, slots=True)
class SetMailRequest:
    """Put the URL `mail` into `notify` of the existing `file`, which has this `text`."""

    command: ClassVar[str] = "config init"
    file: Path
    text: str = field(repr=False)
    mail: str

    def perform(self, run: Execution) -> FirstConfigData:
        """Change that one setting. The result has no `text`, because the file may hold secrets."""
        text = notifications.with_mail(self.text, self.mail)
        if not run.dry_run:
            notifications.rewrite(self.file, text)
        for address in notifications.replaced_addresses(self.text, self.mail):
            run.warn("config.mail_replaced", f"this replaces {address}; for both, edit `notify`")
        return FirstConfigData(
            str(self.file),
            "",
            "",
            created=False,
            password_file="",
            clusters=(),
            mail=True,
            dry_run=run.dry_run,
        )


def _first_problem(run: Execution, request: ClusterRequest) -> tuple[str, str]:
    """Return the first problem that the engine's checks find, and its remedy; two empty strings if none."""
    defaults = {option.name: option.default for option in run.engine(request).options}
    for check in check_cluster(run, replace(request, options={**defaults, **request.options})):
        if check.verdict is CheckStatus.PROBLEM:
            return check.what, check.remedy
    return "", ""


def _write(path: Path, content: bytes, *, force: bool = False) -> None:
    """Write a file atomically, readable only by its owner. Only `force` replaces an existing file."""
    with output_file.opened(str(path), force=force) as file:
        file.write(memoryview(content))
