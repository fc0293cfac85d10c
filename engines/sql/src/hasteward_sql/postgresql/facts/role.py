"""The role of a server in streaming replication. Pure."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class ServerRole:
    """A server's own report of its place in replication."""

    system_id: str
    in_recovery: bool
    #: when the server was started, to the microsecond; this tells two servers from two names of one server
    started: str
    pooled: bool = False
    #: the timeline that a primary writes or a standby streams; None if it is unknown
    timeline: int | None = None
    #: HOST:PORT of the server that a standby streams from; None if there is none, or it is unknown
    upstream: str | None = None
