"""The swap: all databases are renamed in a single transaction."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import ExitStack, contextmanager

from hasteward import (
    EngineContext,
    HastewardError,
    RunFailed,
    StepDone,
    Wait,
    Warned,
    counted,
    short,
)
from hasteward_sql.postgresql.collect.client import (
    NO_TRIGGERS,
    SETTINGS,
    Login,
    application_name,
    environment,
    feed_script,
    query,
    query_all,
    run_script,
    utf8_conninfo,
)
from hasteward_sql.postgresql.facts.errors import sqlstate
from hasteward_sql.postgresql.facts.marks import OWN_RECORD, Swap
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.names import BUILTIN_DATABASES, NEW_PREFIX, OLD_PREFIX, TEST_DATABASE
from hasteward_sql.postgresql.restore.model import DatabaseExchange, ServerSurvey, SwapContext
from hasteward_sql.postgresql.restore.scripts.copies import UNSUBSCRIBE
from hasteward_sql.postgresql.restore.scripts.databases import IS_REPLICA, session_ender, swap_transaction
from hasteward_sql.postgresql.restore.server.blockers import name_blockers, swap_blockers

_TRIES = 5
_CHECK_TRIES = 8
_STANDBY_SECONDS = 60.0
_IN_USE = "55006"
#: Object in use, lock not available, deadlock: everything was rolled back.
_RETRYABLE = (_IN_USE, "55P03", "40P01")
SWAPPER, _ENDER = "swap", "ender"

#: $1 connection string, $2 SQL of the session ender, $3 its application name, then the login options. The
#: swap itself arrives on stdin. With a password, that is the first line; both psql processes need it, and the
#: shell builtin printf passes it on.
_SCRIPT = """trap : TERM PIPE
c=$1 e=$2 n=$3; shift 3
p() { psql -X -A -t -q -v ON_ERROR_STOP=1 -v VERBOSITY=verbose -d "$c" "$@"; }
[ "$e" ] || { p "$@"; exit; }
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
_STANDBYS = """
SELECT json_build_object('position', p.at, 'standbys', count(s.pid),
  'behind', coalesce(json_agg(s.application_name ORDER BY s.application_name)
    FILTER (WHERE s.pid IS NOT NULL AND (s.replay_lsn IS NULL OR s.replay_lsn < p.at)), '[]'))
FROM (SELECT {0}::pg_lsn AS at) p
LEFT JOIN pg_stat_replication s ON {1}
GROUP BY p.at
"""
_DROP_FORCE_FROM = 13


class SwapUnknown(RunFailed):
    """The error for a swap that may or may not have been committed."""

    code = "restore.unknown"


def run_as_superuser(
    context: EngineContext,
    login: Login,
    script: str,
    what: str,
    *,
    database: str = "",
    settings: Sequence[str] = SETTINGS,
) -> str:
    """Run a script as `login`, normally a superuser, and return the end of its output.

    For a superuser, triggers are disabled, because a user's event trigger could block the restore. `what`
    names the script in errors.
    """
    return run_script(
        context, login, script, what=what, database=database, options=(NO_TRIGGERS,), settings=settings
    )


def drop_database_sql(login: Login, name: str) -> str:
    """Return the script of `drop_database`. A user's name raises ValueError."""
    if not name.startswith((NEW_PREFIX, OLD_PREFIX)) and name not in TEST_DATABASE.values():
        raise ValueError(f"{name} is a user's name")
    drop = f"DROP DATABASE IF EXISTS {identifier(name)}"
    if login.major and login.major < _DROP_FORCE_FROM:
        sessions = f"FROM pg_stat_activity WHERE datname = {literal(name)} AND usesysid IS NOT NULL"
        return f"SELECT pg_terminate_backend(pid) {sessions};\n{drop};\n"
    return f"{drop} WITH (FORCE);\n"


def drop_database(
    context: EngineContext, login: Login, name: str, settings: Sequence[str] = SETTINGS
) -> None:
    """Drop a database that hasteward has named, and terminate its sessions. A user's name raises ValueError.

    If the server says that it is in use, its subscriptions are dropped and the drop is tried again.
    """
    what = f"dropping {name}"
    script = drop_database_sql(login, name)
    try:
        run_as_superuser(context, login, script, what, settings=settings)
    except RunFailed as error:
        if sqlstate(error.message) != _IN_USE:
            raise
        run_as_superuser(context, login, UNSUBSCRIBE, what, database=name, settings=settings)
        run_as_superuser(context, login, script, what, settings=settings)


