"""``hasteward vmrestore``: restores only into an empty directory, as vmrestore deletes what is there."""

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
_CONFLICT_PREFIX = "in the way: "
#: Moves the staged data into $1. An entry that exists there already counts as the work of an interrupted run
#: only if it equals the backup. Otherwise it is somebody's data, and the script fails.
_FINISH = f"""{_VACANT}is_data() {{
  case ${{1##*/}} in '*' | lost+found | flock.lock | restore-in-progress) return 1 ;; esac
}}
for entry in "$into"/*; do
  is_data "$entry" || continue
  rmdir "$entry" 2>/dev/null || diff -rq "$entry" "$stage/${{entry##*/}}" >/dev/null 2>&1 ||
    {{ echo "{_CONFLICT_PREFIX}${{entry##*/}}"; exit 1; }}
done
for entry in "$stage"/*; do
  if is_data "$entry" && ! [ -e "$into/${{entry##*/}}" ]; then mv "$entry" "$into/" || exit; fi
done
sync "$into" && rm "$into/restore-in-progress" && rm -r "${{stage%/*}}"
"""
#: clocks that are right may differ by this much
_CLOCK_SKEW = timedelta(minutes=10)


def restore(command: CommandContext) -> CommandOutcome:
    """Restore a complete backup into an empty directory. Nothing is replaced, so nothing is confirmed."""
    context, cluster = command.context, command.cluster
    into = str(context.options.get("vm_into") or context.options["vm_data_path"])
    backups_url = folder(context, cluster)
    place = place_of(context, cluster, "vmrestore")
    vmrestore = Program(context, place, "vmrestore")
    source = f"{backups_url}/{_choose_backup(context, cluster, place)}"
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
        conflicts = vmrestore.logged_after(_CONFLICT_PREFIX)
        if conflicts:
            raise _not_empty_error(place, into, conflicts) from error
        error.add_hint(f"remove the cause, and repeat this to resume; until then no server starts on {into}")
        raise
    text = (
        f"{source} is restored into {into} on {place}",
        "Start VictoriaMetrics with that -storageDataPath.",
    )
    return CommandOutcome(text, {"source": source, "into": into})


def _require_vacant(context: EngineContext, place: Place, into: str) -> None:
    """Raise Refused unless the directory `into` is missing, empty, or holds our own unfinished restore.

    A restore into a directory with data would destroy that data.
    """
    answer = capture(context, place, ["sh", "-c", f"{_VACANT}exit 0", "sh", into])
    if answer.exit_status:
        raise _not_empty_error(place, into, answer.stdout.decode("utf-8", "replace").splitlines())


def _not_empty_error(place: Place, into: str, names: list[str]) -> Refused:
    sample = ", ".join(names[:5])
    return Refused(
        f"{into} on {place} is not an empty directory ({sample}), and vmrestore would delete its files",
        hint="name an empty one with --vm-into, or stop the server and move its data away",
        code="restore.not_empty",
    )


def _newest_backup(context: EngineContext, complete: list[str]) -> str:
    """Return the newest of the `complete` backups, whose names begin with their time and are sorted.

    A backup dated in the future was made with a wrong clock and may be of any age. It is skipped with a
    warning, unless all backups are dated in the future.
    """
    limit = f"{context.clock.now() + _CLOCK_SKEW:%Y%m%dT%H%M%SZ}"
    past = [name for name in complete if name < limit] or complete
    for name in complete[len(past) :]:
        text = f"backup {name} is dated in the future, and is restored only with --vm-backup"
        context.reporter.emit(Warned("snapshot.future", text))
    return past[-1]


def _choose_backup(context: EngineContext, cluster: ClusterRef, place: Place) -> str:
    """Return the name of the backup to restore: that given with ``--vm-backup``, or else the newest.

    A bucket cannot be listed, so there the name is required, and vmrestore checks that the backup is
    complete.
    """
    requested = str(context.options.get("vm_backup") or "")
    complete = complete_backups(context, cluster, place)
    if requested and (complete is None or requested in complete):
        return requested
    if complete and not requested:
        return _newest_backup(context, complete)
    backups_url = folder(context, cluster)
    if complete is None:
        hint = f"give it the name of a folder in {backups_url}"
        raise InvalidInput("--vm-backup is required for a bucket", hint=hint, code="setting.missing")
    raise InvalidInput(
        f"{backups_url} has no complete backup {requested}".rstrip(),
        hint=f"the newest are: {', '.join(complete[-5:])}" if complete else "use -n and -c as for the backup",
        code="snapshot.missing",
    )
