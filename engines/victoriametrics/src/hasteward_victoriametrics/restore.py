"""``hasteward vmrestore``: a backup into an empty directory, because vmrestore deletes what is there."""

from __future__ import annotations

from datetime import timedelta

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
    Warned,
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
"""
_LOAD = f"""{_VACANT}shift
mkdir -p "$stage" && touch "$into/restore-in-progress" && exec "$program" "$@"
"""
_IN_THE_WAY = "in the way: "
#: What is there already is of an interrupted `_FINISH` only if it equals the backup; else it is somebody's.
_FINISH = f"""{_VACANT}is_data() {{
  case ${{1##*/}} in '*' | lost+found | flock.lock | restore-in-progress) return 1 ;; esac
}}
for entry in "$into"/*; do
  is_data "$entry" || continue
  rmdir "$entry" 2>/dev/null || diff -rq "$entry" "$stage/${{entry##*/}}" >/dev/null 2>&1 ||
    {{ echo "{_IN_THE_WAY}${{entry##*/}}"; exit 1; }}
done
for entry in "$stage"/*; do
  if is_data "$entry" && ! [ -e "$into/${{entry##*/}}" ]; then mv "$entry" "$into/" || exit; fi
done
sync "$into" && rm "$into/restore-in-progress" && rm -r "${{stage%/*}}"
"""
#: clocks that are right may differ by this much
_SKEW = timedelta(minutes=10)


def restore(command: CommandContext) -> CommandOutcome:
    """Restore a complete backup. Nothing is replaced, so nothing has to be confirmed."""
    context, cluster = command.context, command.cluster
    into = str(context.options.get("vm_into") or context.options["vm_data_path"])
    below, place = folder(context, cluster), place_of(context, cluster, "vmrestore")
    vmrestore = Program(context, place, "vmrestore")
    source = f"{below}/{_chosen(context, cluster, place)}"
    _require_vacant(context, place, into)
    step = Step(f"copy {source} to {into}, with vmrestore on {place}", Reversal.REVERSIBLE)
    if not context.approve(Plan(f"restore {cluster} with vmrestore", (step,))):
        return CommandOutcome()
    _require_vacant(context, place, into)
    try:
        flags = ("-skipBackupCompleteCheck=false", f"-src={source}", f"-storageDataPath={into}/{_STAGE}")
        vmrestore.run(_LOAD, into, *flags)
        vmrestore.run(_FINISH, into)
    except HastewardError as error:
        if found := [
            line.removeprefix(_IN_THE_WAY) for line in vmrestore.log if line.startswith(_IN_THE_WAY)
        ]:
            raise _not_empty(place, into, found) from error
        error.hint = f"run it again; no server starts on {into} while a restore is unfinished there"
        raise
    text = (
        f"{source} is restored into {into} on {place}",
        "Start VictoriaMetrics with that -storageDataPath.",
    )
    return CommandOutcome(text, {"source": source, "into": into})


def _require_vacant(context: EngineContext, place: Place, into: str) -> None:
    if (found := capture(context, place, ["sh", "-c", f"{_VACANT}exit 0", "sh", into])).exit_status:
        raise _not_empty(place, into, found.stdout.decode("utf-8", "replace").splitlines())


def _not_empty(place: Place, into: str, names: list[str]) -> Refused:
    there = ", ".join(names[:5])
    return Refused(
        f"{into} on {place} is not an empty directory ({there}), and vmrestore would delete its files",
        hint="name an empty one with --vm-into, or stop the server and move its data away",
        code="restore.not_empty",
    )


def _newest(context: EngineContext, complete: list[str]) -> str:
    """Names begin with the time. One from the future was made by a wrong clock, and may be of any age."""
    limit = f"{context.clock.now() + _SKEW:%Y%m%dT%H%M%SZ}"
    past = [name for name in complete if name < limit] or complete
    for name in complete[len(past) :]:
        text = f"backup {name} is dated in the future, and is restored only with --vm-backup"
        context.reporter.emit(Warned("snapshot.future", text))
    return past[-1]


def _chosen(context: EngineContext, cluster: ClusterRef, place: Place) -> str:
    """The backup that was named, or else the newest. In a bucket, vmrestore checks that it is complete."""
    named, complete = str(context.options.get("vm_backup") or ""), complete_backups(context, cluster, place)
    if named and (complete is None or named in complete):
        return named
    if complete and not named:
        return _newest(context, complete)
    below = folder(context, cluster)
    if complete is None:
        hint = f"give it the name of a folder in {below}"
        raise InvalidInput("--vm-backup is required for a bucket", hint=hint, code="setting.missing")
    raise InvalidInput(
        f"{below} has no complete backup {named}".rstrip(),
        hint=f"the newest are: {', '.join(complete[-5:])}" if complete else "use -n and -c as for the backup",
        code="snapshot.missing",
    )
