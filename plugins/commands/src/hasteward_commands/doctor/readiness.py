"""Check for `doctor` whether the user's privileges are sufficient, and whether each cluster is ready."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain
from typing import TYPE_CHECKING

from hasteward.app.clusters import Search, discovering_engines
from hasteward.app.output.report import as_hasteward_error
from hasteward.app.threads import map_in_threads
from hasteward.domain.capability import Capability, EngineInfo, Supported
from hasteward.domain.check import Check, CheckStatus
from hasteward.domain.errors import HastewardError
from hasteward.domain.suggestion import Suggestion
from hasteward_commands.doctor.saved_logs import check_saved_logs
from hasteward_commands.permissions import GRANT, required_permissions
from hasteward_kubernetes.permissions import missing_permissions
from hasteward_pitr.queries import check_window

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.cluster import ClusterRef
    from hasteward.plugins import Engine
    from hasteward.ports.discovery import FoundCluster
    from hasteward.ports.kubernetes import Kubernetes
    from hasteward.ports.request import ClusterRequest, RepositoryRequest
    from hasteward_pitr.log_setup import LogJob


def check_engines(
    run: Execution,
    search: Search,
    only: str = "",
    repository: RepositoryRequest | None = None,
    *,
    is_given: bool = False,
    log_jobs: Sequence[LogJob] = (),
) -> Iterator[tuple[ClusterRef | None, Check]]:
    """Check the privileges for each engine, then let it check its clusters, or the cluster named `only`.

    Yields each check with its cluster, which is None if the check is not about a single cluster. `is_given`
    means that the caller checks `only` itself, so that no engine has to list it.
    """
    engines = [engine for _, engine in sorted(run.plugins.engines.items())]
    searched_engines = discovering_engines(run)
    clusters, unread = search.all(run, searched_engines)
    if only:
        clusters = [(engine, cluster) for engine, cluster in clusters if cluster.cluster.name == only]
        if not clusters and not is_given:
            text = f"no engine lists a cluster {only!r} in namespace {search.namespace}"
            yield (
                None,
                Check("cluster", text, CheckStatus.PROBLEM, Suggestion("get status", all_namespaces=True)),
            )

    # `unread` are the engines that failed to list their clusters, and so may have some
    may_have_clusters = {engine.info.name for engine, _ in (*clusters, *unread)}
    without_clusters = {engine.info.name for engine in searched_engines} - may_have_clusters
    for engine in engines:
        if engine.supports(Capability.DUMP):
            needed = engine.info.name not in without_clusters
            check = _check_privileges(
                run.kubernetes(search.access), search.namespace, engine.info, needed=needed
            )
            yield None, check
    for engine, failure in unread:
        yield None, Check("clusters", f"{engine.info.name}: {failure.reason}", CheckStatus.SKIPPED)

    checkable = [(engine, cluster) for engine, cluster in clusters if engine.supports(Capability.CHECKS)]
    results = map_in_threads(
        checkable, lambda pair: _check_discovered_cluster(run, search, repository, *pair, log_jobs=log_jobs)
    )
    for (_, cluster), checks in zip(checkable, results, strict=True):
        yield from ((cluster.cluster, check) for check in checks)


def _check_privileges(kubernetes: Kubernetes, namespace: str, info: EngineInfo, *, needed: bool) -> Check:
    """Return a check that says which of the engine's commands the privileges in `namespace` allow.

    If they allow no command, that is a problem, unless the engine has no cluster there (`needed` is False).
    """
    required = {
        command: tuple(right for right in required_permissions(info, *needs) if right.always)
        for command, needs in _supported_commands(info).items()
    }
    all_required = tuple(dict.fromkeys(chain.from_iterable(required.values())))
    try:
        missing = set(missing_permissions(kubernetes, namespace, all_required))
    except HastewardError as error:
        return Check("rights", error.message, CheckStatus.PROBLEM, error.hint)
    lacking = {}
    for command, needs in required.items():
        lacking[command] = [str(right) for right in needs if str(right) in missing]
    allowed = [command for command, lacks in lacking.items() if required[command] and not lacks]
    if not missing:
        return Check("rights", f"{info.name}: has all required privileges in namespace {namespace}")
    if not allowed and not needed:
        text = f"{info.name}: no cluster is declared in namespace {namespace}; one would need"
        return Check("rights", f"{text} {', '.join(sorted(missing))}")
    if not allowed:
        text = f"{info.name}: missing in namespace {namespace}: {', '.join(sorted(missing))}"
        return Check("rights", text, CheckStatus.PROBLEM, f"{GRANT} in namespace {namespace}")
    denied = [f"{command} would also need {', '.join(lacks)}" for command, lacks in lacking.items() if lacks]
    return Check(
        "rights",
        f"{info.name}: enough for {', '.join(allowed)} in namespace {namespace}; {'; '.join(denied)}",
    )


def _supported_commands(info: EngineInfo) -> dict[str, tuple[Capability, ...]]:
    """Return the commands that the engine supports, each with the capabilities that it uses."""
    commands = {
        "triage": (Capability.TRIAGE,),
        "backup": (Capability.DUMP,),
        "restore": (Capability.RESTORE,),
        "repair": (Capability.TRIAGE, Capability.PLAN, Capability.HEAL, Capability.DUMP),
        "backup --method native": (Capability.NATIVE,),
        "restore of captured files": (Capability.RESTORE, Capability.EXTRACT),
    }
    return {
        command: needed
        for command, needed in commands.items()
        if all(isinstance(info.capability(capability), Supported) for capability in needed)
    }


def _check_discovered_cluster(
    run: Execution,
    search: Search,
    repository: RepositoryRequest | None,
    engine: Engine,
    cluster: FoundCluster,
    *,
    log_jobs: Sequence[LogJob],
) -> Sequence[Check]:
    """Return the checks of a cluster in Kubernetes; only its problem if discovery has found it invalid."""
    if cluster.problem:
        return (Check("cluster", cluster.problem, CheckStatus.PROBLEM),)
    return check_with_window(run, search.request(engine, cluster), repository, log_jobs)


def check_with_window(
    run: Execution,
    request: ClusterRequest,
    repository: RepositoryRequest | None,
    log_jobs: Sequence[LogJob] = (),
) -> Sequence[Check]:
    """Return the engine's checks of a cluster, and those of its recovery window and its saved logs.

    If the engine ran checks and none passed, the cluster is taken to be unreachable, and nothing more is
    read.
    """
    checks = check_cluster(run, request)
    is_reachable = not checks or any(check.verdict is CheckStatus.OK for check in checks)
    if not is_reachable:
        return checks
    has_log_job = any(job.cluster == request.cluster for job in log_jobs)
    window = check_window(run, request, repository, has_log_job=has_log_job)
    of_logs = check_saved_logs(run, request, repository, log_jobs)
    if window is None:
        return (*checks, *of_logs)
    return (*checks, window, *(check for check in of_logs if check.what not in window.what))


def check_cluster(run: Execution, request: ClusterRequest) -> Sequence[Check]:
    """Return the engine's checks of one cluster. An exception becomes a failed check."""
    try:
        engine = run.engine(request)
        if not engine.supports(Capability.CHECKS):
            return (Check("cluster", f"engine {engine.info.name} has no checks", CheckStatus.SKIPPED),)
        return engine.require(Capability.CHECKS).checks(context=run.context(request), cluster=request.cluster)
    except Exception as failure:  # noqa: BLE001  it must not stop the checks of other clusters
        return (Check.failed("cluster", as_hasteward_error(failure)),)
