"""The directories that a restore, an undo or a discard works on: their state, their lock and their records.

The lock is a file ``.hasteward-lock-RUN-NONCE`` in each, which counts while its holder is alive. A run makes
its own first and then looks for others, also above and below, so of two runs at least one sees the other.
The directory itself is not locked, because applications do that (Badger, systemd-tmpfiles).
"""

from __future__ import annotations

import contextlib
import secrets
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from hasteward import (
    EngineContext,
    HostRef,
    Place,
    Refused,
    Restores,
    RunFailed,
    coprocess,
    located,
    outdated,
)
from hasteward_standalone.facts.patterns import Patterns
from hasteward_standalone.files.collect.mounts import DirectoryPart, DirectoryParts, find_parts
from hasteward_standalone.files.collect.scripts import changing_argv
from hasteward_standalone.files.collect.search import search
from hasteward_standalone.files.collect.shell import (
    LOCK_PREFIX,
    OLD_PREFIX,
    RECORD,
    RECORD_FILE,
    printable_name,
    run_restore_command,
)
from hasteward_standalone.files.collect.traces import HELD, RelatedTraces, lock_held, read_traces
from hasteward_standalone.files.facts import Traces

# shellcheck disable=SC2094  # the file is opened to be locked, and only its name is passed on
#: Arguments: "holds:" and the name of the file, then the directories. Answers each line with "held", "lost",
#: or the lock that was there first. Where no file can be made, no other run can restore either. A shell has
#: few descriptors, so each directory gets a nested call, whose caller saves and keeps its own.
_HOLD = rf"""{HELD}
name=${{1#holds:}} other=
shift
umask 022
trap : HUP PIPE TERM
serve() {{
  while read -r line; do
    answer=${{other:-held}}
    for file; do [ -e "$file" ] || answer=lost; done
    printf '%s\n' "$answer"
  done
  rm -f -- "$@"
}}
take() {{ # COUNT DIRECTORY... FILE...
  n=$1 d=$2
  shift
  [ "$n" != 0 ] && [ -z "$other" ] || {{ shift "$n"; serve "$@"; return; }}
  shift
  (set -C; : >"$d/$name") 2>/dev/null || {{ take $((n - 1)) "$@"; return; }}
  {{
    flock 9 2>/dev/null
    first=
    for e in "$d"/{LOCK_PREFIX}*; do
      [ "$e" != "$d/$name" ] || {{ first=1; continue; }}
      # of two that come at once, the first by name waits for the other to give way
      [ -z "$first" ] || ! held "$e" || sleep 1
      if held "$e"; then other="$n ${{e##*/}}"; else rm -f -- "$e"; fi
    done
    take $((n - 1)) "$@" "$d/$name"
  }} 9>>"$d/$name"
}}
take $# "$@"
"""
#: For scripts: stores the record $2 in the directory $1. Whoever may write the directory has to be able to,
#: so the folder gets its owner, and is open to its group if that may write. Nobody else can read it, because
#: it may be in a web root. One that cannot be written all the same can still be renamed.
STORE = rf"""share() {{
  [ ! -L "$1/{RECORD}" ] || return
  case $(stat -c %A "$1/") in
    ?????w*) chmod 2770 "$1/{RECORD}" ;;
    *) chmod 700 "$1/{RECORD}" ;;
  esac
  chown -h "$(stat -c %u:%g "$1/")" "$1/{RECORD_FILE}"
  chown -h "$(stat -c %u:%g "$1/")" "$1/{RECORD}" || chgrp -h "$(stat -c %g "$1/")" "$1/{RECORD}"
}} 2>/dev/null
store() {{
  r=$1/{RECORD}
  if [ -L "$r" ] || [ ! -d "$r" ] || [ ! -w "$r" ]; then
    [ ! -L "$r" ] && [ ! -e "$r" ] || mv -- "$r" "$r-${{2%% *}}" || return
    mkdir -m 700 -- "$r" || return
    share "$1"
  fi
  r=$1/{RECORD_FILE}
  rm -f -- "$r.tmp" && (umask 027; set -C; printf '%s\n' "$2" >"$r.tmp") &&
    {{ sync "$r.tmp" 2>/dev/null; mv -f -- "$r.tmp" "$r"; }} || {{ rm -f -- "$r.tmp"; return 1; }}
  share "$1" || :
}}
"""
_STORE_ALL = STORE + 'while [ $# != 0 ]; do [ ! -w "$1" ] || store "$1" "$2" || exit; shift 2; done'


