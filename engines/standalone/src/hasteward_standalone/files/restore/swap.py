"""Exchanges the entries of a directory with those of a folder in it. Nothing else moves live files.

A mount point cannot be renamed, so its entries are moved: the old ones into ``.hasteward-old-JOB``, which is
closed to other users because it may be in a web root, and then the new ones in. Meanwhile ``.hasteward-swap``
records what moves where, so that the next run can finish or revert an interrupted swap.

In the folder with the old entries, ``.hasteward-run`` names the run, and says that they are whole. If only
some entries were replaced, ``.hasteward-paths`` lists them, and ``.hasteward-scope`` has the rest of their
`SwapScope`. ``.hasteward-own`` carries the owner, mode and attributes of the directory itself if it is a
folder, and else marks its parent as the one that does. ``.hasteward-count`` tells whether files were taken
out since.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from hasteward import (
    Algorithm,
    Captured,
    EngineContext,
    GivenUp,
    Place,
    Plan,
    Refused,
    Reversal,
    RunFailed,
    Step,
    StepDone,
    Unproven,
    Warned,
    capture,
    located,
    upload,
)
from hasteward_standalone.files.collect.mounts import DirectoryPart
from hasteward_standalone.files.collect.scripts import changing_argv
from hasteward_standalone.files.collect.shell import (
    NEXT_PATH,
    QUEUE,
    WIPE,
    path_lines,
    paths_in,
    printable_name,
    script_output,
)
from hasteward_standalone.files.collect.tar import SHELL
from hasteward_standalone.files.facts import Traces
from hasteward_standalone.files.plan.scope import SwapScope
from hasteward_standalone.files.restore.site import STORE

#: exit statuses of a swap that has changed nothing
_REVERTED, _NOT_WRITABLE = 3, 4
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
#: Counts the files of a folder, without SQLite's sidecars: they vanish when somebody merely opens a database.
_COUNT = r"""count() {
  (trap 'exit 143' TERM PIPE; cd -- "$1" && find . -xdev -name '.hasteward-*' -prune -o ! -type d \
    ! -name '*-wal' ! -name '*-shm' ! -name '*-journal' -print 2>/dev/null | wc -l)
}
"""
_MISSING = f"""{_COUNT}read -r kept 2>/dev/null <"$1/.hasteward-count"
case $kept in '' | *[!0-9]*) echo 0 ;; *) echo $((kept - $(count "$1"))) ;; esac"""
# The marker says "out" before the first old entry moves and "in" after the last one, so it tells where every
# entry belongs. A move is a rename on one volume and is atomic. Prints what the user has to be told.
# The live directory is incomplete meanwhile, so `move` only queues, and one mv serves many entries.
# It has a single destination, so each directory in which only some entries are replaced takes its own.
# shellcheck disable=SC2086  # $x and $c are lists of options
_MOVES = r"""
cd -- "$1" || exit 9
stay=/ into=
there() { [ -e "$1" ] || [ -L "$1" ]; }
folder() { [ -d "$1" ] && [ ! -L "$1" ]; }
database() { [ -f "$1" ] && [ "$(trap : TERM; head -c 15 "$1" | tr -d '\000')" = 'SQLite format 3' ]; }
flush() { sync -f . 2>/dev/null || sync; }
say() {
  echo "$1 $from $old $mark" >.hasteward-swap.tmp && flush &&
    mv -f .hasteward-swap.tmp .hasteward-swap && flush
}
own() { # FROM TO: copy owner, mode and attributes of the directory itself
  tar -C "$1" $x $c --numeric-owner --exclude='./?*' -cf - . | tar -C "$2" $x --numeric-owner -xpf -
}
adopt() { # FOLDER: only its owner and root may change the directory itself
  [ -e "$1/.hasteward-own" ] && { [ -O . ] || [ "$(id -u)" = 0 ]; } || return 0
  if [ -d "$1/.hasteward-own" ]; then own "$1/.hasteward-own" .; else own "$1" .; fi || return
  share . || :
}
change_opened() { # MODE: of the directories in .hasteward-open, whether they have moved or not
  { read -r here yonder; names=$(cat)/; } <.hasteward-open
  while case $names in ?*//*) ;; *) false ;; esac; do
    name=${names%%//*} names=${names#*//} at=$here
    [ -d "$at/$name" ] || at=$yonder
    ! folder "$at/$name" || queue "$at/$name"
    ! full || dequeue chmod "$1" -- || return
  done
  dequeue chmod "$1" --
}
open() { # ENTRY...: make read-only directories writable, because a move rewrites their ".."
  names=
  for e; do ! folder "$e" || [ -w "$e" ] || [ ! -O "$e" ] || names=$names${e#"$origin"/}//; done
  [ -n "$names" ] || return 0
  printf '%s %s\n%s' "$origin" "$goal" "${names%/}" >.hasteward-open && flush && change_opened u+w
}
close() {
  [ -e .hasteward-open ] || return 0
  change_opened u-w || exit 5
  rm -f .hasteward-open
}
settled() { # ENTRY...: whether each has left or vanished, or was not to replace what is in its way
  for e; do ! there "$e" || { [ "$flag" = -n ] && there "$into/${e##*/}"; } || return; done
}
deliver() { # ENTRY...
  [ -d "$into" ] || mkdir -p -- "$into" || return
  open "$@" && { mv "$flag" -- "$@" "$into"/ || settled "$@"; } || { close; return 1; }
  close
}
drain() { dequeue deliver; }
move() { # FROM TO PATH [FLAG]: before FROM or FLAG changes, the caller drains
  to=$2/$3
  [ "${to%/*}" = "$into" ] && ! full || drain || return
  origin=$1 goal=$2 into=${to%/*} flag=${4:--f}
  queue "$1/$3"
}
move_over() { # what a program has made since the entries were moved out is set aside
  if there "$2/$3"; then
    move "$2" "$old/.hasteward-since" "$3" && drain || return
    printf '%s was made during the swap, and is kept in %s\n' "$3" "$old/.hasteward-since"
  fi
  move "$@" && drain
}
move_if_free() { # replaces nothing, follows no link, and puts no log beside another database
  up=./$3
  while up=${up%/*}; [ "$up" != . ]; do ! there "$2/$up" || folder "$2/$up" || return 0; done
  ! there "$2/$3" || return 0
  case $3 in *-wal | *-shm | *-journal)
    if [ -f "$1/${3%-*}" ] || [ -f "$2/${3%-*}" ]; then # it follows its database at once, or stays with it
      drain && { database "$1/${3%-*}" || { move "$@" -n && drain; }; }
      return
    fi ;;
  esac
  move "$@" -n
}
each() { # ACTION FROM TO: for the listed paths, or without a list for every entry except hasteward's own
  list=$old/.hasteward-paths
  [ -d "$old" ] || list=$from/.hasteward-paths
  if [ -f "$list" ]; then
    while next_path; do ! there "$2/$p" || "$@" "$p" || return; done <"$list"
  else
    for entry in "$2"/* "$2"/.[!.]* "$2"/..?*; do
      p=${entry#"$2"/}
      case $p in .hasteward-*) continue ;; esac
      case $stay in *"/$p/"*) continue ;; esac
      ! there "$entry" || "$@" "$p" || return
    done
  fi
  drain
}
line() { # as `next_path` reads it; a database with its sidecars
  for end in '' -wal -shm -journal; do
    printf '%s\n' "$3$end" | LC_ALL=C sed 's/\\/\\\\/g; $!s/$/\\n/' | tr -d '\n'
    echo
    database "$1/$3" || break
  done
}
blocked() { # FOLDER: whether entries could not leave it. They become its list, for an undo
  rest=$(each line "$1" . | LC_ALL=C sort -u)
  [ -n "$rest" ] || return
  printf '%s\n' "$rest" >"$1/.hasteward-next" && rm -f -- "$1/.hasteward-scope" "$1/.hasteward-count" &&
    mv -f -- "$1/.hasteward-next" "$1/.hasteward-paths" || exit 5
  printf 'made since the swap stopped, and not replaced: %s\n' \
    "$(head -n 5 "$1/.hasteward-paths" | tr '\n' ' ')"
}
bare() { # FOLDER: whether it has nothing but directories, and files of ours
  [ -r "$1" ] && [ -x "$1" ] || return
  for entry in "$1"/* "$1"/.[!.]* "$1"/..?*; do
    if folder "$entry"; then bare "$entry" || return; continue; fi
    case ${entry##*/} in .hasteward-*) ;; *) ! there "$entry" || return ;; esac
  done
}
conclude() { # FOLDER that the entries have left
  flush
  rm -f .hasteward-swap || exit 5
  folder "$1" || return 0
  if [ ! -e "$1/.hasteward-run" ] && bare "$1"; then wipe "$1"
  else echo "what was not put back is kept in $1"; fi
  return 0
}
revert() {
  rm -f .hasteward-swap.tmp
  if folder "$old"; then
    each move_if_free "$old" . || exit 8
    ! blocked "$old" || echo "$mark" >"$old/.hasteward-run" || exit 5
  fi
  conclude "$old"
}
finish() {
  blocked "$from" || rm -f -- "$from/.hasteward-run" || exit 5
  case $from in .hasteward-new-*) wipe "$from" || exit 5 ;; esac
  ! folder "$old" || echo "$mark" >"$old/.hasteward-run" || exit 5
  conclude "$from"
  ! folder "$old" || count "$old" >"$old/.hasteward-count" || :
}
"""
#: the arguments are the fields of `Swap`
_SWAP = r"""from=$2 old=$3 mark=$4 stay=$5 next=$2/.hasteward-next-${4%% *}
prepare() {
  mkdir -- "$old/.hasteward-own" && own . "$old/.hasteward-own" || return
  if [ -f "$next" ]; then
    head -n 1 "$next" >"$old/.hasteward-scope" && tail -n +2 "$next" >"$old/.hasteward-paths"
    return
  fi
  for file in "$from/.hasteward-scope" "$from/.hasteward-paths"; do
    [ ! -f "$file" ] || cp -- "$file" "$old"/ || return
  done
}
enter() { # the directories above the listed paths must be writable, and no links
  last=.
  while next_path; do
    p=./$p d=${p%/*}
    [ "$d" != "$last" ] && last=$d && [ "$d" != . ] || continue
    [ ! -d "$from/$d" ] || [ -w "$from/$d" ] || chmod u+w -- "$from/$d"
    until there "$d"; do d=${d%/*}; done
    up=$d
    while [ "$up" != . ] && folder "$up"; do up=${up%/*}; done
    [ "$up" = . ] && [ -w "$d" ] && [ -x "$d" ] ||
      { printf '%s is not a writable directory\n' "$(pwd -P)${d#.}" >&2; return 1; }
  done <"$old/.hasteward-paths"
}
make_room() { # one mkdir makes the directories for all the entries that will move out
  last=.
  while next_path; do
    p=./$p d=${p%/*}
    [ "$d" != "$last" ] && there "$p" || continue
    last=$d
    queue "$old/$d"
    ! full || dequeue mkdir -p -- || return
  done <"$old/.hasteward-paths"
  dequeue mkdir -p --
}
[ -e .hasteward-swap ] && exit 6
folder "$from" || { echo "$from is gone" >&2; exit 3; }
mkdir -m 700 -- "$old" || exit 3
prepare || { wipe "$old"; exit 3; }
if [ -f "$old/.hasteward-paths" ]; then
  enter || { wipe "$old"; exit 4; }
  make_room || { wipe "$old"; exit 3; }
fi
say out && { [ -z "$6" ] || store . "$6"; } && each move . "$old" && say in || { revert; exit 3; }
# The directory gets its mode last. Until then, it must not show files that this mode hides.
if [ -f "$from/.hasteward-own" ]; then
  case $(stat -c %a "$from") in *00) chmod go= . ;; *0) chmod o= . ;; esac 2>/dev/null
fi
if each move_if_free "$from" . && each move_over "$from" . && adopt "$from"; then finish; exit 0; fi
each move_if_free . "$from" && say out || exit 8
# what was live, if only for a moment, may have been written to
case $from in .hasteward-new-*) chmod 700 "$from"; mv -- "$from" "$old-failed" ;; esac
adopt "$old"
revert
exit 3
"""
#: People and programs may have worked since the kill, so whatever is live stays.
_RECOVER = r"""rm -f .hasteward-swap.tmp
close
if [ -e .hasteward-swap ]; then
  read -r way from old run kind <.hasteward-swap
  mark="$run $kind"
  case $from$old in */*) way= ;; esac
  [ ! -L "$from" ] && [ ! -L "$old" ] || way=
  [ ! -d "$old" ] || [ -x "$old" ] || { echo "$old belongs to another user" >&2; exit 6; }
  case "$way $from $old $kind" in
    'out .hasteward-'*' .hasteward-old-'*' '?*) echo "reverted an interrupted ${kind%% *}"
      revert ;;
    'in .hasteward-'*' .hasteward-old-'*' '?*) echo "finished an interrupted ${kind%% *}"
      each move_if_free "$from" . && adopt "$from" || exit 8
      finish ;;
    *) echo '.hasteward-swap cannot be read' >&2; exit 6 ;;
  esac
