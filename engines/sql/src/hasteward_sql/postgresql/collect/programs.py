"""Chooses among the installed versions of psql and pg_dump."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import NamedTuple

from hasteward import EngineContext, ProgramMissing, Refused, capture, located
from hasteward_sql.postgresql.collect.client import Login, psql
from hasteward_sql.postgresql.facts.release import Release

OLDEST = 12
#: No older psql has \restrict, which a restore needs.
_PREFERRED_FROM = 130022
_IS_WRAPPER = """trap 'exit 143' TERM
w() { p=$(command -v "$1"); case $(exec readlink -f "$p") in */pg_wrapper) ;; *) false ;; esac; }
"""
_IF_WRAPPED = _IS_WRAPPER + 'w psql && w pg_dump && [ -x "$0/psql" ] && [ -x "$0/pg_dump" ] && exec "$@"'
#: Prints a folder and the versions of its psql and pg_dump on each line. The first folder is "", for the
#: PATH; the others, where Debian, Red Hat, Alpine and `make install` put them, only if $1 is set.
#: Debian's wrapper on the PATH takes four times as long as psql. If a host is named, it chooses no cluster
#: and just runs the newest version, so that folder takes its place.
_LIST_SCRIPT = (
    _IS_WRAPPER
    + r"""if [ -n "$1" ]; then
  set -- /usr/lib/postgresql/*/bin/ /usr/pgsql-*/bin/ /usr/libexec/postgresql*/ /usr/local/pgsql/bin/
elif [ -n "$2$PGHOST" ] && w psql && w pg_dump; then
  d=$(trap : TERM; ls -v /usr/lib/postgresql/*/bin/psql | tail -n 1); set -- "${d%psql}"
else
  set -- ""
fi 2>/dev/null
f=; [ ! -f "${PGPASSFILE:-$HOME/.pgpass}" ] || f=1
for d do
  v=$(exec "${d}psql" --version) &&
    printf '%s\t%s\t%s\t%s\n' "${d%/}" "$v" "$(exec "${d}pg_dump" --version)" "$f"
done 2>/dev/null
exit 0"""
)
_VERSION = re.compile(r"\) ((\d+)(?:\.(\d+))?.*)")


class ClientPrograms(NamedTuple):
    """An installation of psql and pg_dump. `folder` is "" for the programs on the PATH."""

    folder: str
    psql: Release
    pg_dump_major: int
    #: whether they find a password file without being told its name
    has_password_file: bool = False

    @property
    def is_outdated(self) -> bool:
        r"""Whether psql is older than every release with ``\restrict``, which a restore needs."""
        return self.psql.number < _PREFERRED_FROM


def choose_programs(context: EngineContext, login: Login, major: int = 0) -> ClientPrograms:
    """Return client programs that can dump a server of version `major`; 0 if the version is not known yet.

    The programs on the PATH are preferred, then the oldest that are new enough. An outdated psql is the last
    choice. Raises DependencyError or Refused if no installation is suitable.
    """
    wanted = max(major, OLDEST)
    installed = _find_programs(context, login, outside_path=False)
    if not installed or installed[0].pg_dump_major < wanted or installed[0].is_outdated:
        others = _find_programs(context, login, outside_path=True)
        installed += sorted(others, key=lambda programs: programs.pg_dump_major)
    suitable = [programs for programs in installed if programs.pg_dump_major >= wanted]
    if suitable:
        return min(suitable, key=lambda programs: programs.is_outdated)
    if not installed:
        raise ProgramMissing(
            f"there is no psql {located(login.place)}",
            hint="install psql and pg_dump there",
            code="sql.no_client",
        )
    newest = max(installed, key=lambda programs: programs.pg_dump_major)
    if not major:
        raise Refused(
            f"psql {located(login.place)} is of PostgreSQL {newest.psql.text};"
            f" hasteward supports {OLDEST} and newer",
            hint="pg_dumpall of that version, piped into restic by hand, until the server is upgraded",
            code="sql.too_old",
        )
    raise ProgramMissing(
        f"the server {located(login)} is PostgreSQL {major},"
        f" and the newest pg_dump there is of {newest.pg_dump_major}",
        hint=f"install the client programs of PostgreSQL {major} {located(login.place)}",
        code="sql.no_client",
    )


def without_wrapper(context: EngineContext, login: Login, major: int) -> Login:
    """Return a login that skips Debian's slow pg_wrapper, or `login` itself if it does not use the wrapper.

    The wrapper also chooses the server, so the new login names the host and port that the wrapper chose.
    """
    if login.programs:  # a folder is chosen already, so the wrapper on the PATH is not used
        return login
    folder = f"/usr/lib/postgresql/{major}/bin"
    print_address = [*psql(context, login, ""), "-c", r"\echo :PORT :HOST"]
    argv = ["sh", "-c", _IF_WRAPPED, folder, *print_address]
    answer = capture(context, login.place, argv, feed=login.feed)
    address = re.fullmatch(r"(\d+) (.+)\n", answer.stdout.decode("utf-8", "surrogateescape"))
    if not address:
        return login
    port, host = address.groups()
    return replace(login, programs=folder, variables=(*login.variables, f"PGPORT={port}", f"PGHOST={host}"))


def _find_programs(context: EngineContext, login: Login, *, outside_path: bool) -> list[ClientPrograms]:
    """Return the client programs on the PATH, or with `outside_path` those in the usual folders.

    The script prints lines such as ``FOLDER<tab>psql (PostgreSQL) 17.2<tab>pg_dump (PostgreSQL) 17.2<tab>``,
    followed by 1 if there is a password file.
    """
    host = login.host or login.address.host
    scope = "all" if outside_path else ""
    answer = capture(context, login.place, ["sh", "-c", _LIST_SCRIPT, "sh", scope, host])
    installed = []
    for line in answer.stdout.decode("utf-8", "replace").splitlines():
        folder, psql_output, pg_dump_output, password_file = line.split("\t")
        psql_version = _VERSION.search(psql_output)
        if not psql_version:
            continue
        # pg_dump may be missing: a restore does not need it, and a backup reports that later.
        pg_dump_version = _VERSION.search(pg_dump_output) or psql_version
        text, major, minor = psql_version.groups()
        release = Release(text, int(major) * 10000 + int(minor or 0))
        installed.append(ClientPrograms(folder, release, int(pg_dump_version[2]), bool(password_file)))
    return installed
