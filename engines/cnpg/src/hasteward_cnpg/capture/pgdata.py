"""Saves a stopped member's data directory as a tar, and describes it for the manifest."""

from __future__ import annotations

import contextlib
import json
import tarfile
from typing import Any

from hasteward import (
    PODS,
    Absent,
    Algorithm,
    Captures,
    ClusterRef,
    DumpProof,
    DumpSink,
    EngineContext,
    HastewardError,
    Hint,
    Known,
    PhaseStarted,
    Progress,
    Refused,
    RunFailed,
    SectionWriter,
    Suggestion,
    Unproven,
    Unread,
    Warned,
    capture,
    end_orphans,
)
from hasteward_cnpg.collect.files import DIRECTORY, DataLocation, inspect_files
from hasteward_cnpg.evidence.cluster import UNREADABLE, FileFacts
from hasteward_cnpg.facts.capture import NOTE, FilesState, parse_state
from hasteward_cnpg.facts.names import ordinal_of
from hasteward_cnpg.facts.objects import mapping
from hasteward_cnpg.resources import CAPTURE_FILE, CAPTURE_FORMAT, CONTAINER
from hasteward_sql.postgresql import one_line

#: a tar ends with blocks of zeroes
END_MARKER = bytes(tarfile.BLOCKSIZE)
#: the state of the files, which changes if a server uses them; $1 data directory
STATE = (
    DIRECTORY
    + r"""
[ -n "$([ ! -e "$d" ] || ls -A "$d")" ] || [ -d "$v/pg_wal" ] ||
  { echo "there are no files in $d" >&2; exit 1; }
w=$d/pg_wal; [ -e "$w" ] || w=$v/pg_wal
s=gone
for p in /proc/[0-9]*; do
  read -r n 2>/dev/null <"$p/comm" || continue
  if [ "$n" = postgres ] && [ "$p/cwd" -ef "$d" ]; then s=running; fi
done
echo "@@server"; echo "$s"
echo "@@major"; cat "$d/PG_VERSION"
echo "@@version"; postgres --version 2>/dev/null
echo "@@kib"; du -sckL "$d" "$w" | { while read -r k x; do t=$k; done; echo "$t"; }
echo "@@tablespaces"
for l in "$d"/pg_tblspc/*; do
  if [ -L "$l" ]; then printf '%s %s\n' "${l##*/}" "$(readlink "$l")"; fi
done
echo "@@mark"
cksum <"$d/global/pg_control"
TZ=UTC ls -lnL "$w/" | cksum
echo "@@end"
"""
)
#: $1 data directory; follows symbolic links, so WAL and tablespaces on other volumes are included. A link may
#: lead nowhere only if its volume is mounted. A WAL volume is also included if the link to it is gone.
TAR = (
    DIRECTORY
    + r"""
s=; if tar --sort=name --version >/dev/null 2>&1; then s=--sort=name; fi
set --
for l in "$d/pg_wal" "$d"/pg_tblspc/*; do
  [ -h "$l" ] && [ ! -e "$l" ] && t=$(readlink "$l") && mountpoint -q "${t%/*}" || continue
  set -- "$@" --exclude=".${l#"$d"}"
done
[ ! -e "$d" ] || set -- "$@" -C "$d" .
[ -e "$d/pg_wal" ] || [ ! -d "$v/pg_wal" ] || set -- "$@" -C "$v" ./pg_wal
exec tar -c -h $s -f - "$@"
"""
)


def save_pgdata(
    context: EngineContext,
    cluster: ClusterRef,
    captures: Captures,
    *,
    member: str,
    ordinal: int,
    place: DataLocation,
) -> str:
    """Capture the member's files at `place` into the repository. Returns the id of the proven snapshot.

    The caller MUST have verified that the server is stopped and cannot start; a server that still runs here
    is refused. If `place` is a helper pod, its deadline must allow for the capture.
    """
    return captures.save(
        ordinal,
        CAPTURE_FILE,
        CAPTURE_FORMAT,
        lambda sink: capture_pgdata(context, cluster, member=member, place=place, sink=sink),
    )


