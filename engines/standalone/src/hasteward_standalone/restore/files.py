"""Restores directories: extracts beside the live files, on the same volume, then moves every entry.

A mount point cannot be renamed, so its entries are moved: the old ones into ``.hasteward-old-JOB``, the new
ones out of ``.hasteward-new-JOB``. Meanwhile ``.hasteward-swap`` records what moves where and for which run,
so that the next restore can finish or revert an interrupted one. Replaced entries are marked with their run
(``.hasteward-run``), by which `files_undo` finds them. The owner, mode and attributes of the directory itself
are restored as well: ``.hasteward-own`` carries them if it is a folder, and else marks its parent as the one
that does. The folder with the old entries is closed to other users, because it may be in a web root.

A volume mounted inside the directory is handled as a directory of its own (`collect.mounts`), and so is every
directory above it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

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
    Section,
    Step,
    StepDone,
    Warned,
    capture,
    end_orphans,
    upload,
)
from hasteward_sql.formatting import human
from hasteward_standalone.collect.files import PREFIX, WIPE, measure, wiping
from hasteward_standalone.collect.mounts import Part, Parts, find_parts
from hasteward_standalone.collect.tar import GNU, SHELL, check_readable, find_tar
from hasteward_standalone.resources import folder as name_of
from hasteward_standalone.restore.spread import spread

_ROOM = 1.1
#: not with -C, which takes a backslash for an escape
_EXTRACT = """n=$1; shift
unset TAR_OPTIONS
mkdir -- "$n" && cd -- "$n" && exec tar "$@" --numeric-owner -xpf -"""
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
    + r"""
cd -- "$1" || exit 9
stay=${6:-/}
own() { # FROM TO: copy owner, mode and attributes of the directory itself
  tar -C "$1" $x $c --numeric-owner --exclude='./?*' -cf - . | tar -C "$2" $x --numeric-owner -xpf -
}
unmark() { rmdir -- "$1/.hasteward-own" 2>/dev/null || rm -f -- "$1/.hasteward-own" 2>/dev/null; }
close() { # make the directory that `move` has opened read-only again, whether it has moved or not
  [ -e .hasteward-open ] || return 0
  { read -r here there; name=$(cat); } <.hasteward-open
  case $name in ?*/)
    [ -d "$here/$name" ] || here=$there
    chmod u-w -- "$here/$name" || exit 5 ;;
  esac
  rm -f .hasteward-open
}
move() { # FROM TO: move every entry except hasteward's own
  for e in "$1"/* "$1"/.[!.]* "$1"/..?*; do
    [ -e "$e" ] || [ -L "$e" ] || continue
    case ${e##*/} in .hasteward-*) continue ;; esac
    case $stay in *"/${e##*/}/"*) continue ;; esac
    if [ -d "$e" ] && [ ! -L "$e" ] && [ ! -w "$e" ] && [ -O "$e" ]; then # a move rewrites its ".."
      printf '%s %s\n%s/' "$1" "$2" "${e##*/}" >.hasteward-open && flush && chmod u+w -- "$e" || exit 8
    fi
    mv -f -- "$e" "$2"/ || { close; exit 8; }
    close
  done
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
mkdir -m 700 -- "$3" && mkdir -- "$3/.hasteward-own" && own . "$3/.hasteward-own" || exit 5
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
) -> RestoreOutcome:
    """Check, show the plan, extract beside the live files, compare the digest, move."""
    # older backups have the name of a directory as it was typed
    sections = {name_of(one.name): one for one in source.manifest.sections if one.kind == "files"}
    folders = [name_of(folder) for folder in folders]
    notes = _check(context, where, sections, options, folders)
    job, tar = context.run.job, find_tar(context, where)
    if source.manifest.catalog.get("tar") == GNU:
        special = [name_of(one) for one in source.manifest.catalog.get("special") or ()]
        notes += check_readable(tar, where, special=any(folder in special for folder in folders))
    parts = [find_parts(context, where, folder) for folder in folders]
    notes += [f"{one} is a separate volume and is restored too" for each in parts for one in each.volumes]
    notes += [
        f"{one} is mounted or closed and cannot be replaced: it is left as it is"
        for each in parts
        for one in each.left
    ]
    notes += check_rights(context, where, [part for each in parts for part in each.parts])
    if not context.approve(_plan(cluster, where, source, options, folders=folders, notes=notes, job=job)):
        return RestoreOutcome(planned_only=True)
    end_orphans(context, where)
    paths = [part.path for each in parts for part in each.parts]
    checks = recover_interrupted(context, where, paths)
    context.reporter.emit(PhaseStarted("restore", "extracting beside the live files"))
    try:
        for section, chunks in source.read([sections[folder].key for folder in folders]):
            context.check_lease()
            new = f"{name_of(section.name)}/{PREFIX}new-{job}"
            argv = ["sh", "-c", _EXTRACT, "sh", new, *tar.extract]
            what = f"the files of {section.name}"
            same = tar.algorithm == section.algorithm
            given, known = (chunks.fed(), section.fed_digest) if same else (chunks, "")
            proof = upload(context, where, argv, given, what=what, algorithm=tar.algorithm, known=known)
            checks.append(f"{section.name}: {proof.length} bytes, digest verified")
        parts = [spread(context, where, each, f"{PREFIX}new-{job}") for each in parts]
    except BaseException:
        _discard(context, where, paths)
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