def session_database(context: EngineContext, server: ServerSurvey, renamed: Collection[str]) -> str:
    """Choose the database that the swap connects to, because a session cannot rename its own database.

    A built-in database is preferred. If all are `renamed`, this names a temporary database to create.
    """
    candidates = [
        name
        for name, database in server.databases.items()
        if database.connectable and name not in renamed and not name.startswith(NEW_PREFIX)
    ]
    for name in BUILTIN_DATABASES:
        if name in candidates:
            return name
    if candidates:
        return candidates[0]
    return f"{NEW_PREFIX}{context.run.job}_0"


@contextmanager
def swap_session(context: EngineContext, swap_context: SwapContext, names: Collection[str]) -> Iterator[None]:
    """Prepare the database to which the session that renames the databases `names` will connect.

    A session cannot rename its own database. If no other exists, a temporary one is created for the block.
    The swap terminates all sessions in `names`, so if our lock is held in one of them, it moves meanwhile.
    """
    database = swap_context.session_database
    login = swap_context.destination.login

    def clean_up(action: Callable[[], None]) -> None:
        """Run a cleanup `action`.

        Its failure is only a warning, so that it does not hide the swap's outcome.
        """
        try:
            action()
        except HastewardError as error:
            context.reporter.emit(Warned("restore.left", error.message))

    with ExitStack() as stack:
        if database.startswith(NEW_PREFIX):
            stack.callback(clean_up, lambda: drop_database(context, login, database))
            script = f"CREATE DATABASE {identifier(database)} TEMPLATE template0;\n"
            run_as_superuser(context, login, script, "creating a database for the swap")
        if login.home in names:
            swap_context.move_lock(database)
            stack.callback(clean_up, lambda: swap_context.move_lock(login.home))
        yield


def was_committed(context: EngineContext, swap_context: SwapContext) -> bool | None:
    """Return whether the swap's transaction was committed; None if repeated queries cannot tell.

    That transaction stores the record of restores, so the stored record gives the answer. It counts only once
    the swap's session has been terminated and is gone, because that session could still commit.
    """
    swapper = literal(application_name(context, SWAPPER))
    login = swap_context.destination.login
    terminate = (
        "SELECT to_json(count(pg_terminate_backend(pid))) FROM pg_stat_activity WHERE application_name = "
    )
    read_record = f"SELECT to_json(coalesce({OWN_RECORD}, ''))"
    # The helper session that ends other sessions lingers for seconds if the swap was too quick for it to see.
    queries = (terminate + swapper, terminate + literal(application_name(context, _ENDER)), read_record)
    wait = Wait(context, "restore", "the server to tell whether the swap was committed")
    for attempt in range(_CHECK_TRIES):
        if attempt:
            wait.sleep(min(2.0**attempt / 8, 5.0))
        try:
            swap_sessions, _, record = query_all(
                short(context), login, queries, database=swap_context.session_database
            )
        except HastewardError:
            continue
        if swap_sessions:
            continue
        return bool(record == swap_context.record.mark)
    return None


def was_swapped(
    context: EngineContext, swap_context: SwapContext, exchanges: Sequence[DatabaseExchange]
) -> bool:
    """Return whether the swap was committed. Raise SwapUnknown if the server does not answer."""
    is_committed = was_committed(context, swap_context)
    if is_committed is not None:
        return is_committed
    names = ", ".join(exchange.name for exchange in exchanges)
    texts = swap_context.destination.texts
    raise SwapUnknown(
        f"{texts.server} did not answer whether the swap of {names} was committed;"
        " either all of them are restored, or none",
        hint=f"{texts.psql} {_how_to_tell(exchanges[0])}",
    )


