"""Starts the subscriptions of a restored database that is no copy, and checks that pg_cron runs its jobs."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from hasteward import EngineContext, RunFailed, StepDone, Wait, Warned
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.names import CRON
from hasteward_sql.postgresql.restore.model import DatabaseRestore
from hasteward_sql.postgresql.restore.scripts.copies import OF_DATABASE
from hasteward_sql.postgresql.restore.server.swap import run_as_superuser

#: How long to wait for a worker. The server starts one at most every five seconds.
_WAIT_SECONDS = 15
_SLOTS = f"SELECT coalesce(json_object_agg(subname, subslotname), '{{}}') {OF_DATABASE}"
_CRON_IS_SET_UP = (
    "SELECT to_json(EXISTS (SELECT FROM pg_settings"
    " WHERE name = 'cron.database_name' AND setting = current_database()))"
)
_HAS_CRON = (
    "SELECT count(*) FROM pg_extension WHERE extname = 'pg_cron'"
    " AND current_setting('cron.database_name', true) = current_database()"
)
_CRON_RUNS = "FROM pg_stat_activity WHERE backend_type ~ '^pg_cron' AND datname = current_database()"


def _enabled_subscriptions(item: DatabaseRestore) -> list[str]:
    """Return the subscriptions that were enabled at the time of the backup.

    Older backups do not record that, so all their subscriptions count as enabled.
    """
    return [name for name in item.subscriptions if item.entry.get("subscriptions", {}).get(name, True)]


def notes(items: Sequence[DatabaseRestore]) -> Iterator[str]:
    """Yield the plan's warnings about the subscriptions that the restore will resume."""
    for item in items:
        if not item.subscribes:
            continue
        for name in _enabled_subscriptions(item):
            yield (
                f"subscription {name} of {item.name} goes on from its slot on the publisher: changes that the"
                " original received after this backup are not sent again, and stay MISSING here"
            )
            if "subscriptions" not in item.entry:
                yield (
                    f"the backup does not say whether subscription {name} was enabled;"
                    " it is assumed to have been enabled"
                )


def start(context: EngineContext, login: Login, items: Sequence[DatabaseRestore]) -> Iterator[str]:
    """Resume subscriptions and check pg_cron in the restored databases, except in copies. Needs a superuser.

    Yields an instruction for each thing that does not run. The restore is complete, so errors only warn.
    """
    if not login.superuser:
        return
    for item in items:
        if item.copy:
            continue
        try:
            if _enabled_subscriptions(item):
                yield from _resume_subscriptions(context, login, item)
            if item.uses(CRON) and (line := _why_cron_is_off(context, login, item.name)):
                yield line
        except RunFailed as error:
            _warn_unchecked(context, item.name, error)


def _resume_subscriptions(context: EngineContext, login: Login, item: DatabaseRestore) -> Iterator[str]:
    """Start a restored database's subscriptions on their original slots, if the original database is gone.

    `item.subscribes` says that it is; otherwise they stay off. A subscription that receives nothing is
    disabled again. For each that stays off, this yields a line with the SQL that starts it.
    """
    slots = query(context, login, _SLOTS, database=item.name)
    for name in _enabled_subscriptions(item):
        if not slots.get(name):
            continue
        what = f"subscription {name} in {item.name}"
        alter = f"ALTER SUBSCRIPTION {identifier(name)}"
        own_slot = f"{alter} SET (slot_name = {literal(slots[name])});"
        # A dump lacks the subscription's list of tables, which can be fetched only while it is enabled. Until
        # then its worker would discard the changes in the slot, so it gets a slot name that does not exist.
        script = (
            f"{alter} SET (slot_name = 'hasteward_none'); {alter} ENABLE;"
            f" {alter} REFRESH PUBLICATION WITH (copy_data = false); {own_slot}"
        )
        if not item.subscribes:
            yield f"{what}, if its original is gone: {script}"
            continue
        receiving = (
            "FROM pg_stat_subscription WHERE received_lsn IS NOT NULL"
            f" AND subid IN (SELECT oid {OF_DATABASE} AND subname = {literal(name)})"
        )
        failure = f"its slot {slots[name]} is missing or in use, or a change fails: see the server's log"
        try:
            with_timeout = f"SET statement_timeout = '{_WAIT_SECONDS}s';\n{script}\n"
            run_as_superuser(context, login, with_timeout, "its start", database=item.name)
            if _wait_for_row(context, login, item.name, receiving, f"{what} to receive changes"):
                failure = ""
        except RunFailed as error:
            failure = error.message
        finally:
            if failure:
                # Left enabled, it would take the slot of a running original as soon as that restarts.
                stop = f"{alter} DISABLE; {own_slot}\n"
                run_as_superuser(context, login, stop, f"disabling {what}", database=item.name)
        if failure:
            context.reporter.emit(Warned("restore.subscription", f"{what} stays off: {failure}"))
            yield f"{what}, once its publisher answers and has the slot {slots[name]} free: {script}"
        else:
            context.reporter.emit(StepDone("restore", f"{what} receives changes"))


def _why_cron_is_off(context: EngineContext, login: Login, database: str) -> str:
    """Return an instruction if pg_cron's scheduler is not configured for `database` or not running; else "".

    A swap terminates the scheduler, and older versions of pg_cron do not start it again.
    """
    if not query(context, login, _CRON_IS_SET_UP, database=database):
        setting = f"cron.database_name = {literal(database)}"
        return f"jobs of pg_cron in {database}: preload pg_cron, set {setting}, and restart the server"
    if not _wait_for_row(context, login, database, _CRON_RUNS, "the scheduler of pg_cron to start"):
        return f"jobs of pg_cron in {database}: restart the server, because their scheduler has ended"
    return ""


def check_cron_after_undo(context: EngineContext, login: Login, databases: Iterable[str]) -> None:
    """Warn if the swap that has brought `databases` back has ended pg_cron's scheduler for good."""
    for name in databases:
        try:
            has_jobs = query(context, login, _HAS_CRON, database=name)
            if has_jobs and (line := _why_cron_is_off(context, login, name)):
                #: The undo has ended pg_cron's scheduler, so no job runs until the server is restarted.
                context.reporter.emit(Warned("undo.jobs_off", line))
        except RunFailed as error:
            _warn_unchecked(context, name, error)


def _warn_unchecked(context: EngineContext, name: str, error: RunFailed) -> None:
    text = f"check whether the subscriptions and jobs of {name} run: {error.message}"
    context.reporter.emit(Warned("restore.workers", text))


def _wait_for_row(context: EngineContext, login: Login, database: str, from_clause: str, goal: str) -> bool:
    """Poll the database once a second until `from_clause` matches a row. Return False on a timeout."""
    wait = Wait(context, "restore", goal)
    for _ in range(_WAIT_SECONDS):
        if query(context, login, f"SELECT count(*) {from_clause}", database=database):
            return True
        wait.sleep(1)
    return False