def _discard(context: EngineContext, where: Place, folders: Sequence[str]) -> None:
    try:
        for folder in folders:
            capture(context, where, wiping(f"{folder}/{PREFIX}new-{context.run.job}"))
    except HastewardError as error:
        context.reporter.emit(Warned("restore.left", f"{error.message}; the next restore removes it"))


def _check(
    context: EngineContext,
    where: Place,
    sections: Mapping[str, Section],
    options: RestoreOptions,
    folders: Sequence[str],
) -> list[str]:
    have = list(sections)
    unknown = [folder for folder in folders if folder not in have]
    if unknown or options.databases:
        raise InvalidInput(
            f"the snapshot has no directory {', '.join(unknown) or ', '.join(options.databases)}",
            hint=f"name one that it has with --path: {', '.join(have)}",
            code="restore.no_such_database",
        )
    notes = []
    for folder in folders:
        _, trouble = measure(context, where, folder)
        if trouble == "absent":
            raise InvalidInput(
                f"there is no directory {folder} in {where}", hint="create it, empty", code="files.absent"
            )
        if trouble == "swapping":
            notes.append(f"a restore of {folder} was interrupted; it is finished or reverted first")
        needed = round(sections[folder].length * _ROOM)
        answer = capture(context, where, ["df", "-P", "-k", "--", folder])
        free = _free(answer.stdout.decode("utf-8", "replace"), folder)
        if free < needed:
            raise Refused(
                f"{folder} has {human(free)} free; the restore needs {human(needed)} beside the live files",
                hint="enlarge the volume, or free some space on it",
                code="restore.space",
            )
    skipped = [name for name in have if name not in folders]
    if skipped:
        notes.append(f"in the snapshot, but not restored: {', '.join(skipped)}")
    return notes


def _plan(
    cluster: ClusterRef,
    where: Place,
    source: RestoreSource,
    options: RestoreOptions,
    *,
    folders: Sequence[str],
    notes: list[str],
    job: str,
) -> Plan:
    steps = [Step("finish or revert an interrupted restore", Reversal.REVERSIBLE)]
    steps += [
        Step(f"extract {folder} into {folder}/{PREFIX}new-{job}", Reversal.REVERSIBLE) for folder in folders
    ]
    steps += [Step(f"move the entries of {folder}", Reversal.REVERSIBLE) for folder in folders]
    kept = f"kept in {PREFIX}old-{job}" if options.keep_old else "DELETED after the move"
    gives_up = tuple(f"the files in {folder} ({kept})" for folder in folders)
    notes = ["stop the programs that use the directory: the entries are moved one by one", *notes]
    title = f"restore snapshot {source.snapshot_id[:8]} of {source.manifest.started} into {cluster}, {where}"
    return Plan(title, tuple(steps), gives_up, tuple(notes))


def _free(printed: str, folder: str) -> int:
    """The free bytes in the output of ``df -P -k``. Raises RunFailed if it cannot be parsed."""
    try:
        return int(printed.splitlines()[1].split()[-3]) * 1024
    except (IndexError, ValueError) as error:
        raise RunFailed(f"the free space of {folder} could not be read", code="files.room") from error