@dataclass(frozen=True, slots=True)
class Site:
    """The state of the directories that a run works on, at the time when they were read.

    `staying` has, for each directory, the relative paths that hasteward needs, such as a repository.
    `exclude` has the patterns of the files that do not belong to the cluster. `files` has the names of the
    single files in each directory of which only these belong to it.
    """

    where: Place
    folders: Mapping[str, DirectoryParts]
    staying: Mapping[str, Sequence[str]]
    overlap: RelatedTraces
    exclude: Sequence[str] = ()
    files: Mapping[str, Sequence[str]] = field(default_factory=dict)

    @classmethod
    def read(
        cls,
        context: EngineContext,
        where: Place,
        folders: Mapping[str, Sequence[str]],
        exclude: Sequence[str] = (),
    ) -> Site:
        """Read the mounts, the repositories and the traces of restores in `folders`. Nothing is changed.

        Each folder comes with the names of its single files, or with none if all of it is meant.
        """
        files = {folder: names for folder, names in folders.items() if names}
        searches = {folder: search(context, where, folder, only=names) for folder, names in folders.items()}
        staying = {folder: searches[folder].staying for folder in folders}
        parts = {folder: find_parts(context, where, folder, staying[folder]) for folder in folders}
        parts |= {folder: parts[folder].limited_to(names) for folder, names in files.items()}
        paths = []
        for folder in folders:
            paths += [part.path for part in parts[folder].parts]
        for folder in folders:
            paths += [f"{folder}/{below}" for below in searches[folder].nested]
        return cls(where, parts, staying, read_traces(context, where, paths), exclude, files)

    def reread(self, context: EngineContext) -> Site:
        """Return a copy whose records, locks and kept folders have been read again."""
        return replace(self, overlap=read_traces(context, self.where, list(self.overlap.at)))

    @property
    def parts(self) -> dict[str, DirectoryPart]:
        """The separately swapped parts of all directories, by path."""
        by_path: dict[str, DirectoryPart] = {}
        for directory in self.folders.values():
            by_path |= {part.path: part for part in directory.parts}
        return by_path

    @property
    def traces(self) -> dict[str, Traces]:
        """The traces of restores in each part of the directories, by path.

        An excluded volume belongs to another cluster and is left out, unless a run of this directory has left
        a folder in it.
        """
        traces = {}
        for folder, parts in self.folders.items():
            # after("") gives all recorded runs.
            own_runs = self.overlap.at[folder].restores.after("")
            for part in parts.parts:
                part_traces = self.overlap.at[part.path]
                left = (*part_traces.kept, *part_traces.leftovers)
                is_own = any(kept.run in own_runs or kept.undoes in own_runs for kept in left)
                if is_own or not self.excludes(part.path):
                    traces[part.path] = part_traces
        return traces

    def excludes(self, path: str) -> bool:
        """Return whether the cluster leaves out the file or directory with this full path."""
        for folder in self.folders:
            if folder not in self.files and path.startswith(f"{folder}/"):
                return Patterns.of(self.exclude, folder).matches(path.removeprefix(f"{folder}/"))
        return False

    @property
    def records(self) -> dict[str, Restores]:
        """The histories of restores that a run must update, by path.

        Every directory is included, and a volume inside it only if it has a history already. A run adds
        itself to all of them, even if it changes only some directories, so that an undo can tell which run
        was the last.
        """
        records = {path: traces.restores for path, traces in self.traces.items()}
        return {path: record for path, record in records.items() if path in self.folders or record.entries}

    @property
    def needed(self) -> list[str]:
        """The full paths that stay in place because they are repositories, or hasteward needs them."""
        full_paths = []
        for folder, paths in self.staying.items():
            full_paths += [f"{folder}/{path}" for path in paths]
        return full_paths

    @property
    def notes(self) -> list[str]:
        """The notes that the plan of every restore and undo of these directories shows."""
        notes = ["stop the programs that use the directory: the entries are moved one by one"]
        if self.files.keys() == self.folders.keys():
            notes = ["stop the programs that use these files: they would go on with the replaced ones"]
        for path in self.needed:
            notes.append(f"{printable_name(path)} stays as it is: it is a repository, or hasteward needs it")
        return notes

    def free_name(self, job: str, *reserved: str) -> str:
        """Return an unused name for a folder with replaced files, from the run's start time `job`.

        Another run may have begun in the same second, so ``-2``, ``-3`` and so on are added if necessary.
        """
        taken = set(reserved)
        for traces in self.traces.values():
            taken.update(kept.name.removesuffix("-failed") for kept in traces.kept)
        name = f"{OLD_PREFIX}{job}"
        number = 1
        while name in taken:
            number += 1
            name = f"{OLD_PREFIX}{job}-{number}"
        return name

    @contextlib.contextmanager
    def locked(self, context: EngineContext) -> Iterator[tuple[EngineContext, Site]]:
        """Lock the directories. Yield a context whose `check_lease` checks the lock, and their current state.

        Lock files are used only on hosts. Raise Refused if another run works on the directories, or has done
        so since they were read.
        """
        with contextlib.ExitStack() as stack:
            locked_paths = []
            if isinstance(self.where, HostRef) and not self.where.scratch:
                locked_paths = sorted(self.parts)
                context = stack.enter_context(_hold_lock_files(context, self.where, locked_paths))
            folders = {folder: self.files.get(folder, ()) for folder in self.folders}
            current = Site.read(context, self.where, folders, self.exclude)
            if current.folders != self.folders:
                raise outdated(f"the mounts in {', '.join(self.folders)} have changed")
            current.overlap.require_free(locked_paths)
            for path, traces in current.traces.items():
                traces.restores.require_unchanged(self.overlap.at[path].restores)
                if traces.half != self.overlap.at[path].half:
                    raise outdated(f"another run has moved files of {path}")
            if current.overlap.last != self.overlap.last:
                raise outdated("a directory above or below was restored")
            yield context, current


