"""Check for `doctor` whether our rights are sufficient, and whether each cluster is ready."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from hasteward.app.clusters import Search, discovering, each
from hasteward.app.recovery import check_window
from hasteward.app.report import known
from hasteward.app.rights import GRANT, missing_rights, rights
from hasteward.domain.capability import Capability, EngineInfo, Supported
from hasteward.domain.check import Check, Verdict
from hasteward.domain.errors import HastewardError

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.cluster import ClusterRef
    from hasteward.plugins import Engine
    from hasteward.ports.discovery import FoundCluster
    from hasteward.ports.kubernetes import Kubernetes
    from hasteward.ports.request import ClusterRequest, RepositoryRequest


def check_engines(
    run: Execution, search: Search, only: str = "", repository: RepositoryRequest | None = None
) -> Iterator[tuple[ClusterRef | None, Check]]:
    """Check our rights for each engine, then let it check its clusters, or `only` one. Yields None as the
    cluster of a check that is not about a single one.
    """
    engines = [engine for _, engine in sorted(run.plugins.engines.items())]
    finding = discovering(run)
    found, unread = search.all(run, finding)
    if only and not (found := [one for one in found if one[1].cluster.name == only]):
        text = f"no engine lists a cluster {only!r} in namespace {search.namespace}"
        yield None, Check("cluster", text, Verdict.PROBLEM, "hasteward get status -A")
    idle = {one.info.name for one in finding} - {one.info.name for one, _ in (*found, *unread)}
    for engine in engines:
        if engine.supports(Capability.DUMP):
            needed = engine.info.name not in idle
            yield None, _rights(run.kubernetes(search.access), search.namespace, engine.info, needed=needed)
    for engine, why in unread:
        yield None, Check("clusters", f"{engine.info.name}: {why.reason}", Verdict.SKIPPED)
    asked = [one for one in found if one[0].supports(Capability.CHECKS)]
    answers = each(asked, lambda one: _ask(run, search, repository, *one))
    for (_, cluster), checks in zip(asked, answers, strict=True):
        yield from ((cluster.cluster, check) for check in checks)


def _rights(kubernetes: Kubernetes, namespace: str, info: EngineInfo, *, needed: bool) -> Check:
    """Which commands our rights in `namespace` allow. If they allow none, that is a problem, unless the
    engine has no cluster there.
    """
    wanted = {
        verb: tuple(right for right in rights(info, *needs) if right.always)
        for verb, needs in _verbs(info).items()
    }
    every = tuple(dict.fromkeys(right for needs in wanted.values() for right in needs))
    try:
        missing = set(missing_rights(kubernetes, namespace, every))
    except HastewardError as error:
        return Check("rights", error.message, Verdict.PROBLEM, error.hint)
    lacking = {verb: [str(one) for one in needs if str(one) in missing] for verb, needs in wanted.items()}
    enough = [verb for verb, lacks in lacking.items() if wanted[verb] and not lacks]
    if not missing:
        return Check("rights", f"{info.name}: all that it needs in namespace {namespace}")
    if not enough and not needed:
        text = f"{info.name}: no cluster is declared in namespace {namespace}; one would need"
        return Check("rights", f"{text} {', '.join(sorted(missing))}")
    if not enough:
        text = f"{info.name}: missing in namespace {namespace}: {', '.join(sorted(missing))}"
        return Check("rights", text, Verdict.PROBLEM, f"{GRANT} in namespace {namespace}")
    more = [f"{verb} would also need {', '.join(lacks)}" for verb, lacks in lacking.items() if lacks]
    return Check(
        "rights", f"{info.name}: enough for {', '.join(enough)} in namespace {namespace}; {'; '.join(more)}"
    )


def _verbs(info: EngineInfo) -> dict[str, tuple[Capability, ...]]:
    """The commands that the engine supports, with the capabilities that each of them uses."""
    verbs = {
        "triage": (Capability.TRIAGE,),
        "backup": (Capability.DUMP,),
        "restore": (Capability.RESTORE,),
        "repair": (Capability.TRIAGE, Capability.PLAN, Capability.HEAL, Capability.DUMP),
        "backup --method native": (Capability.NATIVE,),
        "restore of captured files": (Capability.RESTORE, Capability.EXTRACT),
    }
    return {
        verb: needed
        for verb, needed in verbs.items()
        if all(isinstance(info.capability(one), Supported) for one in needed)
    }


def _ask(
    run: Execution, search: Search, repository: RepositoryRequest | None, engine: Engine, found: FoundCluster
) -> Sequence[Check]:
    if found.problem:
        return (Check("cluster", found.problem, Verdict.PROBLEM),)
    return check_with_window(run, search.request(engine, found), repository)


def check_with_window(
    run: Execution, request: ClusterRequest, repository: RepositoryRequest | None
) -> Sequence[Check]:
    """`check_cluster`, and the recovery window unless nothing works."""
    checks = check_cluster(run, request)
    answers = not checks or any(check.verdict is Verdict.OK for check in checks)
    window = check_window(run, request, repository) if answers else None
    return (*checks, window) if window else checks


def check_cluster(run: Execution, request: ClusterRequest) -> Sequence[Check]:
    """What the engine checks in one cluster."""
    try:
        engine = run.engine(request)
        if not engine.supports(Capability.CHECKS):
            return (Check("cluster", f"engine {engine.info.name} has no checks", Verdict.SKIPPED),)
        return engine.require(Capability.CHECKS).checks(context=run.context(request), cluster=request.cluster)
    except Exception as failure:  # noqa: BLE001  it must not stop the checks of other clusters
        return (Check.failed("cluster", known(failure)),)
