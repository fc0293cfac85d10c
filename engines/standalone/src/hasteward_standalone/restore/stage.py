"""Writes the files of a backup beside the live ones, and decides which of them a restore moves in."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import PurePosixPath

from hasteward import EngineContext, InvalidInput, Place, RunFailed, capture, upload
from hasteward_standalone.collect.files import PREFIX, WIPE, wiping
from hasteward_standalone.collect.listing import Finder, is_here
from hasteward_standalone.collect.mounts import Parts
from hasteward_standalone.collect.saved import Chunks, Saved
from hasteward_standalone.collect.tar import Tar
from hasteward_standalone.facts.patterns import Patterns
from hasteward_standalone.plan import Wanted, replaced
from hasteward_standalone.resources import folder as name_of
from hasteward_standalone.restore.spread import spread

#: not with -C, which takes a backslash for an escape
_EXTRACT = """n=$1; shift
unset TAR_OPTIONS
mkdir -- "$n" && cd -- "$n" && exec tar "$@" --numeric-owner -xpf -"""
#: $1 is where restic has written, $2 the name of the directory in it, $3 its destination
_TAKE = """if [ -d "$1/$2" ]; then mv -- "$1/$2" "$3"; else mkdir -- "$3"; fi || exit
[ ! -e "$1" ] || rmdir -- "$1"
"""
#: Replaces the content of the database $2 in the folder $1 with its copy; owner, mode and times stay. It is
#: passed over if it was deleted or became a link before it was saved.
_DATABASE = r"""cd -P -- "$1" && top=$PWD && f=./$2 && d=${f%/*} || exit
[ -f "$f" ] && [ ! -L "$f" ] && (cd -P -- "$d" && [ "$PWD" = "$top${d#.}" ]) || exec cat >/dev/null
t=.hasteward-time closed=
[ -w "$f" ] || { closed=1; chmod u+w -- "$f"; }
touch -r "$d" $t.d && touch -r "$f" $t.f && cat >"$f" && rm -f -- "$f-wal" "$f-shm" "$f-journal" &&
  touch -r $t.f "$f" && touch -r $t.d "$d" && rm $t.f $t.d && { [ -z "$closed" ] || chmod u-w -- "$f"; }
"""
#: for scripts: reads the next line of `_lines` into $p
NEXT_PATH = r"""next_path() {
  IFS= read -r p || return
  case $p in *\\*) p=$(printf '%b/' "$p") p=${p%/} ;; esac
}
"""
_DROP = WIPE + NEXT_PATH + 'while next_path; do wipe "$1/$p" || exit; done'
#: without `.hasteward-own`, the directory itself stays as it is
_LIMIT = 'cat >"$1/.hasteward-paths" && { [ "$2" = own ] || rm -f -- "$1/.hasteward-own"; }'


@dataclass(frozen=True, slots=True)
class Target:
    """The saved directory `folder`, and where it goes."""

    folder: str
    parts: Parts
    wanted: Wanted

    @property
    def path(self) -> str:
        """The live directory."""
        return self.parts.folder


@dataclass(frozen=True, slots=True)
class Stage:
    """The folders ``.hasteward-new-JOB`` of one restore."""

    context: EngineContext
    where: Place
    tar: Tar
    saved: Saved

    @property
    def _name(self) -> str:
        return f"{PREFIX}new-{self.context.run.job}"

    def fill(self, targets: Sequence[Target]) -> list[str]:
        """Write the files; returns what was checked."""
        by_folder = {target.folder: target for target in targets}
        databases = {
            f"{target.folder}/{path}": (f"{target.path}/{self._name}", path)
            for target in targets
            for path in self.saved.databases(target.folder)
            if target.wanted.includes(path)
        }
        checks = []
        if self.saved.tree and is_here(self.where):
            checks = [self._by_restic(by_folder.pop(target.folder)) for target in targets]
        for name, chunks, known in self._read([*by_folder, *databases], by_folder):
            self.context.check_lease()
            if name in databases:
                argv = ["sh", "-c", _DATABASE, "sh", *databases[name]]
            else:
                argv = ["sh", "-c", _EXTRACT, "sh", f"{by_folder[name].path}/{self._name}", *self.tar.extract]
            length = self._upload(argv, chunks, f"the files of {name}", known)
            checks.append(f"{name}: {length} bytes, digest verified")
        return checks

    def _read(self, names: Sequence[str], targets: Mapping[str, Target]) -> Iterable[tuple[str, Chunks, str]]:
        """What to send for each name, and its digest if that is known."""
        if self.saved.tree or any(target.wanted.include for target in targets.values()):
            for name, chunks in self.saved.read(names):
                if name not in targets:
                    yield name, chunks, ""
                    continue
                wanted = targets[name].wanted
                takes = wanted.extracted.matches if wanted.include else wanted.includes
                yield name, self.saved.repacked(name, chunks, takes), ""
            return
        for section, stored in self.saved.sections(names):
            if self.tar.algorithm == section.algorithm:
                yield name_of(section.name), stored.fed(), section.fed_digest
            else:
                yield name_of(section.name), stored, ""

    def _by_restic(self, target: Target) -> str:
        assert self.saved.tree  # noqa: S101  for the type checker
        self.context.check_lease()
        place, into = (
            self.saved.place(target.folder),
            f"{target.path}/{PREFIX}new-tree-{self.context.run.job}",
        )
        self.saved.tree.restore_path(place, into, include=target.wanted.extracted.relative)
        self._run(["sh", "-c", _TAKE, "sh", into, PurePosixPath(place).name, f"{target.path}/{self._name}"])
        return f"{target.folder}: every piece of every file verified by restic"

    def arrange(self, targets: Sequence[Target], include: Sequence[str]) -> list[Parts]:
        """Put the files beside the parts that they replace; returns those parts.

        Raises InvalidInput if a pattern in `include` matches nothing.
        """
        finder = Finder(self.context, self.where, self.tar.algorithm)
        partly = [target for target in targets if target.wanted.include or target.wanted.exclude]
        staged = {target.folder: finder.all(f"{target.path}/{self._name}") for target in partly}
        for pattern in include:
            if not any(
                any(map(Patterns.of([pattern], name).matches, paths)) for name, paths in staged.items()
            ):
                raise InvalidInput(
                    f"nothing in the snapshot matches --include-path {pattern}",
                    hint="check the pattern; one that begins with a slash is a full path",
                    code="restore.no_such_file",
                )
        found = [
            self._arranged(target, finder.all(target.path), staged[target.folder])
            if target in partly
            else spread(self.context, self.where, target.parts, self._name)
            for target in targets
        ]
        return [parts for parts in found if parts.parts]

    def _arranged(self, target: Target, live: Mapping[str, bool], staged: Mapping[str, bool]) -> Parts:
        if dropped := list(filter(target.wanted.exclude.begins_at, staged)):
            argv = ["sh", "-c", _DROP, "sh", f"{target.path}/{self._name}"]
            self._upload(argv, _lines(dropped), f"leaving out files of {target.folder}")
        belows = [part.below for part in target.parts.parts]
        left = [path.removeprefix(f"{target.path}/") for path in target.parts.left]
        paths = replaced(target.wanted, live, staged, parts=belows, left=left)
        parts = spread(self.context, self.where, target.parts, self._name)
        if paths is None:
            return parts
        within: dict[str, list[str]] = {}
        for path in paths:
            below = max((one for one in belows if path.startswith(f"{one}/")), key=len, default="")
            within.setdefault(below, []).append(path.removeprefix(f"{below}/"))
        for part in parts.parts:
            new = f"{part.path}/{self._name}"
            if part.below in within:
                whole = not target.wanted.include and (not part.below or part.below in staged)
                argv = ["sh", "-c", _LIMIT, "sh", new, "own" if whole else ""]
                self._upload(argv, _lines(within[part.below]), f"the list of files for {part.path}")
            else:
                self._run(wiping(new))
        return replace(parts, parts=tuple(part for part in parts.parts if part.below in within))

    def _upload(self, argv: Sequence[str], chunks: Chunks, what: str, known: str = "") -> int:
        algorithm = self.tar.algorithm
        return upload(
            self.context, self.where, argv, chunks, what=what, algorithm=algorithm, known=known
        ).length

    def _run(self, argv: Sequence[str]) -> None:
        answer = capture(self.context, self.where, argv)
        if answer.exit_status != 0:
            raise RunFailed(
                f"the files could not be prepared in {self.where}: {answer.stderr.strip()}",
                hint="no live file was changed",
                code="restore.files",
            )


def _lines(paths: Iterable[str]) -> Chunks:
    """A path on each line, as `NEXT_PATH` reads them."""
    text = "".join(path.replace("\\", "\\\\").replace("\n", "\\n") + "\n" for path in paths)
    return [text.encode("utf-8", "surrogateescape")]
