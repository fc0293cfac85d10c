"""Scripts for a member's container or a helper pod. POSIX sh, for dash and busybox.

Each prints its answer in parts (`hasteward_kit.processes.answers`). None writes files outside the scratch
volume of a helper pod.
"""

from __future__ import annotations

from typing import Final

from hasteward_galera.facts.volumes import AS_ROOT, script

#: the tables of the view only exist in Galera 4, so they are queried after the end mark
STATUS_SQL: Final = """SET SESSION wsrep_dirty_reads = ON;
SELECT 'hasteward_version', VERSION();
SELECT 'hasteward_desync', @@GLOBAL.wsrep_desync;
SELECT 'wsrep_on_now', IF(@@GLOBAL.wsrep_on, 'ON', 'OFF');
SELECT VARIABLE_NAME, VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS
 WHERE VARIABLE_NAME LIKE 'wsrep%';
SELECT 'hasteward_end', 'ok';
SELECT 'hasteward_schemas', COUNT(*) FROM information_schema.SCHEMATA
 WHERE SCHEMA_NAME NOT IN ('mysql', 'information_schema', 'performance_schema', 'sys');
SELECT 'view', cluster_uuid FROM mysql.wsrep_cluster;
SELECT 'member', node_uuid, node_name FROM mysql.wsrep_cluster_members;
SET STATEMENT lock_wait_timeout = 1 FOR SELECT 'hasteward_events', COUNT(*) FROM mysql.event;
"""

# shellcheck disable=SC2086  # $5 is one option or none
#: $1 data directory, $2 configuration directory, $3 SQL statements, $4 not empty to run du even if the
#: server answers, $5 another option of the client; stdin: an option file, or nothing
STATUS: Final = (
    AS_ROOT
    + r"""
if [ -z "$c" ]; then echo "@@ status 127"; echo "there is no client program"; else
  o=$(as_root --batch --skip-column-names $5 -e "$3" 2>&1); r=$?
  echo "@@ status $r"; printf '%s\n' "$o"
fi
if [ -n "$4" ] || [ "${r:-0}" != 0 ]; then echo "@@ data 0"; du -sk "$1" 2>/dev/null; fi
o=$(df -P -k "$1" 2>&1 | tail -n 1); r=$?
echo "@@ disk $r"; printf '%s\n' "$o"
echo "@@ faults 0"; [ -w "$1" ] || echo read-only
[ -x "$1" ] && [ ! -e "$1/mysql" ] && echo emptied
df -P -i "$1" 2>/dev/null | tail -n 1 |
  { read -r _ all _ left _; [ "$all" != 0 ] && [ "$left" = 0 ] && echo no-inodes; }
echo "@@ bootstrap 0"; [ -e "$2/1-bootstrap.cnf" ] && echo there
exit 0
"""
)
#: $1 SQL statements; stdin: an option file, or nothing
EXECUTE: Final = AS_ROOT + 'as_root -e "$1"'

#: Prints the first events with a GTID in the binary logs; stdin: an option file, or nothing.
#: The other events hold statements and rows, so they never leave the container.
BINLOG_START: Final = (
    AS_ROOT
    + r"""
login=$(cat)
query() { printf '%s\n' "$login" | as_root --batch --skip-column-names -e "$1"; }
echo "@@ strict 0"; query 'SELECT @@gtid_strict_mode' || exit 1
logs=$(query 'SHOW BINARY LOGS') || exit 1
echo "@@ gtids 0"
for log in $(printf '%s\n' "$logs" | cut -f 1); do
  events=$(query "SHOW BINLOG EVENTS IN '$log' LIMIT 10") || exit 1
  printf '%s\n' "$events" | cut -f 3,6 | grep '^Gtid.*[0-9]-[0-9]' && break
done
exit 0
"""
)

_SHOW_FILE: Final = """show() {
  if [ -f "$2" ]; then o=$(cat "$2" 2>&1); r=$?; else o=; r=3; fi
  echo "@@ $1 $r"; printf '%s\\n' "$o"
}
"""

#: $1 mount point, $2 data directory; a failed mount is not reported as an empty directory
FILES: Final = (
    _SHOW_FILE
    + r"""
p=unknown
if [ ! -e "$2" ] && mountpoint -q "$1" 2>/dev/null; then p=empty
elif [ -d "$2" ]; then
  l=$(ls -A "$2") || exit 1
  case $l in '' | lost+found) p=empty ;; *) p=there ;; esac
fi
echo "@@ presence 0"; echo "$p"
show grastate "$2/grastate.dat"
show gvwstate "$2/gvwstate.dat"
echo "@@ schemas 0"
for f in "$2"/*/; do
  n=${f%/}; n=${n##*/}
  case $n in '*'|mysql|performance_schema|sys|lost+found|'#innodb'*) ;; *) printf '%s/' "$n" ;; esac
done
echo
echo "@@ transfer 0"
for f in sst_in_progress wsrep_sst.pid rsync_sst.pid; do
  if [ -e "$2/$f" ]; then echo unfinished; break; fi
done
echo "@@ data 0"; du -sk "$2" 2>/dev/null
o=$(df -P -k "$2" 2>&1 | tail -n 1); r=$?
echo "@@ disk $r"; printf '%s\n' "$o"
exit 0
"""
)

