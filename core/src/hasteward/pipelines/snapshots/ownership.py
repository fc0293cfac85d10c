"""Ask a live cluster who it is, so that it gets its own snapshots even if others have the same name."""

from __future__ import annotations

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.reading import Unread
from hasteward.domain.snapshots.identity import Identity
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext
from hasteward.ports.reading import attempt
from hasteward.ports.repository import Repository

#: A repository that takes longer to open has kept the run waiting, and the server may have changed meanwhile.
LONG_WAIT_SECONDS = 5.0


def identify(engine: Engine, context: EngineContext, cluster: ClusterRef) -> Identity | None:
    """Return the cluster's identity, or None if the engine has no identifiers for it.

    If the attempt to read the identity has failed, its `data` is Unread.
    """
    return if_identifying(read_identity(engine, context, cluster))


def if_identifying(identity: Identity | None) -> Identity | None:
    """Return the identity, or None if it was read and has no identifiers."""
    if identity and (identity.identifiers or isinstance(identity.data, Unread)):
        return identity
    return None


def read_identity(engine: Engine, context: EngineContext, cluster: ClusterRef) -> Identity | None:
    """Ask the engine for the cluster's identity. A failure gives an identity whose `data` is Unread.

    Unlike `identify`, this also returns an answer that only tells whether the server holds data.
    """
    if not engine.supports("identify"):
        return None
    answer = attempt(
        f"the identity of {cluster}", lambda: engine.hooks.identify(context=context, cluster=cluster)
    )
    return Identity(data=answer) if isinstance(answer, Unread) else answer.value


def identify_while_opening(
    engine: Engine, context: EngineContext, cluster: ClusterRef, repository: Repository
) -> Identity | None:
    """Ask for the cluster's identity while restic opens the repository. Raise if that does not open."""
    identity = read_identity(engine, context, cluster)
    answered = context.clock.monotonic()
    repository.open()
    if context.clock.monotonic() - answered > LONG_WAIT_SECONDS:
        return read_identity(engine, context, cluster)
    return identity


def read_identifiers(engine: Engine, context: EngineContext, cluster: ClusterRef) -> dict[str, str]:
    """Return the cluster's identifiers, to be stored with a snapshot.

    The result is empty if they cannot be read, because that must not prevent a backup.
    """
    identity = identify(engine, context, cluster)
    return dict(identity.identifiers) if identity else {}
