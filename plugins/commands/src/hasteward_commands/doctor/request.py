"""Check that everything hasteward needs is in place."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import chain
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.clusters import Search
from hasteward.app.observing.loader import check_own_observers
from hasteward.app.output.document import Result
from hasteward.app.output.report import as_hasteward_error
from hasteward.app.output.results import ClusterData
from hasteward.app.threads import map_in_threads
from hasteward.domain.errors import ExitCode, HastewardError
from hasteward.domain.suggestion import Suggestion
from hasteward.plugins import INSTALL_AN_ENGINE
from hasteward.ports.kubernetes import NO_KUBERNETES, SECRETS
from hasteward.ports.request import Access, ClusterRequest, PasswordSecret, RepositoryRequest
from hasteward_commands.doctor.measuring import Measuring
from hasteward_commands.doctor.readiness import check_engines, check_with_window
from hasteward_commands.opening import Opening
from hasteward_commands.permissions import connect
from hasteward_commands.protection import store_protections
from hasteward_restic.free_space import shortage
from hasteward_restic.space_check import remedy

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.check import Check
    from hasteward.domain.cluster import ClusterRef
    from hasteward.domain.option import Value
    from hasteward_pitr.log_setup import LogJob

#: the first version whose exec over WebSocket can close stdin (v5.channel.k8s.io)
_OLDEST_SERVER = (1, 30)
#: Every command lists the snapshots, and is noticeably slower from this many pieces of saved logs on.
_MANY_PIECES = 2000


@dataclass(frozen=True, slots=True)
class CheckData(Result):
    """A check. `state` is ``ok``, ``problem``, ``warning`` or ``skipped``.

    `cluster` is null if the check is not about a single cluster.
    """

    name: str
    state: str
    text: str
    next: str
    cluster: ClusterData | None = None


@dataclass(frozen=True, slots=True)
class DoctorData(Result):
    """All checks."""

    checks: tuple[CheckData, ...]

    @property
    def status(self) -> ExitCode:
        """The exit status: DEPENDENCY if there is a problem."""
        has_problem = any(check.state == "problem" for check in self.checks)
        return ExitCode.DEPENDENCY if has_problem else ExitCode.OK


@dataclass(frozen=True, slots=True)
class DoctorRequest:
    """Check this machine, the repository, the API server and the engines, and in `namespace` also our rights
    and its clusters.

    `repository` is None if none is configured, or the error if its settings are invalid. `options` are the
    engines' own options, by engine. `clusters` are checked without a search. Of those in Kubernetes, `only`
    names the one to check. `kubernetes` says whether it is needed; by default, if a namespace is given.
    If it is False, Kubernetes is not looked at.
    """

    command: ClassVar[str] = "doctor"
    on_this_machine: ClassVar[bool] = True
    access: Access = field(default_factory=Access)
    repository: RepositoryRequest | HastewardError | None = None
    namespace: str = ""
    options: Mapping[str, Mapping[str, Value]] = field(default_factory=dict)
    clusters: tuple[ClusterRequest, ...] = ()
    only: str = ""
    kubernetes: bool | None = None
    #: why clusters that have a name cannot be checked
    unreachable: tuple[HastewardError, ...] = ()
    #: a warning for each server and mount that no backup covers
    uncovered: tuple[CheckData, ...] = ()
    #: the repositories of the `clusters` that are not backed up to `repository`
    repositories: Mapping[ClusterRef, RepositoryRequest | HastewardError | None] = field(default_factory=dict)
    #: a warning for each server of `notify` that does not answer
    notify: tuple[CheckData, ...] = ()
    #: only the cluster's policy names the `repository`, so this machine need not be able to use it
    repository_is_assumed: bool = False
    log_jobs: tuple[LogJob, ...] = ()

    def perform(self, run: Execution) -> DoctorData:
        """Run all checks. They change nothing."""
        checks = chain(
            _describe_machine(),
            self._check_repository(run),
            self._check_kubernetes(run),
            self._check_hosts(run),
            _check_plugins(run),
        )
        graded = [self._adjust_severity(check) for check in checks]
        return DoctorData((*graded, *self.notify, *self.uncovered))

    def _adjust_severity(self, check: CheckData) -> CheckData:
        """Lower a repository's problem to a warning if the repository was only taken from a BackupPolicy.

        Such a repository may be reachable only inside Kubernetes, so this machine need not be able to use it.
        """
        of_repository = not check.cluster and check.name in {"repository", "password", "space", "protection"}
        if self.repository_is_assumed and of_repository and check.state == "problem":
            return replace(check, state="warning")
        return check

    def _check_repository(self, run: Execution) -> Iterator[CheckData]:
        """Check that restic is installed and the repository opens, then its free space and object locks."""
        from hasteward_restic.program import find_program

        try:
            program = find_program()
        except HastewardError as error:
            yield _problem("restic", error)
            yield CheckData("repository", "skipped", "restic is needed to open it", "")
            return
        yield CheckData("restic", "ok", f"{program.version} at {program.path}", "")
        if self.repository is None:
            yield CheckData("repository", "skipped", "none is configured", "give --backups-path to check it")
            return
        try:
            if isinstance(self.repository, HastewardError):
                raise self.repository
            info = run.perform(Opening(self.repository))
        except HastewardError as error:
            yield _problem("repository", error)
            return
        yield CheckData("repository", "ok", f"{info.id[:10]} at {info.location}", "")
        yield from _check_size(run, self.repository)
        try:
            for protection in store_protections(run, self.repository, "checking the object locks"):
                yield from (_check_data(check, None) for check in protection.checks())
        except (HastewardError, ModuleNotFoundError) as error:
            yield _problem("protection", as_hasteward_error(error))

    def _check_hosts(self, run: Execution) -> Iterator[CheckData]:
        """Check the clusters that need no search in Kubernetes, several at a time."""
        yield from (_problem("cluster", error) for error in self.unreachable)

        def ask(request: ClusterRequest) -> Sequence[Check]:
            repository = _usable(self.repositories.get(request.cluster, self.repository))
            return check_with_window(run, request, repository, self.log_jobs)

        for request, checks in zip(self.clusters, map_in_threads(self.clusters, ask), strict=True):
            yield from (_check_data(check, request.cluster) for check in checks)

    def _check_kubernetes(self, run: Execution) -> Iterator[CheckData]:
        """Check the API server and its version, then the password's Secret, the privileges and the clusters.

        A missing kubeconfig is no problem unless the settings ask for Kubernetes.
        """
        if self.kubernetes is False:
            return
        try:
            connect(run.kubernetes(self.access), self.namespace)
            version = run.world.server_version(self.access)
        except Exception as error:  # noqa: BLE001  whatever a broken kubeconfig or library raises is a finding
            needed = self.kubernetes or self.namespace or self.access != Access()
            if isinstance(error, HastewardError) and error.code in NO_KUBERNETES and not needed:
                yield CheckData("kubernetes", "skipped", "not set up on this machine", "")
                return
            yield _problem("kubernetes", error)
            yield CheckData("rights", "skipped", "the API server cannot be reached", "")
            return
        numbers = re.match(r"v?(\d+)\.(\d+)", version)
        if numbers is None or (int(numbers[1]), int(numbers[2])) < _OLDEST_SERVER:
            wanted = ".".join(map(str, _OLDEST_SERVER))
            yield CheckData(
                "kubernetes", "problem", f"the server is {version}; {wanted} or newer is needed", ""
            )
        else:
            yield CheckData("kubernetes", "ok", f"the server is {version}", "")
        yield from self._check_password_secret(run)
        yield from self._check_namespace(run)

    def _check_password_secret(self, run: Execution) -> Iterator[CheckData]:
        """Check that the user may read the Secret with the repository's password, if a Secret holds it."""
        from hasteward.adapters.passwords import secret_reference

        repository = self.repository
        if not isinstance(repository, RepositoryRequest) or not isinstance(
            repository.password, PasswordSecret
        ):
            return
        try:
            namespace, name, _ = secret_reference(repository.password.reference, repository.password.source)
            allowed = run.kubernetes(repository.access).may("get", SECRETS, namespace, name=name)
        except HastewardError as error:
            yield _problem("password", error)
            return
        if allowed:
            yield CheckData("password", "ok", f"the Secret {namespace}/{name} may be read", "")
        else:
            rule = f'resources ["secrets"] resourceNames ["{name}"] verbs ["get"]'
            text = f"not allowed in namespace {namespace}: get secrets {name}"
            yield CheckData("password", "problem", text, f"grant: {rule}")

    def _check_namespace(self, run: Execution) -> Iterator[CheckData]:
        """Check the user's privileges in the namespace, and the clusters there."""
        if not self.namespace:
            text = "they are given per namespace"
            yield CheckData(
                "rights", "skipped", text, "give --namespace to check them and the clusters there"
            )
            return
        search = Search(self.access, self.namespace, self.options)
        is_given = any(request.cluster.name == self.only for request in self.clusters)
        checks = list(
            check_engines(
                run, search, self.only, _usable(self.repository), is_given=is_given, log_jobs=self.log_jobs
            )
        )
        if not any(check.id == "rights" for _, check in checks):
            yield CheckData("rights", "skipped", "no installed engine takes backups", "")
        yield from (_check_data(check, cluster) for cluster, check in checks)


