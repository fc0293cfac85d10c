"""The server of a simple engine, with what restores keep there: a record, an upload and a lock.

All three are in a private folder for the cluster. A pod's files do not outlive its container, so there the
record is on the cluster's Lease.
"""

from __future__ import annotations

import hashlib
import os
import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import (
    HastewardError,
    Refused,
    RunFailed,
)
from hasteward.domain.units import size
from hasteward.ports.context import (
    EngineContext,
    RestoreSource,
)
from hasteward.ports.host import Place, located
from hasteward.ports.kubernetes import PodRef
from hasteward.ports.reading import short
from hasteward.streams.proof import Algorithm
from hasteward_kit.domain.restore_history import is_soon_after
from hasteward_kit.processes.questions import Captured, capture
from hasteward_kit.processes.streaming import download, upload
from hasteward_kit.simple.commands import REPORT, CommandEnd, Script, server_variables
from hasteward_kit.simple.definition import EngineDefinition
from hasteward_kit.simple.place import find_place
from hasteward_kubernetes.lease import annotate_lease, lease_annotation

_ANNOTATION = "hasteward.prplanit.com/last-load"
_RECORD = re.compile(r"(\S+) (\S+) (\w+) (\w*) (loading|begun|whole)")
#: Begins every script. $1 identifies the cluster, and $2 is --upload-dir. It sets $home to the folder of the
#: record and the lock, and $uploads to that of the dumps; "" if there can be none. $home ignores TMPDIR and
#: prefers the usual places, because a timer must find what a run in a terminal has recorded.
_FOLDERS = r"""trap 'exit 143' TERM PIPE
name=hasteward-$(id -u).$1
is_ours() { [ -d "$1" ] && [ -O "$1" ] && [ ! -L "$1" ]; }
choose() {
  for p do if is_ours "$p/$name"; then echo "$p/$name"; return; fi; done
  for p do if [ -d "$p" ] && [ -w "$p" ] && [ ! -e "$p/$name" ]; then echo "$p/$name"; return; fi; done
}
home=$(choose /var/tmp /tmp ${2:+"$2"}) uploads=$home
[ -z "$2" ] || uploads=$(choose "$2")
shift 2
fail() { echo "$1" >&2; exit 1; }
create() { is_ours "$1" || mkdir -m 700 "$1" || exit 1; }
try_lock() { exec 9<"$home"; ! command -v flock >/dev/null || flock -n "$1" 9; }
lock() { create "$home"; try_lock -x || { sleep 1; try_lock -x; } || fail 'another restore is running'; }
"""
_LOOK = r"""if [ -d "$home" ]; then
  try_lock -s || echo busy
  exec 9<&-
  [ ! -e "$home/record" ] || sed 's/^/record /' "$home/record" || exit 1
fi
[ -n "$uploads" ] || exit 0
echo "parent ${uploads%/*}"
df -P -k "${uploads%/*}/" | sed -n '2s/.* \([0-9][0-9]*\)  *[0-9]*% .*/free \1/p'
for u in "$uploads"/upload.*; do [ ! -d "$u" ] || echo "upload $u"; done
"""
#: The record must survive a power failure during the load that follows.
_WRITE_RECORD = r"""lock
echo "$1" >"$home/new" || exit 1
sync "$home/new" 2>/dev/null
mv -f "$home/new" "$home/record" || exit 1
sync "$home" 2>/dev/null || :
"""
#: Receives $2 bytes as the file $1 in $folder, and runs the remaining arguments on that file.
_RECEIVE = r"""trap 'rm -rf "$folder"' EXIT
trap 'exit 141' PIPE HUP
file=$folder/$1 length=$2; shift 2
cat >"$file" || exit 1
[ "$(wc -c <"$file")" -eq "$length" ] || fail 'the upload is incomplete'
report "$file.log" "$@" "$file"
"""
#: An older upload is removed, so that the restore which made it, if it is still alive, cannot load.
_UPLOAD = rf"""lock
create "$uploads"
rm -rf "$uploads"/upload.* "$home"/upload.*
folder=$uploads/$1; shift
create "$folder"
{_RECEIVE}trap - EXIT
"""
_ONLY_CHECK = rf"""folder=${{uploads:?}}.$1; shift
create "$folder"
{_RECEIVE}"""
_LOAD = r"""lock
folder=$uploads/$1 file=$uploads/$1/$2; shift 2
[ -f "$file" ] || fail 'the upload has gone: another restore has begun, or the container has restarted'
trap 'rm -rf "$folder"' EXIT
report "$file.log" "$@" "$file"
"""
#: A backup's copy of its dump is named like an upload, so that it is listed and removed like one.
COPY_SUFFIX = ".copy"
#: Runs a dump, and also writes its output to the file $2 in the folder $1. A copy that reaches $3 bytes or
#: cannot be written is removed, and the dump goes on. tee writes only to pipes, so a failure of it is one of
#: the dump. Descriptor 3 is the output, 4 collects failures, and 5 leads to the copy.
_DUMP_WITH_COPY = (
    rf"""folder=${{uploads:?}}/$1 file=$uploads/$1/$2 room=$3; shift 3
rm -rf "$uploads"/upload.*{COPY_SUFFIX}
{{ command -v tee >/dev/null && [ -d /dev/fd/ ]; }} || exec "$@"
"""
    r"""write_copy() {
  is_ours "$uploads" || mkdir -m 700 "$uploads" || return
  mkdir -m 700 "$folder" && head -c "$room" >"$file" && [ "$(wc -c <"$file")" -lt "$room" ]
}
trap 'rm -rf "$folder"' EXIT
exec 3>&1
failures=$( trap : TERM PIPE; {
  { trap : TERM PIPE
    { trap : TERM; "$@" 3>&- 4>&- 5>&- || echo "$?" >&4; } | tee /dev/fd/5 >&3 4>&- || echo "$?" >&4
  } 5>&1 | { trap : TERM; write_copy || rm -rf "$folder"; cat; } >/dev/null 2>&1 3>&- 4>&-
} 4>&1 )
for status in $failures; do exit "$status"; done
trap - EXIT
"""
)
#: Runs the remaining arguments on the copy $2 in the folder $1, which must have $3 bytes. If another run
#: removes the copy meanwhile, their status says nothing about the dump.
_CHECK_COPY = r"""folder=${uploads:?}/$1 file=$uploads/$1/$2 length=$3; shift 3
trap 'rm -rf "$folder"' EXIT
trap 'exit 141' PIPE HUP
[ -f "$file" ] && [ "$(wc -c <"$file")" -eq "$length" ] || fail "no whole copy could be kept in $uploads"
report "$file.log" "$@" "$file"
[ -d "$folder" ] || fail 'another run has removed the copy'
"""
_REMOVE_CHECK = 'rm -rf "${uploads:?}.$1"'
_REMOVE_UPLOAD = 'rm -rf "${uploads:?}/$1"'


