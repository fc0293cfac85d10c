"""Makes a backup: vmbackup copies a snapshot of the server into a new destination."""

from __future__ import annotations

import shlex

from hasteward import (
    ClusterRef,
    EngineContext,
    HastewardError,
    NativeOutcome,
    Place,
    Plan,
    Reversal,
    Step,
    Warned,
)
from hasteward_victoriametrics.collect.clusters import place_of
from hasteward_victoriametrics.collect.programs import Program, complete_backups
from hasteward_victoriametrics.resources import folder

_SNAPSHOT_LEFT = "snapshot left: "
_HTTP_GET = 'if command -v curl >/dev/null; then curl -fsS -m 120 "$0"; else wget -O - "$0"; fi 2>&1'
_DELETE_SNAPSHOT = f"""cat >/dev/null
case $({_HTTP_GET}) in *'"ok"'*) ;; *) echo "{_SNAPSHOT_LEFT}$0" ;; esac
"""
#: vmbackup could ask for the snapshot itself, but leaves it when it fails or is killed, and a snapshot keeps
#: deleted data on the disk. So a process in a session of its own deletes it when a pipe from vmbackup closes.
_BACKUP = rf"""url=$1
shift
answer=$(sh -c {shlex.quote(_HTTP_GET)} "$url/snapshot/create" | tr '\n' ' ')
snapshot=$(echo "$answer" | sed -n 's/.*"snapshot": *"\([0-9A-Fa-f-]*\)".*/\1/p')
if [ -z "$snapshot" ]; then echo "$url has made no snapshot: $answer"; exit 1; fi
status=$(
  exec 4>&1
  {{ "$program" "$@" "-snapshotName=$snapshot" 5>&1 >&2; echo "$?" >&4; }} |
    setsid sh -c {shlex.quote(_DELETE_SNAPSHOT)} "$url/snapshot/delete?snapshot=$snapshot" >&2 4>&-
)
exit "${{status:-1}}"
"""


def backup(context: EngineContext, cluster: ClusterRef) -> NativeOutcome:
    """Back up the server with vmbackup.

    vmbackup changes an existing destination in place, so each run gets a new one. The newest complete backup
    is passed as ``-origin``, from which vmbackup takes the data that has not changed.
    """
    name = f"{context.run.job}-{context.run.id[-6:]}"
    backups_url = folder(context, cluster)
    destination = f"{backups_url}/{name}"
    server_url = str(context.options["vm_url"]).rstrip("/")
    data_path = context.options["vm_data_path"]
    place = place_of(context, cluster, "vmbackup")
    vmbackup = Program(context, place, "vmbackup")
    previous = complete_backups(context, cluster, place)
    flags = [f"-origin={backups_url}/{previous[-1]}"] if previous else []
    flags += [f"-storageDataPath={data_path}", f"-dst={destination}"]
    steps = (
        Step(f"have {server_url} make a snapshot in {data_path}", Reversal.REVERSIBLE),
        Step(f"copy it to {destination}, with vmbackup on {place}", Reversal.REVERSIBLE),
        Step("delete the snapshot", Reversal.FORWARD_ONLY),
    )
    if not context.approve(Plan(f"back up {cluster} with vmbackup", steps)):
        return NativeOutcome(name, "vmbackup", planned_only=True)
    started = f"{context.clock.now():%Y-%m-%dT%H:%M:%SZ}"
    try:
        vmbackup.run(_BACKUP, server_url, *flags)
    except HastewardError as error:
        error.add_hint(f"do not rely on {destination}, and delete it if it exists")
        raise
    finally:
        _warn_of_leftover_snapshots(context, place, vmbackup)
    ended = f"{context.clock.now():%Y-%m-%dT%H:%M:%SZ}"
    details = {"destination": destination, "reporter": "vmbackup"}
    return NativeOutcome(name, "vmbackup", str(place), started, ended, details)


def _warn_of_leftover_snapshots(context: EngineContext, place: Place, vmbackup: Program) -> None:
    """Warn about each snapshot that the backup script could not delete, with the URL that deletes it."""
    for url in vmbackup.logged_after(_SNAPSHOT_LEFT):
        text = f"the server has kept a snapshot, which takes space; on {place}: curl {shlex.quote(url)}"
        context.reporter.emit(Warned("native.snapshot_left", text))
