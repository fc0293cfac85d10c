"""Runs vmbackup and vmrestore, and reads their log."""

from __future__ import annotations

import re

from hasteward import (
    Check,
    CheckStatus,
    ClusterRef,
    EngineContext,
    InvalidInput,
    Place,
    ProgramMissing,
    RunFailed,
    capture,
    check_programs,
)
from hasteward_victoriametrics.resources import BACKUP, LOCAL, destination, folder

#: The official images have the programs under another name. All output is one log.
_PROLOGUE = 'exec 2>&1\nprogram=$(command -v "$0") || program=/$0-prod\n'
_LIST_COMPLETE_BACKUPS = """[ -d "$1" ] || exit 3
for file in "$2"/*/backup_complete.ignore; do
  if [ -f "$file" ]; then file=${file%/*}; printf '%s\\n' "${file##*/}"; fi
done
"""
#: Version 1.79 fails like this after all is copied: when it stops its own server before that is up, and when
#: it continues a restore of which no file was complete.
_HARMLESS = re.compile("BUG: there is no http server at|.* remove restore lock file .* no such file")


def check_installed(context: EngineContext, place: Place, program: str) -> Check:
    """Check that `program` is installed, and for vmbackup also the tools that make and delete a snapshot."""
    clients = ("curl|wget", "setsid") if program == "vmbackup" else ()
    # "a|b" accepts either program. The official images have /vmbackup-prod and /vmrestore-prod.
    return check_programs(context, place, f"{program}|/{program}-prod", *clients)


def complete_backups(context: EngineContext, cluster: ClusterRef, place: Place) -> list[str] | None:
    """Return the names of the complete backups, oldest first; None for a bucket, which cannot be listed."""
    if not destination(context).startswith(LOCAL):
        return None
    root = destination(context).removeprefix(LOCAL)
    cluster_folder = folder(context, cluster).removeprefix(LOCAL)
    answer = capture(context, place, ["sh", "-c", _LIST_COMPLETE_BACKUPS, "sh", root, cluster_folder])
    if answer.exit_status:
        raise InvalidInput(
            f"{root} is not a directory on {place}",
            hint="mount it, or create it for the user who runs vmbackup",
            code="native.destination",
        )
    return sorted(
        name for name in answer.stdout.decode("utf-8", "replace").split() if re.fullmatch(BACKUP, name)
    )


class Program:
    """vmbackup or vmrestore in one place. Raises InvalidInput or DependencyError if it cannot be run."""

    def __init__(self, context: EngineContext, place: Place, name: str) -> None:
        """Check the user's ``--vm-flag`` values, and that the program `name` is installed in `place`."""
        given = context.options.get("vm_flag")
        self._flags = given if isinstance(given, tuple) else ()
        # a flag without "=" would take the next one for its value
        if not all(re.match(r"--?[A-Za-z][\w.]*=", flag) for flag in self._flags):
            raise InvalidInput("every --vm-flag must have the form -NAME=VALUE", code="setting.invalid")
        check = check_installed(context, place, name)
        if check.verdict is CheckStatus.PROBLEM:
            raise ProgramMissing(check.what, hint="install what is missing there", code="native.program")
        self._context = context
        self._place = place
        self._name = name
        #: the lines that the last run has printed
        self.log: list[str] = []

    def run(self, script: str, argument: str, *flags: str) -> None:
        """Run a script, which finds the program in ``$program``, `argument` in ``$1``, and then the flags.

        `flags` come after the user's ``--vm-flag`` values, so that these cannot override them.
        """
        # By default, the program would serve its metrics and profiles to the whole network.
        flags = (*self._flags, "-httpListenAddr=127.0.0.1:0", *flags)
        self._context.check_lease()
        # It logs every ten seconds, so the stream does not stall however long it takes.
        argv = ["sh", "-c", _PROLOGUE + script, self._name, argument, *flags]
        answer = capture(self._context, self._place, argv)
        self.log = answer.stdout.decode("utf-8", "replace").splitlines()
        if answer.exit_status and not _HARMLESS.match(self._failure_cause()):
            message = (
                f"{self._name} on {self._place} exited with {answer.exit_status}: {self._failure_cause()}"
            )
            raise RunFailed(message, code="native.failed")

    def logged_after(self, prefix: str) -> list[str]:
        """Return the rest of each line of the last run's log that begins with `prefix`."""
        return [line.removeprefix(prefix) for line in self.log if line.startswith(prefix)]

    def _failure_cause(self) -> str:
        """Return why the last run failed: the first fatal line, or else the first that is not ``info``.

        A log line has a time, a level, a source and a text, separated by tabs. Only the text is returned.
        """
        fatal = [line for line in self.log if "\tfatal\t" in line or "\tpanic\t" in line]
        unusual = [line for line in self.log if line and "\tinfo\t" not in line]
        causes = fatal or unusual
        if not causes:
            return "it printed no error message"
        return causes[0].rpartition("\t")[2]
