"""Restores directories: extracts beside the live files, on the same volume, then moves every entry.

A mount point cannot be renamed, so its entries are moved: the old ones into ``.hasteward-old-JOB``, the new
ones out of ``.hasteward-new-JOB``. Meanwhile ``.hasteward-swap`` records what moves where and for which run,
so that the next restore can finish or revert an interrupted one. Replaced entries are marked with their run
(``.hasteward-run``), by which `files_undo` finds them. The owner, mode and attributes of the directory itself
are restored as well: ``.hasteward-own`` carries them if it is a folder, and else marks its parent as the one
that does. The folder with the old entries is closed to other users, because it may be in a web root.

A volume mounted inside the directory is handled as a directory of its own (`collect.mounts`), and so is every
directory above it. If only some entries are replaced (`plan`), ``.hasteward-paths`` lists them, both in the
folder with the new entries and in that with the old ones, for an undo.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from hasteward import (
    ClusterRef,
    EngineContext,
    HastewardError,
    InvalidInput,
    PhaseStarted,
    Place,
    Plan,
    Refused,
    RestoreOptions,
    RestoreOutcome,
    RestoreSource,
    Reversal,
    RunFailed,
    Step,
    StepDone,
    Warned,
    capture,
    end_orphans,
    some_of,
)
from hasteward_sql.formatting import human
from hasteward_standalone.collect.files import PREFIX, WIPE, measure, wiping
from hasteward_standalone.collect.listing import is_here
from hasteward_standalone.collect.mounts import Part, Parts, find_parts
from hasteward_standalone.collect.saved import Saved
from hasteward_standalone.collect.tar import GNU, SHELL, Tar, check_readable, find_tar
from hasteward_standalone.facts.patterns import Patterns
from hasteward_standalone.plan import Wanted
from hasteward_standalone.resources import folder as name_of
from hasteward_standalone.restore.stage import NEXT_PATH, Stage, Target

_ROOM = 1.1
#: the exit status of `enter`, in the script below
_CLOSED = 4
#: of the volume that a directory is on, or would be created on; a path instead, if that is in the way
_SPACE = """d=$1
while [ -n "$d" ] && [ ! -e "$d" ] && [ ! -L "$d" ]; do d=${d%/*}; done
[ -d "$d/" ] && { [ "$d" = "$1" ] || [ -w "$d/" ]; } || { printf %s "${d:-/}"; exit 0; }
df -P -k -- "$d/"
"""
#: For a user who is not root: prints "foreign" if the directory ($1) is another user's, and a slash and the
#: name of the first entry that cannot be moved, except those that stay ($2).
_RIGHTS = r"""cd -- "$1" || exit 9
[ "$(id -u)" = 0 ] && exit 0
[ -O . ] || printf foreign
for e in * .[!.]* ..?*; do
  [ -e "$e" ] && [ ! -L "$e" ] && [ ! -O "$e" ] || continue
  case $e in .hasteward-*) continue ;; esac
  case $2 in *"/$e/"*) continue ;; esac
  if { [ -d "$e" ] && [ ! -w "$e" ]; } || { [ -k . ] && [ ! -O . ]; }; then printf '/%s' "$e"; break; fi
done
"""
# Arguments: the directory ($1), the folder to move in ($2), the folder for the old entries ($3), the run
# ($4), its kind ($5: "restore", or "undo" and the run that it undoes), and the names of entries that stay,
# with slashes around them ($6). The marker says "out" before the first old entry moves and "in" after the
# last one, so it tells where every entry belongs. A move is a rename on one volume and is atomic.
_MOVES = (
    SHELL
    + WIPE
    + NEXT_PATH
    + r"""
cd -- "$1" || exit 9
stay=${6:-/}
own() { # FROM TO: copy owner, mode and attributes of the directory itself
  tar -C "$1" $x $c --numeric-owner --exclude='./?*' -cf - . | tar -C "$2" $x --numeric-owner -xpf -
}
unmark() { rmdir -- "$1/.hasteward-own"; rm -f -- "$1/.hasteward-own" "$1/.hasteward-paths"; } 2>/dev/null
close() { # make the directory that `move` has opened read-only again, whether it has moved or not
  [ -e .hasteward-open ] || return 0
  { read -r here there; name=$(cat); } <.hasteward-open
  case $name in ?*/)
    [ -d "$here/$name" ] || here=$there
    chmod u-w -- "$here/$name" || exit 5 ;;
  esac
  rm -f .hasteward-open
}
move_one() { # FROM TO PATH
  e=$1/$3 to=$2/$3
  [ -e "$e" ] || [ -L "$e" ] || return 0
  [ -d "${to%/*}" ] || mkdir -p -- "${to%/*}" || exit 8
  if [ -d "$e" ] && [ ! -L "$e" ] && [ ! -w "$e" ] && [ -O "$e" ]; then # a move rewrites its ".."
    printf '%s %s\n%s/' "$1" "$2" "$3" >.hasteward-open && flush && chmod u+w -- "$e" || exit 8
  fi
  mv -f -- "$e" "${to%/*}"/ || { close; exit 8; }
  close
}
move() { # FROM TO: move the listed paths, or without a list every entry except hasteward's own
  list=$1/.hasteward-paths
  [ "$1" != . ] || list=$2/.hasteward-paths
  if [ -f "$list" ]; then
    while next_path; do move_one "$1" "$2" "$p"; done <"$list"
    [ "$1" != . ] || return 0
  fi
  for entry in "$1"/* "$1"/.[!.]* "$1"/..?*; do
    case ${entry##*/} in .hasteward-*) continue ;; esac
    if [ -f "$list" ]; then wipe "$entry" || exit 8; continue; fi # the directories that they were in
    case $stay in *"/${entry##*/}/"*) continue ;; esac
    move_one "$1" "$2" "${entry##*/}"
  done
}
enter() { # FROM: the directories above the listed paths must be writable, and no links
  top=$(pwd -P) last=.
  while next_path; do
    p=./$p d=${p%/*}
    [ "$d" != "$last" ] && last=$d && [ "$d" != . ] || continue
    [ ! -d "$1/$d" ] || [ -w "$1/$d" ] || chmod u+w -- "$1/$d"
    [ ! -e "$d" ] || (cd -P -- "$d" && [ -w . ] && [ "$PWD" = "$top${d#.}" ]) ||
      { printf '%s is no directory that can be written\n' "$top${d#.}" >&2; exit 4; }
  done <"$1/.hasteward-paths"
}
flush() { sync -f . 2>/dev/null || sync; }
say() {
  echo "$1" >.hasteward-swap.tmp && flush && mv -f .hasteward-swap.tmp .hasteward-swap && flush || exit 7
}
finish() { # FROM OLD RUN KIND
  if [ -d "$1" ]; then
    move "$1" .
    # only its owner and root may change the directory itself
    if [ -e "$1/.hasteward-own" ] && { [ -O . ] || [ "$(id -u)" = 0 ]; }; then
      if [ -d "$1/.hasteward-own" ]; then own "$1/.hasteward-own" .; else own "$1" .; fi || exit 5
    fi
    rm -f -- "$1/.hasteward-run"
    unmark "$1"
    rmdir -- "$1" || exit 5
  fi
  echo "$3 $4" >"$2/.hasteward-run" || exit 5
  flush
  rm -f .hasteward-swap || exit 5
}
"""
)
SWAP = (
    _MOVES
    + r"""[ -e .hasteward-swap ] && exit 6
[ ! -f "$2/.hasteward-paths" ] || enter "$2"
mkdir -m 700 -- "$3" && mkdir -- "$3/.hasteward-own" && own . "$3/.hasteward-own" || exit 5
[ ! -f "$2/.hasteward-paths" ] || cp -- "$2/.hasteward-paths" "$3"/ || exit 5
say "out $2 $3 $4 $5"
move . "$3"
say "in $2 $3 $4 $5"
finish "$2" "$3" "$4" "$5"
"""
)
#: finishes or reverts an interrupted restore, and prints what it did
_RECOVER = (
    _MOVES
    + r"""
rm -f .hasteward-swap.tmp
close
if read -r way from old run kind 2>/dev/null <.hasteward-swap; then
  [ -n "$kind" ] || exit 6
  case $way in
    out) move "$old" . && unmark "$old" && rmdir -- "$old" || exit 5
      flush
      rm -f .hasteward-swap
      echo "reverted an interrupted ${kind%% *}" ;;
    in) finish "$from" "$old" "$run" "$kind"
      echo "finished an interrupted ${kind%% *}" ;;
    *) exit 6 ;;
  esac
fi
for e in .hasteward-new-*; do
  [ -d "$e" ] && wipe "$e" && echo "removed $e, left by an interrupted restore"
done
for e in .hasteward-old-*; do
  [ -d "$e" ] && [ ! -e "$e/.hasteward-run" ] && unmark "$e" && rmdir -- "$e" 2>/dev/null
done
exit 0
"""
)


def restore(
    context: EngineContext,
    cluster: ClusterRef,
    where: Place,
    source: RestoreSource,
    options: RestoreOptions,
    *,
    folders: Sequence[str],
    into: Mapping[str, str] | None = None,
    include: Sequence[str] = (),
    exclude: Sequence[str] | None = (),
) -> RestoreOutcome:
    """Check, show the plan, extract beside the live files, compare the digest, move.

    `into` has another place for each directory, which is created if it is missing. What matches `exclude`,
    or was excluded from the backup, stays as it is; None restores every file.
    """
    saved, tar = Saved(source), find_tar(context, where)
    folders = [name_of(folder) for folder in folders]
    _check_names(saved, options, folders)
    exclude = [] if exclude is None else sorted({*exclude, *source.manifest.excluded})
    targets = []
    for folder in folders:
        wanted = Wanted(Patterns.of(include, folder), Patterns.of(exclude, folder), saved.databases(folder))
        if wanted.include or not include:
            targets.append(
                Target(folder, find_parts(context, where, (into or {}).get(folder, folder)), wanted)
            )
    states = {one.path: _check_target(context, where, saved, one, force=options.force) for one in targets}
    notes = [
        *_notes(saved, where, tar, targets, states),
        *_notes_on_content(saved, targets, include, exclude),
    ]
    there = [part for one in targets if states[one.path] != "absent" for part in one.parts.parts]
    notes += check_rights(context, where, there)
    if not context.approve(_plan(context, cluster, where, source, options, states=states, notes=notes)):
        return RestoreOutcome(planned_only=True)
    end_orphans(context, where)
    if absent := [path for path, state in states.items() if state == "absent"]:
        run_script(context, where, 'mkdir -p -- "$@"', *absent, what=f"creating {', '.join(absent)}")
    paths = [part.path for one in targets for part in one.parts.parts]
    checks = recover_interrupted(context, where, paths)
    context.reporter.emit(PhaseStarted("restore", "extracting beside the live files"))
    try:
        stage = Stage(context, where, tar, saved)
        checks += stage.fill(targets)
        parts = stage.arrange(targets, include)
    except BaseException:
        _discard(context, where, paths, absent)
        raise
    return _swap_all(context, where, options, parts, checks)


def _swap_all(
    context: EngineContext, where: Place, options: RestoreOptions, parts: Sequence[Parts], checks: list[str]
) -> RestoreOutcome:
    job = context.run.job
    names = (f"{PREFIX}new-{job}", f"{PREFIX}old-{job}", context.run.id, "restore")
    kept = []
    for each in parts:
        for part in each.parts:
            context.check_lease()
            what = f"moving the files of {part.path}"
            run_script(context, where, SWAP, part.path, *names, part.stay, what=what)
            kept.append(f"{part.path}/{PREFIX}old-{job}")
        context.reporter.emit(StepDone("restore", f"{each.folder} has the restored files"))
    if not options.keep_old:
        kept = _delete(context, where, kept)
    return RestoreOutcome(tuple(each.folder for each in parts), kept=tuple(kept), checks=tuple(checks))


def _delete(context: EngineContext, where: Place, folders: Sequence[str]) -> list[str]:
    """Delete the replaced files; returns the folders that stayed.

    Their marks go first, so that no undo brings back what is left of them.
    """
    unmarked = capture(context, where, ["rm", "-f", "--", *(f"{one}/{PREFIX}run" for one in folders)])
    stayed = []
    for one in folders:
        answer = capture(context, where, wiping(one)) if unmarked.exit_status == 0 else unmarked
        if answer.exit_status != 0:
            stayed.append(one)
            text = f"{one} in {where} could not be deleted completely: {answer.stderr.strip()}"
            context.reporter.emit(Warned("restore.old_stayed", text))
    return stayed


def run_script(context: EngineContext, where: Place, script: str, folder: str, *words: str, what: str) -> str:
    """Run a script on a directory and return its output."""
    answer = capture(context, where, ["sh", "-c", script, "sh", folder, *words])
    if answer.exit_status == _CLOSED:
        raise Refused(
            f"{what} in {where} cannot begin: {answer.stderr.strip()}",
            hint="make it one (chmod u+w), or run this as root; then run the same command again",
            code="restore.files",
        )
    if answer.exit_status != 0:
        raise RunFailed(
            f"{what} in {where} stopped (status {answer.exit_status}): {answer.stderr.strip()}",
            hint="run the same command again: it finishes or reverts the interrupted restore",
            code="restore.files",
        )
    return answer.stdout.decode("utf-8", "replace")


def check_rights(context: EngineContext, where: Place, parts: Sequence[Part]) -> list[str]:
    """Notes for the plan. Raises Refused if the moves would stop halfway for lack of rights."""
    notes = []
    for part in parts:
        said = run_script(context, where, _RIGHTS, part.path, part.stay, what=f"reading {part.path}")
        foreign, _, fixed = said.partition("/")
        if fixed:
            raise Refused(
                f"{part.path}/{fixed} in {where} belongs to another user and cannot be moved",
                hint="run this as root there, or give it to the user who restores (chown)",
                code="restore.files",
            )
        if foreign:
            notes.append(f"{part.path} belongs to another user: its own mode and attributes stay as they are")
    return notes


def recover_interrupted(context: EngineContext, where: Place, folders: Sequence[str]) -> list[str]:
    """Finish or revert interrupted restores. The lease excludes running ones."""
    said = []
    for folder in folders:
        context.check_lease()
        answer = run_script(context, where, _RECOVER, folder, what=f"recovering {folder}")
        said += [f"{folder}: {line}" for line in answer.splitlines()]
    for text in said:
        context.reporter.emit(StepDone("restore", text))
    return said


def _discard(context: EngineContext, where: Place, folders: Sequence[str], created: Sequence[str]) -> None:
    try:
        for folder in folders:
            for name in ("new", "new-tree"):
                capture(context, where, wiping(f"{folder}/{PREFIX}{name}-{context.run.job}"))
        if created:
            capture(context, where, ["rmdir", "--", *created])
    except HastewardError as error:
        context.reporter.emit(Warned("restore.left", f"{error.message}; the next restore removes it"))


def _check_names(saved: Saved, options: RestoreOptions, folders: Sequence[str]) -> None:
    unknown = [folder for folder in folders if folder not in saved.sizes]
    if unknown or options.databases:
        raise InvalidInput(
            f"the snapshot has no directory {', '.join(unknown) or ', '.join(options.databases)}",
            hint=f"name one that it has with --path: {', '.join(saved.sizes)}",
            code="restore.no_such_database",
        )


def _check_target(context: EngineContext, where: Place, saved: Saved, target: Target, *, force: bool) -> str:
    """The state of the live directory, as `measure` gives it. Raises if it cannot take the files."""
    path, elsewhere = target.path, target.path != target.folder
    _, state = measure(context, where, path, sized=False)
    if state == "absent" and not elsewhere:
        raise InvalidInput(
            f"there is no directory {path} in {where}", hint="create it, empty", code="files.absent"
        )
    if elsewhere and not (state or force or target.wanted.include):
        raise Refused(
            f"{path} in {where} is not empty, and the restore would replace all that is in it",
            hint="name a new directory with --into, or give --force",
            code="restore.not_empty",
        )
    # how large a part of it is shows only when it is read
    needed = 0 if target.wanted.include else round(saved.sizes[target.folder] * _ROOM)
    said = run_script(context, where, _SPACE, path, what=f"reading {path}")
    if said.startswith("/"):
        raise InvalidInput(
            f"{path} cannot be created in {where}: {said} is no directory that can be written",
            hint="name another one with --into",
            code="files.absent",
        )
    free = _free(said, path)
    if free < needed:
        raise Refused(
            f"{path} has {human(free)} free; the restore needs {human(needed)} beside the live files",
            hint="enlarge the volume, or free some space on it",
            code="restore.space",
        )
    return state


def _notes(
    saved: Saved, where: Place, tar: Tar, targets: Sequence[Target], states: Mapping[str, str]
) -> Iterator[str]:
    """What the plan says of the live directories. Raises Refused if their tar would damage files."""
    for target in targets:
        if target.path != target.folder:
            yield f"{target.folder} goes to {target.path}"
        if states[target.path] == "swapping":
            yield f"a restore of {target.path} was interrupted; it is finished or reverted first"
        yield from (f"{one} is a separate volume and is restored too" for one in target.parts.volumes)
        for one in target.parts.left:
            yield f"{one} is mounted or closed and cannot be replaced: it is left as it is"
    if saved.catalog.get("tar") == GNU:
        special = [name_of(one) for one in saved.catalog.get("special") or ()]
        yield from check_readable(tar, where, special=any(one.folder in special for one in targets))
    if saved.tree and not is_here(where):
        yield from check_readable(tar, where, special=False)
        yield f"restic's tar for {where} has no pipes and no devices, and hard links become separate files"


def _notes_on_content(
    saved: Saved, targets: Sequence[Target], include: Sequence[str], exclude: Sequence[str]
) -> Iterator[str]:
    if skipped := [name for name in saved.sizes if all(name != one.folder for one in targets)]:
        yield f"in the snapshot, but not restored: {', '.join(skipped)}"
    if include:
        yield f"only what matches {', '.join(include)} is replaced"
    if exclude:
        yield f"what matches {', '.join(exclude)} is not restored, and stays where it is"
    if changed := saved.catalog.get("changed"):
        yield f"changed during the backup: {some_of(changed)}"
    if as_files := saved.catalog.get("sqlite_as_files"):
        yield f"SQLite databases that were saved as files, and may be inconsistent: {some_of(as_files)}"


def _plan(
    context: EngineContext,
    cluster: ClusterRef,
    where: Place,
    source: RestoreSource,
    options: RestoreOptions,
    *,
    states: Mapping[str, str],
    notes: list[str],
) -> Plan:
    job = context.run.job
    steps = [Step("finish or revert an interrupted restore", Reversal.REVERSIBLE)]
    steps += [Step(f"extract {path} into {path}/{PREFIX}new-{job}", Reversal.REVERSIBLE) for path in states]
    steps += [Step(f"move the entries of {path}", Reversal.REVERSIBLE) for path in states]
    kept = f"kept in {PREFIX}old-{job}" if options.keep_old else "DELETED after the move"
    gives_up = tuple(f"the files in {path} ({kept})" for path, state in states.items() if state != "absent")
    notes = ["stop the programs that use the directory: the entries are moved one by one", *notes]
    title = f"restore snapshot {source.snapshot_id[:8]} of {source.manifest.started} into {cluster}, {where}"
    return Plan(title, tuple(steps), gives_up, tuple(notes))


def _free(printed: str, folder: str) -> int:
    """The free bytes in the output of ``df -P -k``. Raises RunFailed if it cannot be parsed."""
    try:
        return int(printed.splitlines()[1].split()[-3]) * 1024
    except (IndexError, ValueError) as error:
        raise RunFailed(f"the free space of {folder} could not be read", code="files.room") from error
