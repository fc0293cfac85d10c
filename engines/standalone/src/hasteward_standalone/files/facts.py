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
class RestoreFolder:
    """A folder in which a restore has staged new files or kept replaced files.

    Without a `run`, its content is incomplete and cannot be put back. If an undo made the folder, `undoes` is
    the run that it reverted. `closed` means that it belongs to another user and cannot be read.
    """

    name: str
    run: str = ""
    undoes: str = ""
    closed: bool = False

    @property
    def job(self) -> str:
        """The start time of the run, taken from the folder's name; "" if the name has none."""
        match = re.search(_JOB, self.name)
        return match[0] if match else ""


@dataclass(frozen=True, slots=True)
class Traces:
    """The record, the folders and the locks that restores have left in one directory."""

    #: the text of the record of restores
    stored: str = ""
    #: the run that wrote the record
    writer: str = ""
    #: the folders with replaced files
    kept: tuple[RestoreFolder, ...] = ()
    #: the folders with extracted files that were not moved in
    leftovers: tuple[RestoreFolder, ...] = ()
    #: during an unfinished swap, the folder for the old entries
    half: RestoreFolder | None = None
    #: during an unfinished swap, the name of the folder with the new entries
    source: str = ""
    #: the names of the lock files that are held
    running: tuple[str, ...] = ()

    @classmethod
    def parse(cls, lines: Iterable[str]) -> Traces:
        """Parse the lines that the shell script has printed for one directory.

        Each line has one of these forms, where MARK is ``RUN restore`` or ``RUN undo UNDONE_RUN``::

            record RUN JSON
            lock .hasteward-lock-RUN-NONCE
            new .hasteward-new-JOB-RUN
            kept .hasteward-old-JOB MARK
            closed .hasteward-old-JOB
            half out .hasteward-new-JOB-RUN .hasteward-old-JOB MARK
        """
        traces = cls()
        kept = {}
        leftovers = []
        for line in lines:
            what, _, rest = line.partition(" ")
            match what, rest.split():
                case "record", _:
                    writer, _, stored = rest.partition(" ")
                    traces = replace(traces, writer=writer, stored=stored or "damaged")
                case "lock", _:
                    traces = replace(traces, running=(*traces.running, rest))
                case "new", [name]:
                    leftovers.append(RestoreFolder(name, "".join(re.findall(rf"{_JOB}-(.+)", name))))
                case "closed", [name] if _KEPT.fullmatch(name):
                    kept[name] = RestoreFolder(
                        name, traces.run_at(RestoreFolder(name).job) or name, closed=True
                    )
                case "kept", [name, *mark] if _KEPT.fullmatch(name):
                    kept[name] = _folder_from_mark(name, mark)
                case "half", [_, source, name, *mark]:
                    kept[name] = _folder_from_mark(name, mark, kept.get(source, RestoreFolder("")).run)
                    traces = replace(traces, half=kept[name], source=source)
                case "half", _:
                    traces = replace(traces, half=RestoreFolder("", NOT_KNOWN))
                case _:
                    pass  # not a name of ours
        return replace(traces, kept=tuple(kept.values()), leftovers=tuple(leftovers))

    @property
    def restores(self) -> Restores:
        """The directory's history of restores.

        It is the stored record, plus runs that are known only by their folders, as older versions wrote no
        record.
        """
        stored = self.stored
        complete = [folder for folder in self.kept if folder.run]
        for folder in complete:
            # A user who could not read the folder has recorded its name instead of its run.
            stored = stored.replace(f'"{folder.name}"', f'"{folder.run}"')
        restores = Restores.read(stored, (KeptBy(kept.job, kept.run, bool(kept.undoes)) for kept in complete))
        # A staging folder that names no run, and is not in the record, is a restore that only began.
        for folder in self.leftovers:
            if not folder.run and all(entry.when != folder.job for entry in restores.entries):
                restores = restores.begun(NOT_KNOWN, folder.job)
        return restores

    def run_at(self, job: str) -> str:
        """Return the last recorded run that began at the time `job` and changed live files, or ""."""
        entries = reversed(Restores.read(self.stored).entries)
        return next((entry.run for entry in entries if entry.when == job and entry.live), "")

    def of(self, run: str) -> RestoreFolder | None:
        """Return the folder with the files that `run` has replaced, or None."""
        return next((folder for folder in self.kept if run and folder.run == run), None)


def _folder_from_mark(name: str, mark: list[str], source_run: str = "") -> RestoreFolder:
    """Return the kept folder `name` with the run from its mark: ``RUN restore`` or ``RUN undo UNDONE_RUN``.

    If an undo's mark does not name the undone run, `source_run` is used. Without a valid mark, there is no
    run.
    """
    match mark:
        case [run, "restore"]:
            return RestoreFolder(name, run)
        case [run, "undo", *undoes]:  # 0.1.0 did not write which run
            return RestoreFolder(name, run, " ".join(undoes) or source_run or NOT_KNOWN)
        case _:
            return RestoreFolder(name)
