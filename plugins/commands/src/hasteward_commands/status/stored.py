"""What the repositories have of a cluster, and whether they would be lost with the cluster's machine."""

from __future__ import annotations

import re
import socket
from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import datetime
from ipaddress import ip_address
from typing import TYPE_CHECKING

from hasteward.adapters.location import local_path
from hasteward.domain.hosts.prefix import is_this_machine, ssh_destination
from hasteward.domain.reading import Known, Unread
from hasteward.domain.snapshots.selection import Selection
from hasteward_commands.fleet import rules
from hasteward_commands.fleet.saved_logs import stored_logs
from hasteward_monitoring.scheduling.evidence import Stored, StoredAs
from hasteward_monitoring.scheduling.possible_loss import NO_BACKUP

if TYPE_CHECKING:
    from hasteward.domain.cluster import ClusterRef
    from hasteward.plugins import Plugins
    from hasteward.ports.request import ClusterRequest
    from hasteward_monitoring.listings import RepositoryContents

#: ``s3:https://HOST:9000/bucket``, ``sftp:user@HOST:/path``, ``rest:http://user:password@[HOST]/``
_SERVER = re.compile(r"(?:s3|rest|sftp):(?:https?:)?(?://)?(?:[^/]*@)?(?:\[([^]]*)\]|([^:/]*))")


def machine_of(plugins: Plugins, request: ClusterRequest) -> str | None:
    """Return the name of a cluster's machine: "localhost" for this one, "" for an unnamed other one.

    None means that it may be this one, as behind a ``--via`` that is not understood.
    """
    engine = plugins.engines.get(request.cluster.engine)
    if request.via is None or (engine and engine.info.remote and engine.info.remote(request.options)):
        return ""
    if request.via.is_local or is_this_machine(request.via.prefix):
        return "localhost"
    destination = ssh_destination(request.via.prefix).removeprefix("ssh://")
    return _server_of(f"sftp:{destination}") or None


def stored_in(
    repositories: Iterable[RepositoryContents], cluster: ClusterRef, machine: str | None, now: datetime
) -> Iterator[Stored]:
    """Yield the newest backups and logs of a cluster in each repository. `machine` is from `machine_of`."""
    for contents in repositories:
        is_apart = _is_apart(contents.location, machine)
        if contents.unread:
            yield Stored(contents.name, StoredAs.BACKUP, Unread("it cannot be read"), is_apart)
            continue
        stored = list(_backups(contents, str(cluster), is_apart=is_apart, now=now))
        for logs in stored_logs(contents, str(cluster), contents.naming(cluster)):
            if logs.until:
                until = Known(logs.until, contents.name)
                stored.append(Stored(contents.name, StoredAs.LOGS, until, is_apart, logs.selection))
        yield from stored or [Stored(contents.name, StoredAs.BACKUP, NO_BACKUP, is_apart)]


def _backups(
    contents: RepositoryContents, cluster: str, *, is_apart: bool | None, now: datetime
) -> Iterator[Stored]:
    """Yield the newest sound backup of each series that is still made."""
    backups, retired = contents.backups.get(cluster, ()), contents.retired.get(cluster, {})
    for assessment in rules.assess_backups(backups, retired, now, max_age=""):
        if newest := next((entry.snapshot for entry in assessment.series if rules.is_good(entry, now)), None):
            until = Known(newest.time, contents.name)
            yield Stored(contents.name, StoredAs.BACKUP, until, is_apart, Selection.of(newest.selection))


def _is_apart(location: str, machine: str | None) -> bool | None:
    """Return whether the repository at `location` outlives the `machine`; None if that is not known."""
    if not location:
        return None
    server = _server_of(location)
    if path := local_path(location):
        from hasteward_kit.scratch.cleanup import is_shared

        try:
            server = "" if is_shared(path) else "localhost"
        except OSError:
            return None
    if server == "localhost" and machine is None:
        return None
    return not server or server != machine


def _server_of(location: str) -> str:
    """Return the server that a location names: "localhost" for this machine, and "" if it names none."""
    match = _SERVER.match(location)
    name = (match[1] or match[2] or "").lower() if match else ""
    with suppress(ValueError):
        if ip_address(name).is_loopback:
            return "localhost"
    return "localhost" if name == socket.gethostname().lower() else name
