"""The script's own look at the server in which it is applied. Pure."""

from __future__ import annotations

from hasteward import ServerLook
from hasteward_sql.postgresql.facts.branch import timeline_of
from hasteward_sql.postgresql.facts.look import IS_HALF_LOADED, PRIMARY_TIMELINE, SYSTEM, SYSTEM_ID

_STATES = f"""
    IF pg_is_in_recovery() THEN
        RAISE 'Nothing was changed. This server is a standby.' USING HINT = 'Apply the file on the primary.';
    ELSIF EXISTS (SELECT FROM pg_database d WHERE datname = current_database() AND {IS_HALF_LOADED}) THEN
        RAISE 'Nothing was changed. A restore has left this database incomplete.'
            USING HINT = 'Run that restore again. If the database is whole, run hasteward discard --mark.';
    ELSIF current_setting('transaction_read_only')::boolean THEN
        RAISE 'Nothing was changed. This server is read-only (default_transaction_read_only).'
            USING HINT = 'Apply the file on the primary, or change BEGIN at its top to BEGIN READ WRITE.';
    ELSIF current_setting('hasteward.accept_other_server')::boolean THEN
        RETURN;
    END IF;"""
_STOP_IF = """
    IF {condition} THEN
        RAISE 'Nothing was changed. {reason}'
            USING HINT = 'Compare with this server, or see hasteward.accept_other_server above.';
    END IF;"""


def check_server(compared: ServerLook | None) -> str:
    """Return the statement that stops the script in a server where the rows do not belong.

    `compared` is the server whose rows were compared, as far as it is known. Its standbys and successors
    share its system identifier, and a failover only raises the timeline.
    """
    checks = [_STATES]
    if compared and SYSTEM in compared.identifiers:
        system_id = int(compared.identifiers[SYSTEM])
        reason = f"This is not the compared cluster, whose system identifier is {system_id}."
        checks.append(_STOP_IF.format(condition=f"{SYSTEM_ID} <> '{system_id}'", reason=reason))
    timeline = timeline_of(compared.branch) if compared and compared.branch else 1
    if timeline > 1:
        reason = f"This is a former primary: the compared server has gone on to timeline {timeline}."
        checks.append(_STOP_IF.format(condition=f"{PRIMARY_TIMELINE} < {timeline}", reason=reason))
    return f"DO $$ BEGIN{''.join(checks)}\nEND $$;"
