"""The swap: all databases are renamed in a single transaction."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from hasteward import (
    Algorithm,
    EngineContext,
    HastewardError,
    RunFailed,
    StepDone,
    Warned,
    short,
)
from hasteward_sql.formatting import counted
from hasteward_sql.postgresql.collect.client import (
    NO_TRIGGERS,
    SETTINGS,
    application_name,
    environment,
    feed_script,
    query,
    query_all,
    run_script,
)
from hasteward_sql.postgresql.facts.errors import sqlstate
from hasteward_sql.postgresql.facts.marks import Swap, marked_loading
from hasteward_sql.postgresql.facts.quoting import conninfo, literal
from hasteward_sql.postgresql.restore.copies import UNSUBSCRIBE
from hasteward_sql.postgresql.restore.sql import drop_database, session_ender, swap
from hasteward_sql.postgresql.restore.target import Destination, Exchange, SwapContext

_TRIES = 5
_CHECK_TRIES = 8
_STANDBY_SECONDS = 60.0
_IN_USE = "55006"
#: object in use, lock not available, deadlock: everything was rolled back
_RETRYABLE = (_IN_USE, "55P03", "40P01")
_ROLE, _ENDER = "swap", "ender"

#: $1 connection string, $2 SQL of the session ender, $3 its application name, then the login options. The
#: swap itself arrives on stdin. With a password, that is the first line; both psql processes need it, and the
#: shell builtin printf passes it on.
_SCRIPT = """trap : TERM
c=$1 e=$2 n=$3; shift 3
p() { psql -X -A -t -q -v ON_ERROR_STOP=1 -v VERBOSITY=verbose -d "$c" "$@"; }
if [ "$1" = -W ]; then
  IFS= read -r w
  printf '%s\\n' "$w" | PGAPPNAME="$n" psql -X -A -t -q -d "$c" "$@" -c "$e" >/dev/null 2>&1 &
  k=$!
  { printf '%s\\n' "$w"; exec cat; } | { trap : TERM; p "$@"; }
else
  PGAPPNAME="$n" psql -X -A -t -q -d "$c" "$@" -c "$e" </dev/null >/dev/null 2>&1 &
  k=$!
  p "$@"
fi
r=$?
kill "$k" 2>/dev/null
wait "$k" 2>/dev/null
exit "$r"
"""
_LOADING = "SELECT json_object_agg(datname, shobj_description(oid, 'pg_database')) FROM pg_database"
#: clients that only receive WAL and replay nothing; without pg_monitor, the state of all is hidden
_WAL_RECEIVERS = "'pg_receivewal', 'pg_basebackup'"
_STANDBYS = """
SELECT json_build_object('position', p.at, 'standbys', count(s.pid),
  'behind', coalesce(json_agg(s.application_name ORDER BY s.application_name)
    FILTER (WHERE s.pid IS NOT NULL AND (s.replay_lsn IS NULL OR s.replay_lsn < p.at)), '[]'))