def capture_pgdata(
    context: EngineContext, cluster: ClusterRef, *, member: str, place: DataLocation, sink: DumpSink
) -> DumpProof:
    """Write the member's files as one tar into `sink`. Raises Unproven if they changed meanwhile."""
    context.reporter.emit(PhaseStarted("capture", f"capturing the files of {cluster.namespace}/{member}"))
    before = _read_stopped_state(context, place, member)
    catalog = _catalog(context, member, place, before)
    end_orphans(context, place.pod)
    context.reporter.emit(Progress("dump", 0, about=before.size))
    writer = SectionWriter(context, sink, before.algorithm)
    writer.text("note", "", _note_entry(catalog, int(context.run.started.timestamp())))
    argv = ["env", "LC_ALL=C", "sh", "-c", TAR, "sh", place.directory]
    writer.stream("files", "pgdata", place.pod, argv, end_marker=END_MARKER)
    if _read_stopped_state(context, place, member) != before:
        raise Unproven(
            f"the files of {member} changed while they were captured; nothing was saved",
            hint="find out what writes there, then run the same command again",
            code="capture.moved",
        )
    return DumpProof(member, before.version, writer.sections, catalog)


def _read_stopped_state(context: EngineContext, place: DataLocation, member: str) -> FilesState:
    """Read the state of a member's data directory, which changes whenever a server uses the files.

    Raise Refused if a server is running there, because a copy of its files would be inconsistent.
    """
    answer = capture(context, place.pod, ["env", "LC_ALL=C", "sh", "-c", STATE, "sh", place.directory])
    if answer.exit_status != 0:
        raise RunFailed(
            f"the files of {member} cannot be captured: {one_line(answer.stderr) or 'no message'}",
            code="capture.no_files",
        )
    try:
        state = parse_state(answer.stdout.decode("utf-8", "replace"), Algorithm(answer.algorithm))
    except ValueError as error:
        raise Unproven(f"the files of {member} could not be inspected: {error}") from error
    if state.running:
        raise Refused(
            f"the server of {member} is running, so its files are not consistent",
            hint=Hint(Suggestion("backup", instance=ordinal_of(member)), "   (dumps the running server)"),
            code="capture.running",
        )
    return state


def _catalog(context: EngineContext, member: str, place: DataLocation, state: FilesState) -> dict[str, Any]:
    """Describe the captured files for the manifest, and warn if a server may be unable to recover them.

    The end of their WAL is recorded, so that a later recovery can be checked for completeness.
    """
    control = None
    end = None
    doubt = ""
    files = inspect_files(context, place)
    # tried twice: without these facts an incomplete recovery would go unnoticed
    if isinstance(files, Unread):
        files = inspect_files(context, place)
    match files:
        case Known(FileFacts() as facts):
            control = {
                "system_id": facts.control.system_id,
                "state": facts.control.state,
                "timeline": facts.control.timeline,
                "checkpoint": str(facts.control.checkpoint),
                "redo": str(facts.control.redo),
            }
            history = [{"timeline": fork.timeline, "lsn": str(fork.at)} for fork in facts.position.ancestors]
            end = {"timeline": facts.position.timeline, "lsn": str(facts.position.end), "history": history}
            if facts.control.state == UNREADABLE:
                doubt = "pg_control is broken, so no server can start"
            elif facts.missing:
                doubt = f"the data directory lacks {', '.join(facts.missing)}"
        case Unread(why) | Absent(why):
            doubt = why
    if doubt:
        text = f"the files of {member} are captured, but may not recover: {doubt}"
        context.reporter.emit(
            Warned("capture.doubt", f"{text}; `hasteward export` of this member tests them")
        )
    return {
        "member": member,
        "image": _image(context, place),
        "major": state.major,
        "tablespaces": dict(state.tablespaces),
        "bytes": state.size,
        "control": control,
        "end": end,
        "doubt": doubt,
    }


def _image(context: EngineContext, place: DataLocation) -> str:
    """Return the image of the container at `place`, in which the captured files can later be recovered.

    Return "" if it is unknown; the recovery then uses the cluster's image.
    """
    with contextlib.suppress(HastewardError):
        body = context.kubernetes.get(PODS, place.pod.namespace, place.pod.name)
        wanted = {place.pod.container, CONTAINER}
        for container in mapping(body.get("spec")).get("containers") or ():
            if mapping(container).get("name") in wanted:
                return str(container.get("image") or "")
    return ""


def _note_entry(catalog: dict[str, Any], time: int) -> bytes:
    """Return the catalog as a JSON file in tar format, to be the first entry of a capture.

    It has no end-of-archive marker, so that the files that follow belong to the same tar.
    """
    content = json.dumps(catalog, indent=1, sort_keys=True).encode() + b"\n"
    header = tarfile.TarInfo(NOTE)
    header.size = len(content)
    header.mode = 0o600
    header.mtime = time
    padding = bytes(-len(content) % tarfile.BLOCKSIZE)
    return header.tobuf(tarfile.USTAR_FORMAT) + content + padding
