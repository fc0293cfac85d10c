"""Reads the files of a member whose server does not answer, through exec or a helper pod.

One command inspects the directory, without trusting what may be a failed mount. Another walks the WAL from
the last checkpoint to the first invalid record. The files only count if no server used them meanwhile: in the
member's own pod the script looks for the process, and for a stopped pod the container must be unchanged
afterwards.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from hasteward import (
    Absent,
    EngineContext,
    HastewardError,
    Known,
    PodRef,
    Reading,
    RunFailed,
    Unread,
    capture,
)
from hasteward_cnpg.evidence.cluster import (
    BrokenControlFile,
    FileFacts,
    Illegible,
    Incomplete,
    Position,
    Tally,
)
from hasteward_cnpg.evidence.directory import Inaccessible, InUse, Leftovers
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.facts.files import (
    DirectoryInspection,
    NoControlData,
    NoPosition,
    Presence,
    ReadRefused,
    check_reads,
    control_of,
    lacks_wal,
    parse_end,
    parse_inspection,
    parse_tally,
    segment_name,
    segments_with,
    start_of,
)
from hasteward_cnpg.facts.lineage import Stretch, stretches_past
from hasteward_sql.postgresql import one_line

#: The member's own container has PGDATA; a helper pod gets the directory as $1. A WAL volume would be at $v.
DIRECTORY = "d=${1:-${PGDATA:-/var/lib/postgresql/data/pgdata}}; v=${d%/*/*}/wal\n"
#: $1 data directory; prints which processes use it, its control data or else a listing, and the reads that
#: fail. A control file that is missing counts as broken, except in an unfinished clone or after pg_upgrade,
#: which have none. Files that may have to be captured are all checked for permissions.
LOOK = (
    DIRECTORY
    + r"""
if [ -f "$d/global/pg_control" ]; then p=there
elif [ -f "$d/global/pg_filenode.map" ] && [ ! -e "$d/backup_label" ] && [ ! -e "$d/global/pg_control.old" ]
then p=there
elif [ -e "$d" ] || mountpoint -q "${d%/*}" 2>/dev/null; then p=listed
else p=unknown; fi
list() {
  echo "@@$1"
  [ -e "$2" ] || return 0
  l=$(ls -A "$2/" 2>/dev/null) || p=unknown
  printf '%s\n' "$l" | while IFS= read -r x; do [ -z "$x" ] || printf './%s\n' "$x"; done
}
if [ $p = listed ]; then list inside "$d"; list beside "${d%/*}"; list wal "$v/pg_wal"; fi
s=gone w= b= m=
for p2 in /proc/[0-9]*; do
  read -r n 2>/dev/null <"$p2/comm" || continue
  if [ "$n" = postgres ] && [ "$p2/cwd" -ef "$d" ]; then s=running; fi
  case $n in pg_rewind | pg_basebackup | pg_upgrade | initdb) grep -qsF -- "$d" "$p2/cmdline" && w=$n ;; esac
done
echo "@@presence"; echo "$p"; echo "@@server"; echo "$s"; echo "@@worker"; echo "$w"
if [ $p = there ]; then
  for f in PG_VERSION postgresql.conf global/pg_filenode.map base pg_xact pg_multixact pg_tblspc; do
    [ -e "$d/$f" ] || m="$m $f"
  done
  echo "@@missing"; echo "$m"
  c=$(pg_controldata "$d" 2>&1) || b=broken
  case $c in *'CRC checksum does not match'*) b=broken ;; esac
  echo "@@control"; printf '%s\n' "$c"
  if [ -n "$b" ]; then
    echo "@@header"
    for f in "$d"/pg_wal/????????????????????????; do
      od -A n -t u8 -j 24 -N 8 "$f"; od -A n -t u4 -j 32 -N 4 "$f"
      break
    done
  fi
  [ ! -e "$d/standby.signal" ] || echo "@@standby"
  echo "@@segments"; ls "$d/pg_wal/"
  for h in "$d"/pg_wal/*.history; do
    [ -f "$h" ] || continue
    echo "@@history ${h##*/}"; cat "$h"; echo
  done
  echo "@@room"; df -Pk "$d" "$d/pg_wal/." 2>/dev/null