fi
for left in .hasteward-new-*; do
  folder "$left" && wipe "$left" && echo "removed $left, left by an interrupted restore"
done
for left in .hasteward-old-*; do
  folder "$left" && [ ! -e "$left/.hasteward-run" ] && bare "$left" && wipe "$left"
done
exit 0
"""
_RESUME = "run the same command again: it finishes or reverts the interrupted swap"
_SCOPE = """cd -- "$1" || exit
[ -f .hasteward-paths ] || exit 0
if [ -f .hasteward-scope ]; then cat .hasteward-scope; else echo '[[], [], ""]'; fi && cat .hasteward-paths"""


class Rollback(NamedTuple):
    """The values of `Swap.old` and `Swap.mark` for the swap that reverts a finished swap."""

    old: str
    mark: str


@dataclass(frozen=True, slots=True)
class Swap:
    """One exchange in `part`: the live entries go to the folder `old`, and the entries of `source` move in.

    `mark` is ``RUN restore`` or ``RUN undo UNDONE_RUN``. `record` is stored before the first move.
    """

    part: DirectoryPart
    source: str
    old: str
    mark: str
    rollback: Rollback
    record: str = ""


def swap_all(
    context: EngineContext,
    where: Place,
    swaps: Sequence[Swap],
    *,
    what: str,
    reverted: Callable[[], None] = lambda: None,
) -> None:
    """Run all swaps or none: if a swap fails cleanly, revert the earlier swaps, call `reverted`, and raise.

    After any other failure, the next run recovers. `what` is for messages, with ``{}`` for the directory.
    """

    def run(swap: Swap) -> Captured:
        """Run the script for one swap, and report each line that it prints as a warning."""
        path = swap.part.path
        try:
            answer = _run_script(
                context, where, _SWAP, path, swap.source, swap.old, swap.mark, swap.part.stay, swap.record
            )
        except BaseException:  # Neither a signal nor a lost connection says by itself how far the swap got.
            context.reporter.emit(Warned("restore.left", f"{path} may be half swapped; {_RESUME}"))
            raise
        for line in answer.stdout.decode("utf-8", "replace").splitlines():
            context.reporter.emit(Warned("restore.left", f"{path}: {line}"))
        return answer

    for number, swap in enumerate(swaps):
        answer = run(swap)
        doing = f"{what.format(swap.part.path)} {located(where)}"
        if answer.exit_status not in {_REVERTED, _NOT_WRITABLE}:
            _require_success(answer, doing)
            continue
        for done in reversed(swaps[:number]):
            reverse = replace(
                done, source=done.old, old=done.rollback.old, mark=done.rollback.mark, record=""
            )
            _require_success(run(reverse), doing)
        reverted()
        if answer.exit_status == _NOT_WRITABLE:
            raise Refused(
                f"{doing} cannot begin, and nothing was moved: {answer.stderr.strip()}",
                hint="make the directory writable (chmod u+w), or run this as root;"
                " then run the same command again",
                code="restore.files",
            )
        raise RunFailed(
            f"{doing} stopped, and was reverted: {answer.stderr.strip()}",
            hint="remove the cause, then run the same command again",
            code="restore.files",
        )


def with_recovery(plan: Plan, directories: Mapping[str, Traces]) -> Plan:
    """Return `plan`, preceded by the steps that finish or revert interrupted swaps and remove leftovers.

    The steps say "unfinished" rather than "interrupted", because in Kubernetes that run may still be at work.
    """
    half_swapped = [path for path, traces in directories.items() if traces.half]
    steps = []
    gives_up = list(plan.gives_up)
    for path in half_swapped:
        steps.append(Step(f"finish or revert the unfinished swap in {path}", Reversal.REVERSIBLE))
        files = f"the files in {path}"
        if files not in plan.replaced:
            gives_up.append(GivenUp(files, "half swapped; missing ones are moved in"))
    for path, traces in directories.items():
        for folder in traces.leftovers:
            steps.append(
                Step(f"remove {path}/{folder.name}, of an unfinished restore", Reversal.FORWARD_ONLY)
            )
    return replace(plan, steps=(*steps, *plan.steps), gives_up=tuple(gives_up))


def recover(context: EngineContext, where: Place, directories: Mapping[str, Traces]) -> list[str]:
    """Finish or revert interrupted swaps, remove leftovers, and return what was done.

    The caller holds the lock, so none of these swaps is still running.
    """
    done = []
    for path, traces in directories.items():
        # A kept folder that is not marked with its run is incomplete, and is removed if it has no files.
        if traces.half or traces.leftovers or not all(folder.run for folder in traces.kept):
            answer = _run_script(context, where, _RECOVER, path)
            _require_success(answer, f"recovering {path} {located(where)}")
            done += [
                f"{path}: {line.strip()}" for line in answer.stdout.decode("utf-8", "replace").splitlines()
            ]
    for text in done:
        context.reporter.emit(StepDone("restore", text))
    return done


def _run_script(context: EngineContext, where: Place, script: str, *words: str) -> Captured:
    """Run a script with the swap's shell functions, and with `words` as its arguments.

    It is sent on standard input, because it is too long for the URL of an exec. It is wrapped in braces, so
    that nothing runs if only a part arrives.
    """
    context.check_lease()
    # shellcheck shell=sh
    feed = f"{{\n{SHELL}{WIPE}{NEXT_PATH}{QUEUE}{STORE}{_COUNT}{_MOVES}{script}}}"
    return capture(context, where, changing_argv('eval "$(cat)"; exit 9', *words), feed=feed)


def _require_success(answer: Captured, doing: str) -> None:
    if answer.exit_status != 0:
        raise RunFailed(
            f"{doing} stopped (status {answer.exit_status}): {answer.stderr.strip()}",
            hint=_RESUME,
            code="restore.files",
        )


def limit_swap(
    context: EngineContext, where: Place, source: str, scope: SwapScope, algorithm: Algorithm
) -> None:
    """Write `scope` into the folder `source`, so that this run's swap moves only these paths."""
    head = json.dumps([scope.complete, scope.exclude, scope.below]).encode()
    argv = changing_argv('cat >"$1"', f"{source}/.hasteward-next-{context.run.id}")
    chunks = [head + b"\n" + path_lines(scope.paths)]
    upload(context, where, argv, chunks, what=f"the list of files for {source}", algorithm=algorithm)


