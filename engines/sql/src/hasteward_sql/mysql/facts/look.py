"""What one look at a MariaDB or MySQL server shows beyond core's `ServerLook`."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from hasteward import ServerLook

#: the keys of `ServerLook.identifiers`: MySQL has a UUID, and MariaDB is known only by its place
SERVER_UUID = "server-uuid"
SERVER_ID = "server-id"
HOST_NAME = "host-name"
DATA_DIRECTORY = "data-directory"


class Replication(StrEnum):
    """Whether a server replicates, as far as a user can tell who may not run SHOW REPLICA STATUS."""

    RUNNING = "running"
    STOPPED = "stopped"
    NONE = "none"


@dataclass(frozen=True, slots=True)
class MysqlLook(ServerLook):
    """A `ServerLook` with the details of replication."""

    #: the rows of SHOW REPLICA STATUS, with the old names of the columns; None if the user may not see them
    channels: tuple[Mapping[str, str], ...] | None = None
    #: stands in for `channels` if those are None
    replication: Replication = Replication.NONE
    #: the UUID (MySQL) or server id (MariaDB) of each server that this server replicates from, if known
    source_ids: tuple[str, ...] = ()
    #: the variables with GTIDs, by name
    gtids: Mapping[str, str] = field(default_factory=dict)
    #: the UUID that the members of a Galera cluster share
    galera_uuid: str = ""
    #: the path of the server's socket, on its own machine
    socket: str = ""
    #: whether the server is known to be writable, and to be replicated by each of its own sources
    is_co_primary: bool = False