fi
echo "@@errors"
{
  for f in "$d/global/pg_control" "$d"/pg_wal/*.history; do [ ! -e "$f" ] || cat "$f" >/dev/null; done
  for f in "$d"/PG_VERSION "$d"/pg_wal "$d"/pg_wal/0* "$d"/global/* "$d"/base "$d"/base/* "$d"/pg_xact; do
    [ ! -e "$f" ] || [ -r "$f" ] || echo "$f: Permission denied"
  done
  ls "$d/" "$d/pg_wal/" >/dev/null
  [ "$p$b$m" = there ] || find -L "$d" "$v/pg_wal" -name lost+found -prune -o -type l \
    -o \( ! -readable -o -type d ! -executable \) -prune -printf '%p: Permission denied\n'
} 2>&1 | head -n 20
echo "@@end"
"""
)
#: pg_waldump finds segments by name alone, and takes their size from whichever file it lists first: that
#: fails if the file is preallocated and still empty. Where one file has to stand in for another, it gets a
#: directory of links in memory; the volume is never written to.
_SEGMENTS = (
    DIRECTORY
    + r"""
w=$d/pg_wal
stand_in() {
  if [ "$w" = "$d/pg_wal" ]; then
    w=$(mktemp -d /dev/shm/hasteward.XXXXXX) || exit
    trap 'rm -r "$w"' EXIT
    ln -s "$d"/pg_wal/* "$w" || exit
  fi
  ln -sf "$1" "$w/$2" || exit
}
hide_empty() {
  seen=$3
  until o=$(pg_waldump -q -p "$w" -t "$1" -s "$2" -n 1 2>&1); do
    case $o in *'WAL segment size'*) o=${o#*\"}; o=${o%%\"*} ;; *) return ;; esac
    case $seen in *"$o"*) return ;; esac
    seen="$seen $o"; stand_in "$w/$3" "$o"
  done
}
"""
)
#: $1 data directory, $2 timeline, $3 start, $4 its segment; prints where pg_waldump stopped, and the last
#: valid record
WALK = (
    _SEGMENTS
    + r"""
[ ! -f "$w/$4" ] || hide_empty "$2" "$3" "$4"
o=$(pg_waldump -q -p "$w" -t "$2" -s "$3" 2>&1)
printf '%s\n' "$o"
case $o in *'error in WAL record at '*)
  l=${o#*error in WAL record at }
  pg_waldump -p "$w" -t "$2" -s "${l%%:*}" -n 1 2>/dev/null ;;
esac
exit 0
"""
)
#: the exit status of `COUNT` if the segment of the start is missing
_NO_SEGMENT = 66
#: $1 data directory, $2 timeline, $3 start, $4 end, $5 segment of the start, checked first because pg_waldump
#: waits five seconds for a missing one; $6 segment of the end, then the files that may hold it, best first
COUNT = (
    _SEGMENTS
    + r"""
t=$2 s=$3 e=$4 first=$5 last=$6; shift 6
for f do
  [ -f "$w/$f" ] || continue
  [ "$f" = "$last" ] || stand_in "$w/$f" "$last"
  break
done
[ -f "$w/$first" ] || { echo "$first is not there" >&2; exit 66; }
hide_empty "$t" "$s" "$first"
o=$(pg_waldump -p "$w" -t "$t" -s "$s" -e "$e" -r Transaction) || exit
printf '%s\n' "$o" | { n=0; l=; while IFS= read -r x; do
  case $x in *'desc: COMMIT'*) n=$((n+1)); l=$x ;; esac
done; printf '%s\n%s\n' "$n" "$l"; }
"""
)
#: $1 data directory, $2 offset, $3 count, then the WAL segments that may contain it, the most likely first
BYTES = (
    DIRECTORY
    + r"""
o=$2 n=$3; shift 3
for f do
  [ -f "$d/pg_wal/$f" ] || continue
  dd if="$d/pg_wal/$f" bs=8192 skip=$((o / 8192)) count=1 >/dev/null 2>&1 || exit
  dd if="$d/pg_wal/$f" bs=1 skip="$o" count="$n" 2>/dev/null | cksum
  exit
done
exit 3
"""
)
#: the exit status of `BYTES` if none of the segments exists
_NO_SEGMENT_STATUS = 3
_WAL_PAGE_BYTES = 8192


@dataclass(frozen=True, slots=True)
class DataLocation:
    """A container from which a member's data directory can be read; without `directory`, its own PGDATA."""

    pod: PodRef
    directory: str


def script_output(context: EngineContext, place: DataLocation, script: str, *arguments: str) -> str:
    """Run a shell script in the container of `place` and return its output.

    Raises RunFailed if the script fails, or NoPosition if `COUNT` fails because WAL is missing.
    """
    argv = ["env", "LC_ALL=C", "TZ=UTC", "sh", "-c", script, "sh", *arguments]
    answer = capture(context, place.pod, argv)
    if answer.exit_status != 0:
        message = one_line(answer.stderr) or "no message"
        if script is COUNT and (answer.exit_status == _NO_SEGMENT or lacks_wal(message)):
            raise NoPosition(message)
        raise RunFailed(f"reading the files in {place.pod} exited with {answer.exit_status}: {message}")
    return answer.stdout.decode("utf-8", "replace")


def read_files(context: EngineContext, place: DataLocation) -> Reading[FileFacts]:
    """Read a stopped member's control data and WAL position from its files.

    The result is Absent if the mounted volume has no data, and Unread if the files are in use or the read
    fails. It is Illegible if they were read or listed but give no position, so that a retry would not help.
    """
    files = inspect_files(context, place)
    match files:
        case Known():
            return files
        case Absent(proof):
            return replace(files, proof=f"{_source(place)}: {proof}")
        case Unread(reason):
            return replace(files, reason=f"{_source(place)}: {reason}")


def _source(place: DataLocation) -> str:
    return f"the files of {place.pod.name}"


def inspect_files(context: EngineContext, place: DataLocation) -> Reading[FileFacts]:
    """Like `read_files`, but the reason why there are no facts does not name the pod."""
    try:
        return _inspect_directory(context, place)
    except ReadRefused as error:
        return Inaccessible(str(error), error.errors)
    except NoControlData as error:
        return BrokenControlFile(str(error))
    except NoPosition as error:
        return Illegible(str(error))
    except (HastewardError, ValueError) as error:
        return Unread(str(error))


def _inspect_directory(context: EngineContext, place: DataLocation) -> Reading[FileFacts]:
    """Inspect the data directory and, if it is complete and no process uses it, find the end of its WAL.

    Illegible is the kind of Unread for which a retry does not help.
    """
    inspection = parse_inspection(script_output(context, place, LOOK, place.directory))
    if inspection.running:
        return InUse("a server uses them but does not answer")
    if inspection.worker:
        return Unread(f"{inspection.worker} is running on them")
    check_reads(inspection.errors)
    match inspection.presence:
        case Presence.EMPTY if inspection.beside:
            names = ", ".join(inspection.beside)
            return Leftovers(f"the data directory has no data; beside it: {names}", inside=False)
        case Presence.EMPTY:
            return Absent("the volume is mounted and has no data")
        case Presence.CONFIGURATION:
            return Leftovers("the data directory has only configuration files", inside=True)
        case Presence.UNKNOWN:
            return Unread("it is unknown whether there is a data directory")
        case Presence.PARTIAL:
            return Incomplete("the data directory is incomplete")
        case Presence.THERE:
            return Known(_walk_wal(context, place, inspection), _source(place))


def _walk_wal(context: EngineContext, place: DataLocation, inspection: DirectoryInspection) -> FileFacts:
    """Return the facts of a data directory, after running pg_waldump up to the last valid WAL record."""
    control = control_of(inspection)
    start = start_of(control, inspection)
    first_segment = segment_name(start.timeline, start.at, control.segment_bytes)
    output = script_output(
        context, place, WALK, place.directory, str(start.timeline), str(start.at), first_segment
    )
    position = parse_end(start, output, control.segment_bytes)
    return FileFacts(control, position, inspection.free, inspection.standby, inspection.missing)


def _count_commits(
    context: EngineContext, place: DataLocation, position: Position, stretch: Stretch, segment_bytes: int
) -> str:
    """Count the commits in a stretch of WAL on one timeline; return two lines, the count and the last commit.

    Several files may hold the last segment: a promotion renames the last segment of the old timeline, and
    starts the new timeline with a copy of it. On a standby, only that copy may be complete.

    Raises NoPosition if a part of the WAL is gone, and RunFailed if a read fails.
    """
    last_byte = Lsn(stretch.end.position - 1)
    first_segment = segment_name(stretch.timeline, stretch.start, segment_bytes)
    last_segment = segment_name(stretch.timeline, last_byte, segment_bytes)
    last_segment_files = segments_with(position, last_byte, segment_bytes)
    return script_output(
        context,
        place,
        COUNT,
        place.directory,
        str(stretch.timeline),
        str(stretch.start),
        str(stretch.end),
        first_segment,
        last_segment,
        *last_segment_files,
    )


def read_tally(
    context: EngineContext, place: DataLocation, position: Position, fork: Lsn, segment_bytes: int
) -> Reading[Tally]:
    """Count the commits in a member's WAL between `fork` and its end at `position`.

    The result is Illegible if a part of that WAL is gone for good, and Unread if only the read has failed.
    """
    source = f"pg_waldump in {place.pod.name}"
    try:
        outputs = [
            _count_commits(context, place, position, stretch, segment_bytes)
            for stretch in stretches_past(position, fork)
        ]
        return Known(parse_tally(outputs), source)
    except NoPosition as error:
        return Illegible(f"{source}: {error}")
    except (HastewardError, ValueError) as error:
        return Unread(f"{source}: {error}")


def read_checksum(
    context: EngineContext, place: DataLocation, position: Position, fork: Lsn, segment_bytes: int
) -> Reading[str]:
    """Return a checksum of the last WAL page before `fork`, from the start of that page up to the fork.

    Equal checksums show that two members share their WAL there. If that part of the WAL was removed, with
    every copy that a promotion made of it, the result is Absent and names the segment.
    """
    source = f"the WAL of {place.pod.name}"
    last_byte = Lsn(fork.position - 1)
    segment_files = segments_with(position, last_byte, segment_bytes)
    if not segment_files:
        return Illegible(f"{source}: it does not reach back to {fork}")
    segment = segment_name(stretches_past(position, last_byte)[0].timeline, last_byte, segment_bytes)
    byte_count = last_byte.position % _WAL_PAGE_BYTES + 1
    offset = last_byte.position % segment_bytes - byte_count + 1
    argv = ["sh", "-c", BYTES, "sh", place.directory, str(offset), str(byte_count), *segment_files]
    try:
        answer = capture(context, place.pod, argv)
    except HastewardError as error:
        return Unread(f"{source}: {error.message}")
    if answer.exit_status == _NO_SEGMENT_STATUS:
        return Absent(f"WAL segment {segment}")
    if answer.exit_status != 0:
        return Unread(f"{source}: reading segment {segment} exited with {answer.exit_status}")
    return Known(answer.stdout.decode("ascii", "replace").strip(), source)