def scope_of(context: EngineContext, where: Place, kept: str) -> SwapScope | None:
    """Read which entries the swap that made the folder `kept` was limited to; None if it took all."""
    head, _, lines = script_output(context, where, _SCOPE, kept).partition("\n")
    if not head:
        return None
    try:
        complete, exclude, below = json.loads(head)
        return SwapScope(paths_in(lines), tuple(complete), tuple(exclude), below)
    except (ValueError, TypeError) as error:
        raise Unproven(f"{kept}/.hasteward-scope {located(where)} cannot be read") from error


def missing_from(context: EngineContext, where: Place, kept: str) -> int:
    """Return how many files the folder `kept` has lost since its swap; 0 if no count was recorded."""
    return max(0, int(script_output(context, where, _MISSING, kept)))


def added_to(context: EngineContext, where: Place, kept: str) -> int:
    """Return how many files the folder `kept` has gained since its swap.

    The files are counted, because a file that is moved in keeps its old modification time.
    """
    return max(0, -int(script_output(context, where, _MISSING, kept)))


def check_permissions(context: EngineContext, where: Place, parts: Sequence[DirectoryPart]) -> list[str]:
    """Raise Refused if the user may not move an entry, because the swap would then stop halfway.

    Return a note for the plan on each directory that belongs to another user.
    """
    notes = []
    for part in parts:
        foreign, _, immovable = script_output(context, where, _RIGHTS, part.path, part.stay).partition("/")
        if immovable:
            raise Refused(
                f"{part.path}/{printable_name(immovable)} {located(where)} belongs to another user and"
                " cannot be moved",
                hint="run this as root there, or give it to the user who restores (chown)",
                code="restore.files",
            )
        if foreign:
            notes.append(f"{part.path} belongs to another user: its own mode and attributes stay as they are")
    return notes
