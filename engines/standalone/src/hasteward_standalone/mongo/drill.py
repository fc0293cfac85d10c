"""The scratch server of ``hasteward verify`` for MongoDB: reachable only through a socket."""

from __future__ import annotations

import re
from dataclasses import dataclass, field, replace
from typing import Final

from hasteward import (
    SERVER_FUNCTIONS,
    ClusterRef,
    DependencyError,
    DrillOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    Manifest,
    RestoreOptions,
    RestoreOutcome,
    RestoreSource,
    RunFailed,
    ScratchLocation,
    Selection,
    ServerKind,
    Unproven,
    capture,
    is_foreign,
)
from hasteward_sql import Address
from hasteward_standalone.mongo.archiving import Archiver
from hasteward_standalone.mongo.collect.client import PORT, Client
from hasteward_standalone.mongo.inventory import ArchiveInventory, Changes
from hasteward_standalone.mongo.restore.inert import SCRATCH_OPTION
from hasteward_standalone.mongo.restore.run import restore

#: Arguments: the folder, the release. Expired documents must stay, or they would count as lost.
_START = (
    SERVER_FUNCTIONS
    + r"""d=$1
for p in mongod mongodump mongorestore; do command -v $p >/dev/null || { echo "no $p" >&2; exit 3; }; done
v=$(mongod --version | head -n 1)
case $v in *" v$2"*) ;; *) echo "$v" >&2; exit 3 ;; esac
mkdir -m 700 "$d/data" || exit 1
run_apart mongod --dbpath "$d/data" --bind_ip "$d/data/mongo.sock" --nounixsocket --noscripting \
  --pidfilepath "$d/pid" --wiredTigerCacheSizeGB 0.25 """
    + SCRATCH_OPTION
    + r""" \
  >"$d/log" 2>&1 </dev/null &
until grep -qsi 'waiting for connections' "$d/log"; do
  kill -0 $! 2>/dev/null || { wait $!; explain_exit $? "$d/log" '"s":"[EF]"'; }
  sleep 0.2
done
"""
)
_NO_PROGRAMS = 3


@dataclass(slots=True)
class MongoScratch:
    """Implements `hasteward.ScratchServer`."""

    context: EngineContext
    cluster: ClusterRef
    client: Client
    changes: Changes = field(default_factory=Changes)

    def restore(self, source: RestoreSource) -> RestoreOutcome:
        """Restore every database into the scratch server. Raise Unproven for a duplicate key."""
        try:
            return restore(self.context, self.cluster, self.client, source, RestoreOptions())
        except RunFailed as error:
            # a dump without an oplog may hold a value twice that a unique index allows once
            if "E11000" in error.message:
                raise Unproven(
                    f"it does not load: {error.message}",
                    hint="fix the named object in the source, and back up again",
                    code="verify.unloadable",
                ) from error
            raise

    def dump(self, sink: DumpSink) -> DumpProof:
        """Dump everything that was restored."""
        return Archiver(self.context, self.client, self.client.listing(self.context), Selection()).write(sink)

    def inventory(self) -> ArchiveInventory:
        """Return an inventory for the archive of the backup or of the scratch server."""
        return ArchiveInventory(self.changes)


def _release(manifest: Manifest) -> str:
    """Return the release of the backup's server, such as ``8.0.``.

    Return "" for a foreign dump, and for old backups, which recorded the version of mongodump instead.
    """
    match = re.match(r"\d+\.\d+\.", manifest.server_version)
    return match[0] if match and not is_foreign(manifest) else ""


def start(
    context: EngineContext,
    cluster: ClusterRef,
    manifest: Manifest,
    _options: DrillOptions,
    quarters: ScratchLocation,
) -> MongoScratch:
    """Start an empty server. Raise DependencyError if its programs are missing or of another release."""
    place = quarters.place
    folder = quarters.socket_folder
    answer = capture(context, place, ["sh", "-c", _START, "sh", folder, _release(manifest)])
    stderr = " ".join(answer.stderr.split())
    if answer.exit_status == _NO_PROGRAMS:
        raise DependencyError(
            f"the scratch server needs the programs of {MONGO.title(manifest)} and its tools: {stderr}",
            hint="--programs DIR   # or --scratch-image IMAGE for a pod",
            code="scratch.programs",
        )
    if answer.exit_status != 0:
        raise RunFailed(f"the scratch server did not start: {stderr}", code="scratch.start")
    client = Client(place, answer.algorithm, Address(f"{folder}/data/mongo.sock"), scratch=True)
    return MongoScratch(replace(context, approve=lambda _: True, check_lease=lambda: None), cluster, client)


MONGO: Final = ServerKind(
    title=lambda manifest: f"MongoDB {_release(manifest)}".rstrip(". "),
    databases="databases",
    programs=lambda _: "",
    start=start,
    port=PORT,
    empty_size=850 * 1024**2,  # its journal, and the 500 MB without which it builds no index
)