def record_line(context: EngineContext, record: Restores) -> str:
    """Return the content of a directory's record file: this run's id, then the record of restores."""
    return f"{context.run.id} {record.text}"


def store_records(context: EngineContext, where: Place, records: Mapping[str, Restores]) -> None:
    """Write the record of restores into each directory. A directory that is not writable is skipped."""
    context.check_lease()
    argv = changing_argv(_STORE_ALL)
    for path, record in records.items():
        argv += [path, record_line(context, record)]
    failure = f"the record of restores cannot be written {located(where)}"
    run_restore_command(context, where, argv, failure, "check the free space of the volume")


@contextlib.contextmanager
def _hold_lock_files(context: EngineContext, where: HostRef, paths: Sequence[str]) -> Iterator[EngineContext]:
    """Keep a shell running that holds a lock file in each of `paths`, and yield a context that checks it.

    Raise Refused if another run was first. The shell then answers with the directory's position, counted from
    the end, and the name of the other lock file.
    """
    argv = ["sh", "-c", _HOLD, "sh", f"holds:{LOCK_PREFIX}{context.run.id}-{secrets.token_hex(4)}", *paths]

    def check() -> None:
        """Raise Refused if the shell that holds the lock has ended, or one of its lock files is gone."""
        context.check_lease()
        with contextlib.suppress(RunFailed):
            if holder.ask("") == "held":
                return
        raise Refused(
            f"this run has lost its lock on {', '.join(paths)} {located(where)}, and stops",
            hint="run the same command again",
            code="lock.lost",
        )

    with coprocess(context, where, argv, what="the lock") as holder:
        try:
            count, _, name = holder.ask("").partition(" ")
            if count.isdigit():
                raise lock_held(where, paths[-int(count)], name)
            yield replace(context, check_lease=check)
        finally:
            holder.end()  # if it were killed, it would leave its files