@dataclass(frozen=True, slots=True)
class LastLoad:
    """The record of the last restore that began to load; empty if there was none.

    `copy` is the snapshot of the data that it replaced, if any. `is_unfinished` stays set if a load that is
    not atomic fails or is killed, and `is_in_doubt` if an atomic one does.
    """

    run: str = ""
    job: str = ""
    snapshot: str = ""
    copy: str = ""
    is_unfinished: bool = False
    is_in_doubt: bool = False

    @classmethod
    def read(cls, text: str) -> LastLoad:
        """Parse a stored record. One that cannot be read counts as unfinished."""
        if not text:
            return cls()
        found = _RECORD.fullmatch(text)
        if found is None:
            return cls("unknown", "unknown", "unknown", is_unfinished=True)
        return cls(found[1], found[2], found[3], found[4], found[5] == "loading", found[5] == "begun")

    @property
    def text(self) -> str:
        """The record as it is stored."""
        state = "loading" if self.is_unfinished else "begun" if self.is_in_doubt else "whole"
        return f"{self.run} {self.job} {self.snapshot} {self.copy} {state}"

    def copy_before_tries(self, job: str) -> str:
        """Return the copy from before this load, if the restore that starts at `job` is its next try."""
        is_retry = self.is_unfinished or (self.is_in_doubt and is_soon_after(job, self.job))
        return self.copy if is_retry else ""

    @property
    def problem(self) -> str:
        """Describe an unfinished load."""
        text = f"the restore of snapshot {self.snapshot} has not finished, so the data may be half loaded"
        return f"{text}; snapshot {self.copy} has the data from before" if self.copy else text