def _usable(repository: RepositoryRequest | HastewardError | None) -> RepositoryRequest | None:
    """Return the repository, or None if it is missing or its settings are invalid."""
    return None if isinstance(repository, HastewardError) else repository


def _check_size(run: Execution, repository: RepositoryRequest) -> Iterator[CheckData]:
    """Check that the next backups fit, if the free space is known, and that saved logs slow nothing down."""
    try:
        measures = run.perform(Measuring(repository))
    except HastewardError as error:
        yield CheckData("space", "skipped", error.message, error.hint)
        return
    if space := measures.space:
        if reason := shortage(space, measures.growth):
            yield CheckData("space", "problem" if space.is_full else "warning", reason, remedy(repository))
        else:
            yield CheckData("space", "ok", str(space), "")
    if measures.pieces >= _MANY_PIECES:
        text = f"the repository has {measures.pieces} pieces of saved logs, which slow every command down"
        yield CheckData(
            "pieces", "warning", text, "prune it daily, or give the clusters separate repositories"
        )


def _check_data(check: Check, cluster: ClusterRef | None) -> CheckData:
    """Convert a check for the result, and prefix its text with the cluster that it is about."""
    text = f"{cluster}: {check.what}" if cluster else check.what
    about = ClusterData.of(cluster) if cluster else None
    return CheckData(check.id, check.verdict.value, text, check.remedy, about)


def _problem(name: str, error: Exception) -> CheckData:
    if isinstance(error, HastewardError):
        return CheckData(name, "problem", error.message, error.hint)
    return CheckData(name, "problem", f"{type(error).__name__}: {error}", "")


def _describe_machine() -> Iterator[CheckData]:
    import platform

    yield CheckData("system", "ok", f"{platform.system()} {platform.release()}", "")
    yield CheckData("python", "ok", platform.python_version(), "")


def _check_plugins(run: Execution) -> Iterator[CheckData]:
    """Check that an engine is installed, and report plugins that are broken or clash."""
    plugins = run.plugins
    if plugins.engines:
        yield CheckData("engines", "ok", ", ".join(sorted(plugins.engines)), "")
    else:
        yield CheckData("engines", "problem", "none is installed", INSTALL_AN_ENGINE)
    for broken in plugins.broken:
        text = f"{broken.name} cannot be loaded: {broken.reason}"
        yield CheckData("plugin", "problem", text, Suggestion("engines"))
    for clash in plugins.clashes:
        yield CheckData("plugin", "warning", f"{clash.name}: {clash.reason}", Suggestion("plugins"))
    try:
        check_own_observers(run.world, plugins)
    except HastewardError as error:
        yield _problem("plugin", error)
