"""A backup: a snapshot of the server, which vmbackup copies into a destination that has not been used."""

from __future__ import annotations

import shlex

from hasteward import ClusterRef, EngineContext, HastewardError, NativeOutcome, Plan, Reversal, Step, Warned
from hasteward_victoriametrics.collect.clusters import place_of
from hasteward_victoriametrics.collect.programs import Program, complete_backups
from hasteward_victoriametrics.resources import folder

_LEFT = "snapshot left: "
_ASK = 'if command -v curl >/dev/null; then curl -fsS -m 120 "$0"; else wget -O - "$0"; fi 2>&1'
_DELETE = f"""cat >/dev/null
case $({_ASK}) in *'"ok"'*) ;; *) echo "{_LEFT}$0" ;; esac
"""
#: vmbackup could ask for the snapshot itself, but leaves it when it fails or is killed, and a snapshot keeps
#: deleted data on the disk. So a process in a session of its own deletes it when a pipe from vmbackup closes.
_BACKUP = rf"""url=$1
shift
answer=$(sh -c {shlex.quote(_ASK)} "$url/snapshot/create" | tr '\n' ' ')
snapshot=$(echo "$answer" | sed -n 's/.*"snapshot": *"\([0-9A-Fa-f-]*\)".*/\1/p')
if [ -z "$snapshot" ]; then echo "$url has made no snapshot: $answer"; exit 1; fi
status=$(
  exec 4>&1
  {{ "$program" "$@" "-snapshotName=$snapshot" 5>&1 >&2; echo "$?" >&4; }} |
    setsid sh -c {shlex.quote(_DELETE)} "$url/snapshot/delete?snapshot=$snapshot" >&2 4>&-
)
exit "${{status:-1}}"
"""


def backup(context: EngineContext, cluster: ClusterRef) -> NativeOutcome:
    """Make the backup. vmbackup changes an existing destination in place, so each run has a new one."""
    name, below = f"{context.run.job}-{context.run.id[-6:]}", folder(context, cluster)
    url, data = str(context.options["vm_url"]).rstrip("/"), context.options["vm_data_path"]
    place = place_of(context, cluster, "vmbackup")
    vmbackup = Program(context, place, "vmbackup")
    origin = [f"-origin={below}/{last}" for last in (complete_backups(context, cluster, place) or ())[-1:]]
    steps = (
        Step(f"have {url} make a snapshot in {data}", Reversal.REVERSIBLE),
        Step(f"copy it to {below}/{name}, with vmbackup on {place}", Reversal.REVERSIBLE),
        Step("delete the snapshot", Reversal.FORWARD_ONLY),
    )
    if not context.approve(Plan(f"back up {cluster} with vmbackup", steps)):
        return NativeOutcome(name, "vmbackup", planned_only=True)
    started = context.clock.now()
    try:
        vmbackup.run(_BACKUP, url, *origin, f"-storageDataPath={data}", f"-dst={below}/{name}")
    except HastewardError as error:
        error.hint = f"run it again; do not rely on {below}/{name}, and delete it if it exists"
        raise
    finally:
        for left in (line.removeprefix(_LEFT) for line in vmbackup.log if line.startswith(_LEFT)):
            text = f"the server has kept a snapshot, which takes space; on {place}: curl {shlex.quote(left)}"
            context.reporter.emit(Warned("native.snapshot_left", text))
    begun, ended = (f"{time:%Y-%m-%dT%H:%M:%SZ}" for time in (started, context.clock.now()))
    details = {"destination": f"{below}/{name}", "reporter": "vmbackup"}
    return NativeOutcome(name, "vmbackup", str(place), begun, ended, details)