@dataclass(frozen=True, slots=True)
class TargetState:
    """What every command learns about the server before it plans.

    `is_busy` means that a restore is uploading or loading now. `upload_parent` is "" if no directory is
    writable, and `free` is None if its space is unknown.
    """

    algorithm: Algorithm
    last_load: LastLoad
    is_busy: bool
    upload_parent: str
    free: int | None
    uploads: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class SimpleTarget:
    """A cluster's server, in the host or container `place`."""

    context: EngineContext
    cluster: ClusterRef
    place: Place
    upload_dir: str
    #: see `server_variables`
    variables: str = ""

    @classmethod
    def find(cls, engine: EngineDefinition, context: EngineContext, cluster: ClusterRef) -> SimpleTarget:
        """Return the server that the options name."""
        upload_dir = str(context.options.get("upload_dir") or "")
        return cls(
            context, cluster, find_place(context, cluster), upload_dir, server_variables(engine, context)
        )

    def __str__(self) -> str:
        return f"{self.place} with {self.variables}" if self.variables else str(self.place)

    def look(self) -> TargetState:
        """Read the state. Changes nothing."""
        answer = self._run(_LOOK)
        lines = [line.partition(" ") for line in os.fsdecode(answer.stdout).splitlines()]
        facts = {key: value for key, _, value in lines}
        if isinstance(self.place, PodRef):
            facts["record"] = lease_annotation(self.context, self.cluster, _ANNOTATION)
        return TargetState(
            algorithm=answer.algorithm,
            last_load=LastLoad.read(facts.get("record", "")),
            is_busy="busy" in facts,
            upload_parent=facts.get("parent", ""),
            free=int(facts["free"]) * 1024 if "free" in facts else None,
            uploads=tuple(value for key, _, value in lines if key == "upload"),
        )

    def look_when_idle(self) -> TargetState:
        """Read the state. Raises Refused if a restore is at work, from whichever machine."""
        state = self.look()
        if state.is_busy:
            raise Refused(
                f"a restore of {self.cluster} is running {located(self.place)}",
                hint="wait until it has ended",
                code="lock.held",
            )
        return state

    def require_space(self, state: TargetState, needed: int) -> None:
        """Raise Refused if a dump of `needed` bytes cannot be uploaded."""
        if not state.upload_parent:
            problem = f"{self.place} has no writable directory {self.upload_dir}".rstrip()
        elif state.free is not None and state.free < needed and not state.uploads:
            # An older upload is removed first, which may free enough.
            problem = (
                f"{state.upload_parent} {located(self.place)} has {size(state.free)} free, not {size(needed)}"
            )
        else:
            return
        raise Refused(
            f"a dump cannot be uploaded: {problem}",
            hint="name another directory with --upload-dir",
            code="restore.no_upload",
        )

    def record(self, load: LastLoad) -> None:
        """Replace the record of the last load."""
        if isinstance(self.place, PodRef):
            annotate_lease(self.context, self.cluster, _ANNOTATION, load.text)
        else:
            self._run(_WRITE_RECORD, load.text)

    @property
    def own_upload(self) -> str:
        """The name of the folder with this run's dump."""
        return f"upload.{self.context.run.job}.{self.context.run.id}"

    def upload(self, source: RestoreSource, file: str, check: Script) -> CommandEnd:
        """Upload a dump as `file` for `load`, prove it, and run `check` on it."""
        return self._send(self._argv(REPORT + _UPLOAD, self.own_upload), source, file, check)

    def only_check(self, source: RestoreSource, file: str, check: Script) -> CommandEnd:
        """Like `upload`, but the file is removed at once, also if this process is killed."""
        run = self.context.run.id
        try:
            return self._send(self._argv(REPORT + _ONLY_CHECK, run), source, file, check)
        except HastewardError, KeyboardInterrupt:
            # A stream that we break off is killed before it can clean up.
            with suppress(HastewardError):
                capture(short(self.context), self.place, self._argv(_REMOVE_CHECK, run))
            raise

    def _send(self, receiver: Sequence[str], source: RestoreSource, file: str, check: Script) -> CommandEnd:
        report = ""
        for section, stored in source.read(["data"]):
            argv = [*receiver, file, str(section.length), *check.argv]
            algorithm = Algorithm(section.algorithm)
            report = upload(
                self.context,
                self.place,
                argv,
                stored,
                what="the upload",
                algorithm=algorithm,
                with_digest=False,
            ).said
        return CommandEnd.read(report)

    def load(self, file: str, load: Script, algorithm: Algorithm) -> CommandEnd:
        """Run `load` on this run's upload, and remove the upload. The command ends if this process dies."""
        argv = self._argv(REPORT + _LOAD, self.own_upload, file, *load.argv)
        return self._report_of(argv, "the load", algorithm, load.feed)

    @property
    def _own_copy(self) -> str:
        return self.own_upload + COPY_SUFFIX

    def with_copy(self, dump: Script, file: str, room: int) -> Script:
        """Return a script that runs `dump`, and keeps its output as `file` if that is below `room` bytes."""
        argv = self._argv(_DUMP_WITH_COPY, self._own_copy, file, str(room), *dump.argv)
        return Script(tuple(argv), dump.feed)

    def check_copy(self, file: str, length: int, check: Script, algorithm: Algorithm) -> CommandEnd:
        """Run `check` on the copy, and remove the copy. Raises RunFailed unless that has `length` bytes."""
        argv = self._argv(REPORT + _CHECK_COPY, self._own_copy, file, str(length), *check.argv)
        return self._report_of(argv, "the check", algorithm)

    def remove_copy(self) -> None:
        """Try to remove the copy, which a killed script leaves behind. Otherwise the next backup does it."""
        with suppress(HastewardError):
            replace(self, context=short(self.context)).remove_upload(self._own_copy)

    def _report_of(self, argv: Sequence[str], what: str, algorithm: Algorithm, feed: str = "") -> CommandEnd:
        report = bytearray()
        download(self.context, self.place, argv, report.extend, what=what, algorithm=algorithm, feed=feed)
        return CommandEnd.read(report.decode("utf-8", "replace"))

    def remove_upload(self, name: str) -> None:
        """Remove the folder of an upload, if it exists."""
        self._run(_REMOVE_UPLOAD, name)

    def _argv(self, script: str, *arguments: str) -> list[str]:
        # Without the namespace, which on a host is by default the name of the machine that runs hasteward.
        server = f"{self.cluster.engine} {self.cluster.name} {self.variables}"
        key = hashlib.sha256(os.fsencode(server)).hexdigest()[:16]
        return ["sh", "-c", _FOLDERS + script, "sh", key, self.upload_dir, *arguments]

    def _run(self, script: str, *arguments: str) -> Captured:
        answer = capture(self.context, self.place, self._argv(script, *arguments))
        if answer.exit_status:
            raise RunFailed(
                f"the folder for restores {located(self.place)} cannot be used: {answer.stderr.strip()}",
                code="exec.failed",
            )
        return answer
