"""Shell scripts that work on a member's volumes. POSIX sh; each can safely be repeated.

A new directory is created as ``NAME.hasteward-new-RUN`` beside its target, the replaced one is renamed to
``NAME.hasteward-old-RUN``, and one that is being rewound is named ``NAME.hasteward-rewind-RUN``. So a server
never finds an incomplete directory under its real name. Scripts that begin with `_ARGUMENTS` take the same
first arguments: member, data directory, run, WAL directory if it has its own volume (else ""). The
directories of tablespaces come last.
"""

from __future__ import annotations

from typing import Final

_ARGUMENTS: Final = r"""
set -eu
umask 077
m=$1 d=$2 s=$3 w=$4
shift 4
n=$d.hasteward-new-$s
"""
#: Turns a directory into a standby of this cluster. The operator's settings are in override.conf; those in
#: postgresql.auto.conf would override them.
_FINISH: Final = r"""
finish() {
  f=$1/postgresql.auto.conf
  if [ -f "$f" ]; then
    chmod 600 "$f"
    p='^[[:space:]]*(primary_conninfo|primary_slot_name|restore_command|recovery_target[a-z_]*)[[:space:]=]'
    grep -Eiv "$p" "$f" >"$f.hasteward" || [ $? -eq 1 ]
    cat "$f.hasteward" >"$f"
    rm "$f.hasteward"
  fi
  rm -f "$1"/cnpg_initialized-* "$1/recovery.signal" "$1/postmaster.pid"
  : >"$1/cnpg_initialized-$m"
  : >"$1/standby.signal"
}
"""

#: prints system identifier, timeline, position and database of the server at the other end
IDENTIFY: Final = r"""psql -X -A -t -q -w -d "$1 replication=true" -c IDENTIFY_SYSTEM"""

#: Clones the primary into new directories beside the member's data. $5 is the primary's connection string.
CLONE: Final = (
    _ARGUMENTS
    + _FINISH
    + r"""
c=$1
shift
rm -rf "$n"
for x do
  rm -rf "$x.hasteward-new-$s"
  set -- "$@" -T "$x=$x.hasteward-new-$s"
  shift
done
if [ -n "$w" ]; then
  rm -rf "$w.hasteward-new-$s"
  set -- "$@" --waldir "$w.hasteward-new-$s"
fi
pg_basebackup -D "$n" -d "$c" -X stream -c fast -P -w "$@" 2>&1
finish "$n"
sync
"""
)
#: removes a clone that is not in use yet
UNCLONE: Final = (
    _ARGUMENTS
    + r"""
rm -rf "$n"
for x in ${w:+"$w"} "$@"; do rm -rf "$x.hasteward-new-$s"; done
"""
)
#: exit status: an interrupted pg_rewind left the directory in an unknown state
BROKEN: Final = 9
#: exit status: pg_rewind failed
FAILED: Final = 8
#: Rewinds the member's data, which then becomes the new directory. $5 is the primary's connection string.
REWIND: Final = (
    _ARGUMENTS
    + _FINISH
    + r"""
c=$1
r=$d.hasteward-rewind-$s
if [ ! -e "$r" ] && [ ! -e "$d" ] && [ -f "$n/standby.signal" ]; then exit 0; fi
if [ -e "$r" ] || [ ! -d "$d" ]; then exit 9; fi
mv "$d" "$r"
chmod 700 "$r"
rm -f "$r/postmaster.pid"
[ ! -f "$r/postgresql.auto.conf" ] || chmod 600 "$r/postgresql.auto.conf"
pg_rewind -P --target-pgdata="$r" --source-server="$c" 2>&1 || exit 8
finish "$r"
mv "$r" "$n"
sync
"""
)
#: Writes history files into the new directory: a standby that finds the new timeline in its own files does
#: not follow an older timeline from the archive. $5 is the number of files; each name and text follows.
HISTORIES: Final = (
    _ARGUMENTS
    + r"""
c=$1
shift
while [ "$c" -gt 0 ]; do
  printf '%s' "$2" >"$n/pg_wal/$1"
  shift 2
  c=$((c - 1))
done
sync
"""
)
#: removes the member's data, for lack of space or after a failed rewind
EMPTY: Final = (
    _ARGUMENTS
    + r"""
rm -rf "$d" "$d.hasteward-rewind-$s" "$n"
for x in ${w:+"$w"} "$@"; do rm -rf "$x" "$x.hasteward-new-$s"; done
"""
)
#: Gives the new directories their real names. $5 is "keep" or "drop", for the replaced data
ADOPT: Final = (
    _ARGUMENTS
    + r"""
k=$1
shift
if [ ! -d "$n" ]; then
  [ -f "$d/standby.signal" ] && [ -e "$d/cnpg_initialized-$m" ] && exit 0
  echo "there is no $n" >&2
  exit 1
fi
swap() {
  [ -d "$1.hasteward-new-$s" ] || return 0
  if [ -e "$1" ]; then
    if [ "$k" = keep ]; then mv "$1" "$1.hasteward-old-$s"; else rm -rf "$1"; fi
  fi
  mv "$1.hasteward-new-$s" "$1"
}
for x do swap "$x"; done
for l in "$n"/pg_tblspc/*; do
  [ -h "$l" ] || continue
  t=$(readlink "$l")
  case $t in *".hasteward-new-$s") ln -sfn "${t%.hasteward-new-"$s"}" "$l" ;; esac
done
if [ -n "$w" ]; then
  swap "$w"
  ln -sfn "$w" "$n/pg_wal"
fi
swap "$d"
sync
"""
)
#: removes the replaced data
DISCARD: Final = (
    _ARGUMENTS
    + r"""
for x in "$d" ${w:+"$w"} "$@"; do rm -rf "$x.hasteward-old-$s"; done
"""
)
#: $1 data directory; prints whether a server in this pod uses it
SERVES: Final = r"""
for p in /proc/[0-9]*; do
  read -r n 2>/dev/null <"$p/comm" || continue
  if [ "$n" = postgres ] && [ "$p/cwd" -ef "$1" ]; then echo running; exit; fi
done
echo gone
"""
#: Ends the instance manager, so that its container is started again in the same pod.
END_MANAGER: Final = r"""read -r n </proc/1/comm && [ "$n" = manager ] && kill 1"""


def script(text: str, *arguments: str) -> list[str]:
    """Return the command that runs the shell script `text` with `arguments`, in the C locale and in UTC."""
    return ["env", "LC_ALL=C", "TZ=UTC", "sh", "-c", text, "sh", *arguments]


def parse_sections(text: str, *, strip: bool = True) -> dict[str, list[str]]:
    """Split a script's output into the lines of each section. A line ``@@name`` starts the section "name".

    Lines before the first section are dropped. With `strip`, whitespace around each line is removed.
    """
    sections: dict[str, list[str]] = {}
    current: list[str] = []
    for line in text.splitlines():
        if line.startswith("@@"):
            current = sections.setdefault(line[2:].strip(), [])
        else:
            current.append(line.strip() if strip else line)
    return sections
