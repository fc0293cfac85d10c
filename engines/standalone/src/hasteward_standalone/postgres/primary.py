"""Finds the PostgreSQL server of a run: the only one that the options name, or the primary of several.

The servers are asked themselves. Labels lag behind a failover, and some operators also label the read-only
leader of a standby cluster as the primary.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from functools import partial

from hasteward import (
    PODS,
    ClusterRef,
    DependencyError,
    EngineContext,
    HastewardError,
    InvalidInput,
    Json,
    Known,
    Place,
    PodRef,
    Refused,
    RunFailed,
    StepDone,
    Unread,
    Warned,
)
from hasteward_sql.postgresql import Server, ServerRole, read_role, state_of
from hasteward_standalone.collect.location import container_of, find_place, is_running, selected_pods
from hasteward_standalone.facts.settings import StandaloneSettings, parse_settings
from hasteward_standalone.postgres.facts import choose_primary, describe_standby
from hasteward_standalone.postgres.login import postgresql_server

#: how long a member may stay silent; psql itself gives up connecting after 10 seconds
_STALL_SECONDS = 15.0
_AT_ONCE = 16
#: logs in to one member
_Connect = Callable[[EngineContext], Server]


@dataclass(frozen=True, slots=True)
class _Answer:
    server: Server
    role: ServerRole


_Answers = Mapping[str, _Answer | HastewardError]


def find_server(context: EngineContext, cluster: ClusterRef, wanted: StandaloneSettings) -> Server:
    """Log in to this run's PostgreSQL server: the only one that the options name, or the primary of several.

    Raises Refused if several members do not have exactly one primary. The choice, or that refusal, is
    remembered, so that a run never checks one server and then changes another.
    """
    key = ("primary", cluster)
    earlier = context.memo.get(key)
    if isinstance(earlier, Refused):
        raise earlier
    if isinstance(earlier, Server):
        _require_still_primary(context, earlier)
        return earlier
    if wanted.selector or wanted.has_host_list:
        answers = _ask_all(context, _members(context, cluster, wanted))
        try:
            primary = _primary_among(context, answers)
        except Refused as refusal:
            context.memo[key] = refusal
            raise
    else:
        server = postgresql_server(context, cluster, wanted, find_place(context, cluster, wanted))
        # A StatefulSet's name leads to its first pod. If that is a standby, another pod may be the primary.
        sibling = _primary_sibling(context, cluster, wanted, server)
        if sibling is None:
            return server
        primary = sibling
    context.memo[key] = primary
    return primary


def standby_reason(context: EngineContext, cluster: ClusterRef) -> str | None:
    """Return a sentence that says whose standby the server is, or None for a primary."""
    context = _with_short_stall_timeout(context)
    server = find_server(context, cluster, parse_settings(context.options))
    if not server.in_recovery:
        return None
    return f"{cluster.name} is {describe_standby(read_role(context, server))}"


def _members(context: EngineContext, cluster: ClusterRef, wanted: StandaloneSettings) -> dict[str, _Connect]:
    """Return a login function for each pod of ``--selector`` or each host of ``--db-host``, by name."""
    if wanted.selector:
        pods = selected_pods(context, cluster, wanted.selector)
        return {pod["metadata"]["name"]: partial(_connect_in_pod, cluster, wanted, pod) for pod in pods}
    where = find_place(context, cluster, wanted)
    return {member.address.text: partial(_connect, cluster, member, where) for member in wanted.each_host()}


def _connect(cluster: ClusterRef, wanted: StandaloneSettings, where: Place, context: EngineContext) -> Server:
    """Log in to PostgreSQL. `context` comes last, so that the other arguments can be bound first."""
    return postgresql_server(context, cluster, wanted, where)


def _connect_in_pod(
    cluster: ClusterRef, wanted: StandaloneSettings, pod: Json, context: EngineContext
) -> Server:
    if not is_running(pod):
        raise RunFailed("the pod is not running", code="pod.not_running")
    return postgresql_server(context, cluster, wanted, container_of(cluster, pod, wanted))


def _with_short_stall_timeout(context: EngineContext) -> EngineContext:
    """Return `context` with a short stall timeout, so that a member that hangs does not hold up the run."""
    stall_seconds = min(_STALL_SECONDS, context.tuning.stall_seconds)
    return replace(context, tuning=replace(context.tuning, stall_seconds=stall_seconds))


def _ask_all(context: EngineContext, members: Mapping[str, _Connect]) -> _Answers:
    """Ask the members at the same time, so that several members that hang cost only one timeout."""
    with ThreadPoolExecutor(_AT_ONCE) as pool:
        answers = pool.map(partial(_ask, _with_short_stall_timeout(context)), members.values())
        return dict(zip(members, answers, strict=True))


def _ask(context: EngineContext, connect: _Connect) -> _Answer | HastewardError:
    """Log in to a member and read its role. An error is returned, so that the other members still count."""
    try:
        server = connect(context)
        return _Answer(server, read_role(context, server))
    except HastewardError as error:
        return error


def _primary_among(context: EngineContext, answers: _Answers) -> Server:
    """Choose the primary, and report it with the members that did not answer."""
    servers: dict[str, Server] = {}
    errors: dict[str, HastewardError] = {}
    roles: dict[str, Known[ServerRole] | Unread] = {}
    for name, answer in answers.items():
        if isinstance(answer, _Answer):
            servers[name] = answer.server
            roles[name] = Known(answer.role, name)
        else:
            errors[name] = answer
            roles[name] = Unread(answer.message)
    login_hint = ""
    for error in errors.values():
        if not servers and isinstance(error, InvalidInput | DependencyError):
            raise error  # such as a missing password file, which says nothing about the members
        login_hint = login_hint or error.hint
    primary = choose_primary(roles, login_hint=login_hint)
    for name, error in errors.items():
        context.reporter.emit(Warned("primary.member_unread", f"{name} does not answer: {error.message}"))
    context.reporter.emit(StepDone("primary", f"{primary} is the primary"))
    return servers[primary]


def _primary_sibling(
    context: EngineContext, cluster: ClusterRef, wanted: StandaloneSettings, first: Server
) -> Server | None:
    """If a StatefulSet's name has led to a standby in its `first` pod, return the primary in another pod.

    None means that `first` is to be used: it is no such standby, no single primary was found, or the primary
    is an unrelated server.
    """
    name = wanted.pod or cluster.name
    where = first.login.place
    if not first.in_recovery or wanted.db_host or not isinstance(where, PodRef) or where.name != f"{name}-0":
        return None
    siblings: dict[str, _Connect] = {}
    for pod in context.kubernetes.list(PODS, cluster.namespace):
        if re.fullmatch(rf"{re.escape(name)}-\d+", pod["metadata"]["name"]):
            siblings[pod["metadata"]["name"]] = partial(_connect_in_pod, cluster, wanted, pod)
    try:
        primary = _primary_among(context, _ask_all(context, siblings))
    except Refused as refusal:
        context.reporter.emit(Warned("primary.not_found", f"{where.name} is used, because {refusal.message}"))
        return None
    return primary if primary.system_id == first.system_id else None


def _require_still_primary(context: EngineContext, primary: Server) -> None:
    """Raise Refused if the chosen primary has become a standby, or another server answers in its place."""
    in_recovery, system_id = state_of(context, primary.login)
    if in_recovery or system_id != primary.system_id:
        raise Refused(
            f"{primary.login} was the primary when this run began, and is not any more",
            hint="run the same command again: it finds the new primary",
            code="primary.changed",
        )
