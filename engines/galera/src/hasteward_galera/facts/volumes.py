"""Scripts that change a member's volumes, or read them in whole. POSIX sh, for dash and busybox.

Data that is moved aside stays in the data directory, because that is the whole volume. A state transfer
deletes everything there but a few names, which differ by method.
"""

from __future__ import annotations

from typing import Final

from hasteward_sql.mysql import LOGIN_OPTIONS

#: Defines ``as_root OPTIONS``, which runs the client $c with the option file on its input, and with the
#: login options of the container's own files. MariaDB has renamed its client, so both names are tried.
AS_ROOT: Final = (
    LOGIN_OPTIONS
    + r"""c=
for n in mariadb mysql; do command -v "$n" >/dev/null 2>&1 && { c=$n; break; }; done
as_root() {
  options=$(login_options "$c") || return
  { printf '%s\n' "$options"; cat; } |
    "$c" --defaults-file=/dev/stdin --user=root --protocol=socket --connect-timeout=5 "$@"
}
"""
)
#: makes the member bootstrap a new cluster, instead of joining one
BOOTSTRAP_FILE: Final = "1-bootstrap.cnf"
#: chooses the donor; mariadb-operator rewrites only its own ``0-galera.cnf``
DONOR_FILE: Final = "9-donor.cnf"

#: $1 data directory, $2 folder in it for the old data, "" to delete it. Can be run again.
CLEAR: Final = r"""
set -eu
cd "$1"
if [ -n "$2" ]; then mkdir -p "$2"; fi
for f in * .[!.]* ..?*; do
  if [ ! -e "$f" ] && [ ! -L "$f" ]; then continue; fi
  if [ "$f" = lost+found ]; then continue; fi
  # a folder without permissions can be neither emptied nor moved
  if [ -d "$f" ] && [ ! -L "$f" ]; then chmod -R u+rwX "./$f" 2>/dev/null || :; fi
  if [ -z "$2" ]; then rm -rf "./$f"; continue; fi
  if [ "$f" = "${2%%/*}" ]; then continue; fi
  mv "./$f" "$2/"
done
sync
"""
#: $1 data directory, $2 the new grastate.dat
SAVE_STATE: Final = r"""
set -eu
printf '%s\n' "$2" >"$1/grastate.dat.new"
mv "$1/grastate.dat.new" "$1/grastate.dat"
sync
"""
#: $1 configuration directory, $2 name of the donor's file, $3 its content, "" for none
CONFIGURE: Final = f"""
set -eu
rm -f "$1/{BOOTSTRAP_FILE}"
if [ -n "$3" ]; then printf '%s\\n' "$3" >"$1/$2.new"; mv "$1/$2.new" "$1/$2"; fi
sync
"""
# shellcheck disable=SC2115  # $1 is a constant, and $2 is checked
#: $1 data directory, $2 folder of the old data or "", $3 configuration directory, $4 name of the donor's
#: file, $5 SQL; stdin: an option file, or nothing
TIDY: Final = (
    AS_ROOT
    + r"""
set -eu
as_root -e "$5"
rm -f "$3/$4"
if [ -n "$2" ]; then
  rm -rf "$1/$2"
  case $2 in */*) rmdir "$1/${2%/*}" 2>/dev/null || : ;; esac
fi
"""
)
#: the running server keeps the donor of its configuration until it restarts
FORGET_DONOR: Final = "SET GLOBAL wsrep_sst_donor = DEFAULT"

#: $1 data directory; prints its size in KiB. Any file counts: damage may have left no whole database.
SIZE: Final = r"""
set -eu
ls -A "$1" | grep -qvx lost+found || { echo "there is no database in $1" >&2; exit 1; }
du -sk "$1" | cut -f 1
"""
#: $1 data directory. The cache of write-sets is left out: it has nothing that the tables do not have.
TAR: Final = r"""exec tar -c -f - -C "$1" --exclude=./galera.cache --exclude=./lost+found ."""


def old_data_folder(method: str, run: str) -> str:
    """Return the folder in the data directory where old data survives a state transfer by `method`.

    The rsync script spares ``.Trashes``. The mariabackup script spares every name that ends with ``.sst``.
    """
    return f".Trashes/hasteward-{run}" if method.startswith("rsync") else f".hasteward-{run}.sst"


def donor_config(donor: str, folder: str) -> str:
    """Return the option file that makes a member request its state transfer from `donor`.

    The trailing comma allows another donor if that member is gone. `folder` holds the old data ("" if none is
    kept); the server must ignore it, or it would show up as a schema.
    """
    lines = ["# by hasteward, until this member is Synced", "[mariadb]", f"wsrep_sst_donor={donor},"]
    if folder:
        lines.append(f"ignore-db-dir={folder.partition('/')[0]}")
    return "\n".join(lines)


def script(text: str, *arguments: str) -> list[str]:
    """Return the command that runs the shell script `text` with `arguments` in the C locale."""
    return ["env", "LC_ALL=C", "sh", "-c", text, "sh", *arguments]
