"""Tell a cluster without a member to dump from an API server that cannot be reached."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError
from hasteward.ports.context import EngineContext
from hasteward.ports.kubernetes import PODS, ApiForbidden, ApiUnavailable

#: the errors of an engine that has found no member to dump
_NO_MEMBER = frozenset({"dump.no_component", "dump.no_member", "dump.no_leader", "dump.member_down"})


@contextlib.contextmanager
def lost_connection_named(context: EngineContext, cluster: ClusterRef) -> Iterator[None]:
    """Raise ApiUnavailable instead of an error that no member answers, if the API server does not either.

    An engine goes on after a failed read, so to the engine a lost connection looks like an outage.
    """
    try:
        yield
    except HastewardError as error:
        if error.code in _NO_MEMBER and context.via is None:
            try:
                context.kubernetes.may("get", PODS, cluster.namespace)
            except ApiUnavailable as unavailable:
                raise unavailable from error
            except ApiForbidden:  # it has answered
                pass
        raise