def _how_to_tell(exchange: DatabaseExchange) -> str:
    """Return the psql options and the explanation that show a user whether the swap was committed."""
    if exchange.incoming is None:
        return f"-l   (if database {exchange.old_name} exists, it was)"
    # It was loaded under its final name, so the swap only removes the mark in its comment.
    if exchange.incoming.name == exchange.name:
        return f"""-c '\\l+'   (if the description of {exchange.name} has "role": "new", it was not)"""
    return f"-l   (if database {exchange.incoming.name} exists, it was not)"


def swap_all(
    context: EngineContext, swap_context: SwapContext, exchanges: Sequence[DatabaseExchange], record: Swap
) -> None:
    """Run the swap, and retry if locks or sessions prevented it. Return only once the commit is verified.

    Even after an error the server is asked, because the commit may have succeeded and only its answer been
    lost.
    """
    for attempt in range(1, _TRIES + 1):
        context.check_lease()
        try:
            _attempt_swap(context, swap_context, exchanges, record)
        except HastewardError as error:
            if was_swapped(context, swap_context, exchanges):
                return
            is_retryable = not isinstance(error, RunFailed) or any(
                state in error.message for state in _RETRYABLE
            )
            name_blockers(error, _blockers(context, swap_context, exchanges))
            if not is_retryable or attempt == _TRIES:
                raise
            text = f"the swap was rolled back and is retried ({attempt} of {_TRIES}): {error.message}"
            context.reporter.emit(Warned("restore.swap_again", text))
            swap_context.destination.check_unchanged(context)
        else:
            if not was_swapped(context, swap_context, exchanges):
                raise RunFailed("psql reported success, but the databases were not swapped")
            return


def _blockers(
    context: EngineContext, swap_context: SwapContext, exchanges: Sequence[DatabaseExchange]
) -> list[str]:
    """Describe the sessions, prepared transactions and slots that keep these databases from being renamed."""
    oids = [exchange.outgoing.oid for exchange in exchanges if exchange.outgoing]
    oids += [exchange.incoming.oid for exchange in exchanges if exchange.incoming]
    return swap_blockers(context, swap_context.destination.login, swap_context.session_database, oids)


def _attempt_swap(
    context: EngineContext, swap_context: SwapContext, exchanges: Sequence[DatabaseExchange], record: Swap
) -> None:
    """Send the transaction that renames the databases, once. `record` is stored in the kept databases' marks.

    If a connection is spare, a second session terminates clients that connect just before a rename, and would
    make it fail.
    """
    login = swap_context.destination.login
    name = application_name(context, SWAPPER)
    argv = [
        *environment(context, *login.settings, "lock_timeout=30s", role=SWAPPER, login=login),
        "sh",
        "-c",
        _SCRIPT,
        "swap",
        utf8_conninfo(swap_context.session_database),
        session_ender(name) if swap_context.spare_connection else "",
        application_name(context, _ENDER),
        *login.options,
    ]
    sql = swap_transaction(exchanges, swap_context, record)
    feed_script(context, login, argv, sql, what="the swap")


def wait_for_standbys(context: EngineContext, login: Login) -> str:
    """Wait up to a minute until every standby has replayed the WAL written so far, and report the outcome.

    Returns the reported line, or "" if there are no standbys. A timeout or an error is only a warning.
    """
    wait = Wait(context, "restore", "the replicas to replay the restore")
    position = "pg_current_wal_lsn()"
    while True:
        try:
            sql = _STANDBYS.format(position, IS_REPLICA)
            status = query(short(context), login, sql)
        except HastewardError as error:
            text = f"could not read whether the replicas have replayed the restore ({error})"
            break
        # Later rounds wait for the same position, not for the application's newer writes.
        position = literal(str(status["position"]))
        if not status["standbys"]:
            return ""
        if not status["behind"]:
            replicas = counted(int(status["standbys"]), "replica")
            have = "has" if status["standbys"] == 1 else "have"
            text = f"{replicas} {have} replayed the restore up to {status['position']}"
            context.reporter.emit(StepDone("restore", text))
            return text
        behind = ", ".join(status["behind"])
        if wait.waited >= _STANDBY_SECONDS:
            text = f"{behind} had not replayed the restore up to {status['position']} after a minute"
            break
        wait.sleep(0.5, f"behind: {behind}; a paused replay goes on with SELECT pg_wal_replay_resume()")
    context.reporter.emit(Warned("restore.standbys", text))
    return text
