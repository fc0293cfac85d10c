"""What restores have left in a directory. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, replace

from hasteward import KeptBy, Restores

NOT_KNOWN = "(not known)"
_JOB = r"\d{8}T\d{6}Z"
#: a folder that a person has copied or renamed is no longer ours
_KEPT = re.compile(rf"\.hasteward-old-{_JOB}(-\d+)?(-failed)?")


@dataclass(frozen=True, slots=True)
class Folder:
    """A folder of ours. Without a `run` its content is not whole, and cannot be put back.

    `undoes` is the run that an undo took back. It is `closed` if it is another user's.
    """

    name: str
    run: str = ""
    undoes: str = ""
    closed: bool = False

    @property
    def job(self) -> str:
        """The start time of its run; "" if the name has none."""
        return "".join(re.findall(_JOB, self.name)[:1])


@dataclass(frozen=True, slots=True)
class Traces:
    """`stored` is the record, and `writer` the run that stored it. `running` are the files of held locks.

    While a swap has not ended, `half` is the folder for its old entries, and `source` that with the new ones.
    """

    stored: str = ""
    writer: str = ""
    kept: tuple[Folder, ...] = ()
    leftovers: tuple[Folder, ...] = ()
    half: Folder | None = None
    source: str = ""
    running: tuple[str, ...] = ()

    @classmethod
    def parse(cls, lines: Iterable[str]) -> Traces:
        """From the lines that `collect.traces` prints."""
        traces, kept, leftovers = cls(), {}, []
        for line in lines:
            what, _, rest = line.partition(" ")
            match what, rest.split():
                case "record", _:
                    writer, _, stored = rest.partition(" ")
                    traces = replace(traces, writer=writer, stored=stored or "damaged")
                case "lock", _:
                    traces = replace(traces, running=(*traces.running, rest))
                case "new", [name]:
                    leftovers.append(Folder(name, "".join(re.findall(rf"{_JOB}-(.+)", name))))
                case "closed", [name] if _KEPT.fullmatch(name):
                    kept[name] = Folder(name, traces.run_at(Folder(name).job) or name, closed=True)
                case "kept", [name, *mark] if _KEPT.fullmatch(name):
                    kept[name] = _marked(name, mark)
                case "half", [_, source, name, *mark]:
                    kept[name] = _marked(name, mark, kept.get(source, Folder("")).run)
                    traces = replace(traces, half=kept[name], source=source)
                case "half", _:
                    traces = replace(traces, half=Folder("", NOT_KNOWN))
                case _:
                    pass  # not a name of ours
        return replace(traces, kept=tuple(kept.values()), leftovers=tuple(leftovers))

    @property
    def restores(self) -> Restores:
        """The record, with the runs of versions that wrote none."""
        stored, whole = self.stored, [folder for folder in self.kept if folder.run]
        for folder in whole:
            # a user to whom it was closed has recorded it by its name
            stored = stored.replace(f'"{folder.name}"', f'"{folder.run}"')
        restores = Restores.read(stored, (KeptBy(kept.job, kept.run, bool(kept.undoes)) for kept in whole))
        for folder in self.leftovers:
            if not folder.run and all(entry.when != folder.job for entry in restores.entries):
                restores = restores.begun(NOT_KNOWN, folder.job)
        return restores

    def run_at(self, job: str) -> str:
        """The last recorded run that began at this time and has changed live files; "" if there is none."""
        entries = reversed(Restores.read(self.stored).entries)
        return next((entry.run for entry in entries if entry.when == job and entry.live), "")

    def of(self, run: str) -> Folder | None:
        """The folder with the files that `run` has replaced."""
        return next((folder for folder in self.kept if run and folder.run == run), None)


def _marked(name: str, mark: list[str], source_run: str = "") -> Folder:
    match mark:
        case [run, "restore"]:
            return Folder(name, run)
        case [run, "undo", *undoes]:  # 0.1.0 did not write which run
            return Folder(name, run, " ".join(undoes) or source_run or NOT_KNOWN)
        case _:
            return Folder(name)