FROM (SELECT {0}::pg_lsn AS at) p
LEFT JOIN pg_stat_replication s ON s.application_name NOT IN ({1}) AND s.state IS NOT NULL
GROUP BY p.at
"""


class SwapUnknown(RunFailed):
    """It is unknown whether the swap was committed."""

    code = "restore.unknown"


def run_as_superuser(
    context: EngineContext,
    destination: Destination,
    algorithm: Algorithm,
    script: str,
    what: str,
    *,
    database: str = "",
    settings: Sequence[str] = SETTINGS,
) -> None:
    """Run a script as superuser, without event triggers."""
    run_script(
        context,
        destination.login,
        script,
        what=what,
        algorithm=algorithm,
        database=database,
        options=(NO_TRIGGERS,),
        settings=settings,
    )


def drop(
    context: EngineContext,
    destination: Destination,
    algorithm: Algorithm,
    script: str,
    what: str,
    *,
    database: str,
    settings: Sequence[str] = SETTINGS,
) -> None:
    """Run a script that drops `database`. If its subscriptions prevent that, drop them first."""
    asked = (context, destination, algorithm)
    try:
        run_as_superuser(*asked, script, what, settings=settings)
    except RunFailed as error:
        if not database or sqlstate(error.message) != _IN_USE:
            raise
        run_as_superuser(*asked, UNSUBSCRIBE, what, database=database, settings=settings)
        run_as_superuser(*asked, script, what, settings=settings)


def oids(context: EngineContext, swap_context: SwapContext) -> dict[str, int]:
    """The oid of every database, by name."""
    sql = "SELECT json_object_agg(datname, oid::bigint) FROM pg_database"
    found: dict[str, Any] = query(context, swap_context.destination.login, sql)
    return {name: int(oid) for name, oid in found.items()}


def swapped(context: EngineContext, swap_context: SwapContext, exchanges: Sequence[Exchange]) -> bool:
    """Whether the transaction was committed. Ends its session if it still exists, then compares the names."""
    name = literal(application_name(context, _ROLE))
    login = swap_context.destination.login
    end = "SELECT to_json(count(pg_terminate_backend(pid))) FROM pg_stat_activity WHERE application_name = "
    # the ender outlives its client for seconds if the swap was too quick for it to see
    asked = (end + name, end + literal(application_name(context, _ENDER)), _LOADING)
    for attempt in range(_CHECK_TRIES):
        if attempt:
            context.clock.sleep(min(2.0**attempt / 8, 5.0))
        try:
            remaining, _, names = query_all(short(context), login, asked, database=login.home)
        except HastewardError:
            continue
        if remaining:
            continue
        return all(_has_moved(one, dict(names)) for one in exchanges)
    moved = ", ".join(one.name for one in exchanges)
    texts = swap_context.destination.texts
    raise SwapUnknown(
        f"{texts.server} did not answer whether the swap of {moved} was committed;"
        " either all of them are restored, or none",
        hint=f"{texts.psql} {_how_to_tell(exchanges[0])}",
    )


def _how_to_tell(one: Exchange) -> str:
    """The options of psql that show what `_has_moved` looks at, and how to read it."""
    if one.incoming is None:
        return f"-l   (if database {one.old_name} exists, it was)"
    if one.incoming.name == one.name:
        return f"""-c '\\l+'   (if the description of {one.name} has "role": "new", it was not)"""
    return f"-l   (if database {one.incoming.name} exists, it was not)"


def _has_moved(one: Exchange, names: Mapping[str, str | None]) -> bool:
    if one.incoming is None:
        return one.old_name in names
    if one.incoming.name == one.name:
        return not marked_loading(names.get(one.name))
    return one.incoming.name not in names


def swap_all(
    context: EngineContext, swap_context: SwapContext, exchanges: Sequence[Exchange], record: Swap
) -> None:
    """Swap, and retry if locks or sessions prevented it. Returns only when the commit is verified."""
    for attempt in range(1, _TRIES + 1):
        try:
            _try(context, swap_context, exchanges, record)
        except HastewardError as error:
            if swapped(context, swap_context, exchanges):
                return
            if isinstance(error, RunFailed) and not any(state in error.message for state in _RETRYABLE):
                raise
            if attempt == _TRIES:
                raise
            text = f"the swap was rolled back and is retried ({attempt} of {_TRIES}): {error.message}"
            context.reporter.emit(Warned("restore.swap_again", text))
            swap_context.destination.check_unchanged(context)
        else:
            if not swapped(context, swap_context, exchanges):
                raise RunFailed("psql reported success, but the databases were not swapped")
            return


def _try(
    context: EngineContext, swap_context: SwapContext, exchanges: Sequence[Exchange], record: Swap
) -> None:
    context.check_lease()
    login = swap_context.destination.login
    name = application_name(context, _ROLE)
    argv = [
        *environment(context, *login.settings, "lock_timeout=30s", role=_ROLE, login=login),
        *("sh", "-c", _SCRIPT, "swap"),
        conninfo(swap_context.session_database),
        session_ender(name),
        application_name(context, _ENDER),
        *login.options,
    ]
    sql = swap(exchanges, swap_context, record)
    feed_script(context, login, argv, sql, what="the swap", algorithm=swap_context.algorithm)


def drop_kept(context: EngineContext, swap_context: SwapContext, names: Iterable[str]) -> list[str]:
    """Drop replaced databases; returns those that could not be dropped."""
    stayed = []
    for name in names:
        context.check_lease()
        try:
            asked = (context, swap_context.destination, swap_context.algorithm)
            drop(*asked, drop_database(name), f"dropping {name}", database=name)
        except HastewardError as error:
            stayed.append(name)
            context.reporter.emit(Warned("restore.old_stayed", error.message))
    return stayed


def standbys_caught_up(context: EngineContext, swap_context: SwapContext) -> str:
    """Wait until every standby has replayed the swap. Returns the outcome; "" without standbys."""
    deadline = context.clock.monotonic() + _STANDBY_SECONDS
    position = "pg_current_wal_lsn()"
    while True:
        try:
            sql = _STANDBYS.format(position, _WAL_RECEIVERS)
            found = query(short(context), swap_context.destination.login, sql)
        except HastewardError as error:
            text = f"could not read whether the replicas have replayed the restore ({error})"
            break
        position = literal(str(found["position"]))
        if not found["standbys"]:
            return ""
        if not found["behind"]:
            replicas = counted(int(found["standbys"]), "replica")
            have = "has" if found["standbys"] == 1 else "have"
            text = f"{replicas} {have} replayed the restore up to {found['position']}"
            context.reporter.emit(StepDone("restore", text))
            return text
        if context.clock.monotonic() >= deadline:
            behind = ", ".join(found["behind"])
            text = f"{behind} had not replayed the restore up to {found['position']} after a minute"
            break
        context.clock.sleep(0.5)
    context.reporter.emit(Warned("restore.standbys", text))
    return text
