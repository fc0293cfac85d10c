"""Chooses among the installed versions of psql and pg_dump."""

from __future__ import annotations

import re
from dataclasses import replace

from hasteward import DependencyError, EngineContext, Refused, capture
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
_LIST = (
    _IS_WRAPPER
    + r"""if [ -n "$1" ]; then
  set -- /usr/lib/postgresql/*/bin/ /usr/pgsql-*/bin/ /usr/libexec/postgresql*/ /usr/local/pgsql/bin/
elif [ -n "$2$PGHOST" ] && w psql && w pg_dump; then
  d=$(trap : TERM; ls -v /usr/lib/postgresql/*/bin/psql | tail -n 1); set -- "${d%psql}"
else
  set -- ""
fi 2>/dev/null
for d do
  v=$(exec "${d}psql" --version) && printf '%s\t%s\t%s\n' "${d%/}" "$v" "$(exec "${d}pg_dump" --version)"
done 2>/dev/null
exit 0"""
)
_VERSION = re.compile(r"\) ((\d+)(?:\.(\d+))?.*)")


def choose_programs(context: EngineContext, login: Login, major: int = 0) -> tuple[str, Release, int]:
    """The folder of programs that can dump a server of version `major`, the release of its psql, and the
    major version of its pg_dump. Those on the PATH ("") are preferred, then the oldest that are new enough.
    Programs older than `_PREFERRED_FROM` are the last choice.
    """
    wanted = max(major, OLDEST)
    found = _installed(context, login, "")
    if not found or found[0][2] < wanted or found[0][1].number < _PREFERRED_FROM:
        found += sorted(_installed(context, login, "all"), key=lambda one: one[2])
    if fit := [one for one in found if one[2] >= wanted]:
        return min(fit, key=lambda programs: programs[1].number < _PREFERRED_FROM)
    if not found:
        raise DependencyError(
            f"there is no psql in {login.place}",
            hint="install psql and pg_dump there",
            code="sql.no_client",
        )
    newest = max(found, key=lambda one: one[2])
    if not major:
        raise Refused(
            f"psql in {login.place} is of PostgreSQL {newest[1].text}; hasteward supports {OLDEST} and newer",
            hint="pg_dumpall of that version, piped into restic by hand, until the server is upgraded",
            code="sql.too_old",
        )
    raise DependencyError(
        f"the server in {login} is PostgreSQL {major}, and the newest pg_dump there is of {newest[2]}",
        hint=f"install the client programs of PostgreSQL {major} in {login.place}",
        code="sql.no_client",
    )


def without_wrapper(context: EngineContext, login: Login, major: int) -> Login:
    """If `login` goes through Debian's wrapper: the programs behind it, and the server that it chooses."""
    if login.programs:
        return login
    folder, ask = f"/usr/lib/postgresql/{major}/bin", [*psql(context, login, ""), "-c", r"\echo :PORT :HOST"]
    argv = ["sh", "-c", _IF_WRAPPED, folder, *ask]
    answer = capture(context, login.place, argv, feed=login.feed)
    if found := re.fullmatch(r"(\d+) (.+)\n", answer.stdout.decode("utf-8", "surrogateescape")):
        variables = (*login.variables, f"PGPORT={found[1]}", f"PGHOST={found[2]}")
        return replace(login, programs=folder, variables=variables)
    return login


def _installed(context: EngineContext, login: Login, which: str) -> list[tuple[str, Release, int]]:
    host = login.host or login.address.host
    answer = capture(context, login.place, ["sh", "-c", _LIST, "sh", which, host])
    found = []
    for line in answer.stdout.decode("utf-8", "replace").splitlines():
        folder, of_psql, of_pg_dump = line.split("\t")
        if client := _VERSION.search(of_psql):
            # a restore needs no pg_dump, and a backup says that it is missing
            dumper = _VERSION.search(of_pg_dump) or client
            release = Release(client[1], int(client[2]) * 10000 + int(client[3] or 0))
            found.append((folder, release, int(dumper[2])))
    return found