#: Sets $layout to the server options for the data directory $w. The cluster's own configuration is not at
#: hand, so they are read from the files: the page size from the flags of the first page, in either of their
#: formats, and the size of each part of the system tablespace.
INNODB_LAYOUT: Final = r"""
b=$(od -An -j56 -N2 -tu1 "$w/ibdata1" | { read -r x y; echo $((${x:-0} * 256 + ${y:-0})); })
b=$((b & 16 ? b & 15 : b >> 6 & 15))
parts= n=1
while [ -f "$w/ibdata$n" ]; do
  parts="$parts${parts:+;}ibdata$n:$(($(wc -c <"$w/ibdata$n") >> 20))M"; n=$((n + 1))
done
layout="--innodb-page-size=$((b ? 512 << b : 16384)) ${parts:+--innodb-data-file-path=$parts:autoextend}"
"""

# shellcheck disable=SC2086  # $layout is a list of options
#: $1 data directory (not written to), $2 scratch directory, $3 limit for the copy in KiB, $4 Galera library.
#: Position and last view are in the system tablespace, the redo log and the schema mysql. Without the
#: provider and binlog_format=ROW, the server refuses or skips the recovery.
#: The position says nothing about the files of the tables, which are not copied. So the script fails if one
#: of those is unreadable, and lists the tables of InnoDB's dictionary whose files are missing.
RECOVER: Final = (
    r"""
w=$2/copy
for f in "$1"/*/ "$1"/*/*; do
  case $f in "$1"/lost+found/*) continue ;; esac
  [ ! -e "$f" ] || { [ -r "$f" ] && { [ ! -d "$f" ] || [ -x "$f" ]; }; } ||
    { echo "cannot read $f: Permission denied" >&2; exit 1; }
done
k=$(cd "$1" && du -ck ibdata* ib_logfile* undo[0-9]* mysql 2>/dev/null | tail -n 1 | cut -f 1)
if [ "${k:-0}" -gt "$3" ]; then echo "@@ recover 9"; echo "[ERROR] $k KiB are too much to copy"; exit 0; fi
l=$4
for f in "$4" /usr/lib/galera/libgalera_smm.so /usr/lib64/galera/libgalera_smm.so \
  /usr/lib64/galera-4/libgalera_smm.so; do [ -f "$f" ] && { l=$f; break; }; done
s=
for n in mariadbd mysqld; do s=$(command -v "$n" || ls "/usr/sbin/$n" 2>/dev/null) && break; done
rm -rf "$w"; mkdir "$w" && for f in "$1"/ibdata* "$1"/ib_logfile* "$1"/undo[0-9]* "$1"/mysql; do
  [ -e "$f" ] && { cp -R "$f" "$w/" || exit 1; }
done
"""  # noqa: S608 - constants
    + INNODB_LAYOUT
    + r"""
o=$("$s" --no-defaults $layout --datadir="$w" --tmpdir="$2" --socket="$2/s" --pid-file="$2/p" \
  --skip-networking --innodb-force-recovery=1 --binlog-format=ROW --wsrep-on=ON --wsrep-provider="$l" \
  --wsrep-cluster-address=gcomm:// --wsrep-recover 2>&1); r=$?
echo "@@ recover $r"; printf '%s\n' "$o" | grep -e ERROR -e FATAL | head -n 10
printf '%s\n' "$o" | tail -n 30
printf '%s\n' "SELECT name, space FROM information_schema.INNODB_SYS_TABLES INTO OUTFILE '$w/t';" \
  "SELECT 'view', cluster_uuid FROM mysql.wsrep_cluster INTO OUTFILE '$w/v';" \
  "SELECT 'member', node_uuid, node_name FROM mysql.wsrep_cluster_members INTO OUTFILE '$w/m';" |
  "$s" --no-defaults $layout --datadir="$w" --tmpdir="$2" --socket="$2/s" --pid-file="$2/p" \
  --innodb-force-recovery=1 --bootstrap >/dev/null 2>&1
o=$(cat "$w/v" "$w/m" 2>&1); r=$?
echo "@@ view $r"; printf '%s\n' "$o"
echo "@@ missing 0"
grep / "$w/t" 2>/dev/null | grep -v -e '/#sql' -e /FTS_ | while read -r t space; do
  [ -e "$1/${t%%#*}.frm" ] && { [ "$space" = 0 ] || [ -e "$1/$t.ibd" ] || [ -e "$1/$t.isl" ]; } || echo "$t"
done | head -n 1000
rm -rf "$w" "$2/s" "$2/p"
exit 0
"""
)


def status_argv(data: str, config: str, *, measure: bool = False) -> list[str]:
    """Return the command that reads a server's Galera status; it takes the password on standard input.

    With `measure`, the size of the data directory is measured even if the server answers.
    """
    return script(STATUS, data, config, STATUS_SQL, "du" if measure else "")


def query_argv(data: str, config: str, query: str) -> list[str]:
    """Return a command like `status_argv` that runs `query` instead and also prints the column names."""
    return script(STATUS, data, config, query, "", "--column-names")


def binlog_start_argv() -> list[str]:
    """Return the command that reads where the binary logs begin; it takes the password on standard input."""
    return script(BINLOG_START)


def sql_argv(statements: str) -> list[str]:
    """Return the command that runs SQL statements on a server; it takes the password on standard input."""
    return script(EXECUTE, statements)


def files_argv(mount: str, data: str) -> list[str]:
    """Return the command that reads a stopped server's state files, schema names and disk usage."""
    return script(FILES, mount, data)


def recover_argv(data: str, scratch: str, most_kib: int, library: str) -> list[str]:
    """Return the command that recovers a stopped server's position from a copy of its files.

    The copy is made in `scratch`, unless it would exceed `most_kib`. `library` is the Galera provider's path.
    """
    return script(RECOVER, data, scratch, str(most_kib), library)
