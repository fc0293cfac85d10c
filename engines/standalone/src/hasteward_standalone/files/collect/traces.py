"""Reads the records, locks and folders of restores: in directories, and in those above and below them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from hasteward import EngineContext, Place, Refused, located
from hasteward_standalone.files.collect.shell import (
    LOCK_PREFIX,
    NEW_PREFIX,
    OLD_PREFIX,
    PREFIX,
    RECORD,
    RECORD_FILE,
    SWAP_MARKER,
    script_output,
)
from hasteward_standalone.files.facts import Traces

#: For scripts: whether the holder of the lock file $1 is alive. flock(1) fails silently only if it is. Where
#: either side lacks it, the holder is found among the processes; the brackets hide grep from itself.
HELD = r"""held() {
  [ -f "$1" ] && [ ! -L "$1" ] || return
  [ "$({ flock -sn 0; echo $?; } 2>&1 <"$1")" = 1 ] || grep -qs "holds[:]${1##*/}" /proc/[0-9]*/cmdline
}
"""
#: Everybody can write to a sticky directory, such as /tmp, so its traces are ignored for paths below it.
_READ = rf"""{HELD}
show() {{
  printf '\0%s\0' "$2"
  if [ -d "$1/{RECORD}" ] && [ ! -x "$1/{RECORD}" ]; then # its time stands in for its writer
    printf 'record at-%s\n' "$(stat -c %y "$1/{RECORD}" | tr ' ' _)"
  elif [ -f "$1/{RECORD_FILE}" ]; then
    printf 'record %s\n' "$(head -n 1 "$1/{RECORD_FILE}" | tr -d '\000')"
  fi
  for e in "$1"/{PREFIX}*; do
    n=${{e##*/}} mark=
    case $n in *[!A-Za-z0-9._-]*) continue ;; {LOCK_PREFIX}*) held "$e" && echo "lock $n" ;; esac
    [ -d "$e" ] && [ ! -L "$e" ] || continue
    case $n in
      {NEW_PREFIX}*) echo "new $n" ;;
      {OLD_PREFIX}*) [ ! -f "$e/{PREFIX}run" ] || read -r mark <"$e/{PREFIX}run"
        if [ -x "$e" ]; then echo "kept $n $mark"; else echo "closed $n"; fi ;;
    esac
  done
  [ ! -f "$1/{SWAP_MARKER}" ] || echo "half $(head -n 1 "$1/{SWAP_MARKER}")"
}}
for d; do show "$d"; done
for d; do
  until cd -P -- "$d/" 2>/dev/null; do [ -n "$d" ] || exit; d=${{d%/*}}; done
  d=$PWD
  while [ -n "${{d#/}}" ]; do [ -k "$d" ] || show "$d" "$d"; d=${{d%/*}}; done
done
exit 0"""


@dataclass(frozen=True, slots=True)
class RelatedTraces:
    """The traces of restores in some directories and in their parents.

    `at` has the requested directories by the given names. `around` has them and their parents by real path.
    """

    where: Place
    at: Mapping[str, Traces]
    around: Mapping[str, Traces]

    @property
    def all(self) -> dict[str, Traces]:
        """The traces of the requested directories and of their parents, by path."""
        return {**self.around, **self.at}

    @property
    def last(self) -> str:
        """The ids of the last runs in all these directories, as one string.

        It goes into `Plan.after`, so that a later restore or undo makes the plan outdated.
        """
        return " ".join(sorted({traces.restores.last for traces in self.all.values()} - {""}))

    @property
    def writers(self) -> set[str]:
        """The runs that last wrote the records of restores in these directories.

        Every restore and undo writes the record before it moves anything, so a new writer reveals such a run.
        """
        return {traces.writer for traces in self.all.values()} - {""}

    def require_free(self, ours: Iterable[str] = ()) -> None:
        """Raise Refused if another run holds a lock on one of the directories.

        `ours` are directories that this run has locked. All locks in them are ignored: they are either this
        run's, or belong to runs that have seen our lock and are giving up.
        """
        ignored: set[str] = set()
        for path in ours:
            ignored.update(self.at[path].running)
        for path, traces in self.all.items():
            if names := set(traces.running) - ignored:
                raise lock_held(self.where, path, min(names))


def lock_held(where: Place, path: str, name: str) -> Refused:
    """Return the error that says which run holds the lock file `name` in `path`."""
    return Refused(
        f"run {name.removeprefix(LOCK_PREFIX).rpartition('-')[0]} is working on {path} {located(where)}",
        hint=f"wait until it has ended; if it has lost its connection, delete {path}/{name}",
        code="lock.held",
    )


def read_traces(context: EngineContext, where: Place, paths: Sequence[str]) -> RelatedTraces:
    """Read the records, locks and folders of restores in `paths` and in their parents.

    A missing directory has no traces. The script prints `paths` first, in order and without their names.
    """
    _, *fields = script_output(context, where, _READ, *paths).split("\0")
    names = fields[::2]
    traces = [Traces.parse(text.splitlines()) for text in fields[1::2]]
    around = {name: directory_traces for name, directory_traces in zip(names, traces, strict=True) if name}
    return RelatedTraces(where, dict(zip(paths, traces, strict=False)), around)
