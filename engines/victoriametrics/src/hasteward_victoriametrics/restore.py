"""``hasteward vmrestore``: a backup into an empty directory, because vmrestore deletes what is there."""

from __future__ import annotations

from hasteward import (
    ClusterRef,
    CommandContext,
    CommandOutcome,
    EngineContext,
    HastewardError,
    InvalidInput,
    Place,
    Plan,
    Refused,
    Reversal,
    Step,
    capture,
)
from hasteward_victoriametrics.collect.clusters import place_of
from hasteward_victoriametrics.collect.programs import Program, complete_backups
from hasteward_victoriametrics.resources import folder

#: vmrestore fills a folder of its own: it may remove the one that it is given, and with that the file
#: restore-in-progress, which keeps a server from starting.
_STAGE = ".hasteward-restore/data"
#: Fails unless $1 is missing, empty, or an unfinished restore of ours. A vmrestore by hand that fails leaves
#: restore-in-progress beside live data too, so that file alone is no proof.
_VACANT = f"""into=$1 stage=$1/{_STAGE}
if [ -e "$into" ] && ! {{ [ -d "${{stage%/*}}" ] && [ -f "$into/restore-in-progress" ]; }}; then
  found=$(ls -A "$into/" 2>&1) || {{ echo "$found"; exit 1; }}
  echo "$found" | grep -vxF -e '' -e lost+found -e flock.lock -e .hasteward-restore && exit 1
fi
move() {{
  for entry in "$1"/*; do
    case ${{entry##*/}} in '*' | lost+found | flock.lock | restore-in-progress) continue ;; esac
    mv "$entry" "$2/" || exit
  done
}}
"""
#: takes back what an interrupted `_FINISH` has moved
_LOAD = f"""{_VACANT}shift
mkdir -p "$stage" && touch "$into/restore-in-progress" && move "$into" "$stage" && exec "$program" "$@"
"""
_FINISH = f"""{_VACANT}move "$stage" "$into"
sync "$into" && rm "$into/restore-in-progress" && rm -r "${{stage%/*}}"
"""


def restore(command: CommandContext) -> CommandOutcome:
    """Restore a complete backup. Nothing is replaced, so nothing has to be confirmed."""
    context, cluster = command.context, command.cluster
    into = str(context.options.get("vm_into") or context.options["vm_data_path"])
    below, place = folder(context, cluster), place_of(context, cluster, "vmrestore")
    vmrestore = Program(context, place, "vmrestore")
    source = f"{below}/{_chosen(context, cluster, place)}"
    if (found := capture(context, place, ["sh", "-c", f"{_VACANT}exit 0", "sh", into])).exit_status:
        there = ", ".join(found.stdout.decode("utf-8", "replace").splitlines()[:5])
        raise Refused(
            f"{into} on {place} is not an empty directory ({there}), and vmrestore would delete its files",
            hint="name an empty one with --vm-into, or stop the server and move its data away",
            code="restore.not_empty",
        )
    step = Step(f"copy {source} to {into}, with vmrestore on {place}", Reversal.REVERSIBLE)
    if not context.approve(Plan(f"restore {cluster} with vmrestore", (step,))):
        return CommandOutcome()
    try:
        flags = ("-skipBackupCompleteCheck=false", f"-src={source}", f"-storageDataPath={into}/{_STAGE}")
        vmrestore.run(_LOAD, into, *flags)
        vmrestore.run(_FINISH, into)
    except HastewardError as error:
        error.hint = f"run it again; no server starts on {into} while a restore is unfinished there"
        raise
    text = (
        f"{source} is restored into {into} on {place}",
        "Start VictoriaMetrics with that -storageDataPath.",
    )
    return CommandOutcome(text, {"source": source, "into": into})


def _chosen(context: EngineContext, cluster: ClusterRef, place: Place) -> str:
    """The backup that was named, or else the newest. In a bucket, vmrestore checks that it is complete."""
    named, complete = str(context.options.get("vm_backup") or ""), complete_backups(context, cluster, place)
    if named and (complete is None or named in complete):
        return named
    if complete and not named:
        return complete[-1]
    below = folder(context, cluster)
    if complete is None:
        hint = f"give it the name of a folder in {below}"
        raise InvalidInput("--vm-backup is required for a bucket", hint=hint, code="setting.missing")
    raise InvalidInput(
        f"{below} has no complete backup {named}".rstrip(),
        hint=f"the newest are: {', '.join(complete[-5:])}" if complete else "use -n and -c as for the backup",
        code="snapshot.missing",
    )
