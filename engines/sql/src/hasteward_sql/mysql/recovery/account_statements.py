"""Replays the statements about accounts so that one that fails does not cost the recovery.

They fail for reasons that concern no row: the backup lacks an account, a provider's plugin or privilege is
unknown to the scratch server, or the statement had failed halfway on the live server too. The client cannot
overlook the error of one statement, so a procedure runs them and records which fail.
"""

from __future__ import annotations

import re

from hasteward import EngineContext, some_of
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.facts.scanner import ANY_NAME
from hasteward_sql.mysql.recovery.parsing.table_changes import normalised

_OF_ROLE = re.compile(rb"(?i)(?:CREATE(?:\s+OR\s+REPLACE)?|DROP)\s+ROLE\b")
_OF_ACCOUNT = re.compile(
    rb"(?i)(?:GRANT|REVOKE|(?:CREATE(?:\s+OR\s+REPLACE)?|ALTER|DROP|RENAME)\s+USER"
    rb"|SET\s+(?:PASSWORD|DEFAULT\s+ROLE))\b"
)
#: In the procedure, such a name would refer to the procedure's schema.
_IN_DEFAULT_SCHEMA = re.compile(
    rb"(?i)(?<!PROXY )\bON\b\s*(?:(?:TABLE|FUNCTION|PROCEDURE|PACKAGE|BODY)\b\s*)*+(?:\*|%b)(?!\s*\.)"
    % ANY_NAME
)
_PROCEDURE = "mysql.hasteward_try"
_FAILURES = "mysql.hasteward_failures"
_SETUP = f"""CREATE TABLE {_FAILURES} (n SERIAL, id TEXT);
DELIMITER //
CREATE PROCEDURE {_PROCEDURE}(body LONGTEXT, mode TEXT, logged_id TEXT, logged_error INT) SQL SECURITY INVOKER
BEGIN
  DECLARE EXIT HANDLER FOR SQLEXCEPTION
    INSERT INTO {_FAILURES} (id) SELECT logged_id FROM DUAL WHERE logged_error = 0;
  SET @hasteward_statement = body, sql_mode = mode;
  PREPARE hasteward_statement FROM @hasteward_statement;
  EXECUTE hasteward_statement;
END//
DELIMITER ;
"""  # noqa: S608 - only constants
#: The change of any routine makes the server parse all routines again.
FORGET_ROUTINES = f"ALTER PROCEDURE {_PROCEDURE} SQL SECURITY INVOKER"
_FINISH = f"""SELECT id FROM {_FAILURES} ORDER BY n;
DROP TABLE {_FAILURES}; DROP PROCEDURE {_PROCEDURE}"""  # noqa: S608 - only constants


def is_attempted(text: bytes, error: int) -> bool:
    """Return whether a logged statement is about accounts, and means the same inside the procedure.

    `error` is the number with which the statement ended on the live server, or 0.
    """
    # Only the beginning at first, because a statement can be very long.
    beginning = normalised(text[:1024], lower_case=False)
    if _OF_ROLE.match(beginning):
        # MySQL cannot prepare these statements, and only MariaDB logs them with an error.
        return bool(error) and text.isascii()
    if not _OF_ACCOUNT.match(beginning):
        return False
    return text.isascii() and not _IN_DEFAULT_SCHEMA.search(normalised(text, lower_case=False))


def attempt_sql(text: bytes, transaction: str, error: int) -> bytes:
    """Return the call that runs a statement about accounts. `error` is that of the live server, or 0."""
    call = f"CALL {_PROCEDURE}(X'{text.hex()}', @@sql_mode, X'{transaction.encode().hex()}', {error})"
    return call.encode()


def prepare_attempts(context: EngineContext, scratch: Server) -> None:
    """Create the procedure, and the table of its failures."""
    scratch.load(context, [_SETUP.encode()], what="preparing the replay", short=True)


def finish_attempts(context: EngineContext, scratch: Server) -> list[str]:
    """Remove the procedure and its table. Return a warning if statements have failed only in the replay."""
    transactions = scratch.lines(context, _FINISH)
    if not transactions:
        return []
    remedy = "if the restore creates an account, check it with SHOW GRANTS"
    return [f"changes of accounts could not be replayed: {some_of(transactions)}; {remedy}"]
