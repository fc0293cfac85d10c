"""Runs vmbackup and vmrestore, and reads their log."""

from __future__ import annotations

import re

from hasteward import (
    Check,
    ClusterRef,
    DependencyError,
    EngineContext,
    InvalidInput,
    Place,
    RunFailed,
    Verdict,
    capture,
    check_programs,
)
from hasteward_victoriametrics.resources import BACKUP, LOCAL, destination, folder

#: The official images have the programs under another name. All output is one log.
_PROLOGUE = 'exec 2>&1\nprogram=$(command -v "$0") || program=/$0-prod\n'
_COMPLETE = """[ -d "$1" ] || exit 3
for file in "$2"/*/backup_complete.ignore; do
  if [ -f "$file" ]; then file=${file%/*}; printf '%s\\n' "${file##*/}"; fi
done
"""
#: Version 1.79 fails like this after all is copied: when it stops its own server before that is up, and when
#: it continues a restore of which no file was complete.
_HARMLESS = re.compile("BUG: there is no http server at|.* remove restore lock file .* no such file")


def installed(context: EngineContext, place: Place, program: str) -> Check:
    """Whether the program is there, and for a backup those that make and delete the snapshot."""
    clients = ("curl|wget", "setsid") if program == "vmbackup" else ()
    return check_programs(context, place, f"{program}|/{program}-prod", *clients)


def complete_backups(context: EngineContext, cluster: ClusterRef, place: Place) -> list[str] | None:
    """The names of the complete backups, the oldest first; None for a bucket, which cannot be listed."""
    if not destination(context).startswith(LOCAL):
        return None
    root, own = (url.removeprefix(LOCAL) for url in (destination(context), folder(context, cluster)))
    answer = capture(context, place, ["sh", "-c", _COMPLETE, "sh", root, own])
    if answer.exit_status:
        raise InvalidInput(
            f"{root} is not a directory on {place}",
            hint="mount it, or create it for the user who runs vmbackup",
            code="native.destination",
        )
    return sorted(
        one for one in answer.stdout.decode("utf-8", "replace").split() if re.fullmatch(BACKUP, one)
    )


class Program:
    """vmbackup or vmrestore in one place. Raises InvalidInput or DependencyError if it cannot be run."""

    def __init__(self, context: EngineContext, place: Place, name: str) -> None:
        given = context.options.get("vm_flag")
        self._flags = given if isinstance(given, tuple) else ()
        # a flag without "=" would take the next one for its value
        if not all(re.match(r"--?[A-Za-z][\w.]*=", flag) for flag in self._flags):
            raise InvalidInput("every --vm-flag must have the form -NAME=VALUE", code="setting.invalid")
        if (check := installed(context, place, name)).verdict is Verdict.PROBLEM:
            raise DependencyError(check.what, hint="install what is missing there", code="native.program")
        self._context, self._place, self._name = context, place, name
        #: the lines that the last run has printed
        self.log: list[str] = []

    def run(self, script: str, argument: str, *flags: str) -> None:
        """Run a script, which finds the program in ``$program``, `argument` in ``$1``, and then the flags.

        Ours come last, so that none of the user's replaces them.
        """
        # by default, it would serve its metrics and profiles to the whole network
        flags = (*self._flags, "-httpListenAddr=127.0.0.1:0", *flags)
        self._context.check_lease()
        # It logs every ten seconds, so the stream does not stall however long it takes.
        argv = ["sh", "-c", _PROLOGUE + script, self._name, argument, *flags]
        done = capture(self._context, self._place, argv)
        self.log = done.stdout.decode("utf-8", "replace").splitlines()
        if done.exit_status and not _HARMLESS.match(self._cause()):
            said = f"{self._name} on {self._place} exited with {done.exit_status}: {self._cause()}"
            raise RunFailed(said, code="native.failed")

    def _cause(self) -> str:
        """The fatal line, or else the first that is not routine. A line is time, level, source and text."""
        fatal = [line for line in self.log if "\tfatal\t" in line or "\tpanic\t" in line]
        others = [line for line in self.log if line and "\tinfo\t" not in line]
        return next(iter(fatal or others), "it has not said why").rpartition("\t")[2]
