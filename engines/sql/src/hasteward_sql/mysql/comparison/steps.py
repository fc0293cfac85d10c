# ruff: noqa: S608 - every name and value is quoted
"""Makes a script apply wholly or not at all, without a stored routine. Pure.

With --force and with `source`, a client goes on after an error, a deadlock and even a new connection. So a
variable counts the steps: it advances only if the statement just before has succeeded, and otherwise keeps
the reason. Each write and the commit ask for their own number. A new connection has no variables, and a
transaction that was rolled back has lost its savepoint.

A client exits with status 0 at the end of a file, unless what it has read last fails. So each statement
stands in an executable comment, which opens right after the previous statement. If the file is cut short,
a comment is left open, and that is a syntax error.
"""

from __future__ import annotations

import re

from hasteward_sql.mysql.facts.quoting import identifier
from hasteward_sql.mysql.restore.rows.values import printable, text_sql

#: ends a statement and its comment, and opens the comment of the next statement
END = " */; /*!"
#: takes every value that a table can hold, and keeps a key of 0
LENIENT_MODE = "NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES,NO_ENGINE_SUBSTITUTION"
STRICT_MODE = f"{LENIENT_MODE},STRICT_ALL_TABLES"
#: the time zone of a dump
UTC = "'+00:00'"
_SESSION = {
    "sql_mode": f"'{STRICT_MODE}'",
    "time_zone": UTC,
    "foreign_key_checks": "1",
    "unique_checks": "1",
    "sql_safe_updates": "0",
    "sql_big_selects": "1",
    "sql_auto_is_null": "0",
    "sql_select_limit": "18446744073709551615",
}
#: the variables that are set to 0, each with the comment that only the servers execute which have it
_SWITCHED_OFF = {
    # On since MariaDB 11.6.2. It would fail the script when a parent row is written to meanwhile.
    "innodb_snapshot_isolation": "/*M!110602",
    "max_statement_time": "/*M!",
    "max_execution_time": "/*!50708",
}
_INTERRUPTED = "'the file is damaged, or the connection or the transaction was lost'"


def comment(text: str) -> str:
    """Return a line that no client or server executes, whatever the text is."""
    return f"-- {printable(text)}".rstrip() + "\n"


def only_where(opening: str, sql: str) -> str:
    """Return a part of a statement in its own comment, such as ``/*M!`` for MariaDB. Comments do not nest."""
    return f"*/ {opening} {sql} */ /*!"


def on_one_line(*pieces: str) -> str:
    """Join SQL into one line. It must have no ``--`` comment, and no name that may contain a line break."""
    return re.sub(r"\n *", " ", "".join(pieces)).rstrip() + "\n"


def saved(variable: str) -> str:
    """Return the user variable that has the value of a session variable from before the script."""
    return f"@hasteward_saved_{variable}"


class StepChain:
    """Numbers the steps of one script. The SQL must be written in the order of the calls."""

    def __init__(self) -> None:
        self._number = 1

    @property
    def is_reached(self) -> str:
        """The condition that all earlier steps have succeeded."""
        return f"@hasteward_state <=> 'step {self._number}'"

    def run(self, statement: str, failure: str) -> str:
        """Return a step that runs `statement`, and stops the script with the reason `failure` if it fails.

        A client may go on after an error. So a statement that writes to a live table must have `is_reached`
        in its own WHERE clause.
        """
        return f"{statement}{END} {self._advance(failure)}"

    def set(self, assignments: str) -> str:
        """Return a step that sets variables."""
        return self.run(f"SET {assignments}", "a variable could not be set")

    def stop_if(self, condition: str, reason: str, *, source: str = "DUAL", lock: str = "") -> str:
        """Return a step that stops the script if a row of `source` meets the condition.

        `source` is a FROM clause, and `lock` a locking clause such as FOR UPDATE.
        """
        query = (
            f"SELECT COUNT(*) INTO @hasteward_count FROM {source}\n"
            f"  WHERE {self.is_reached} AND {condition} {lock}"
        )
        stop_case = f" WHEN @hasteward_count THEN {text_sql(reason)}"
        return f"{query.rstrip()}{END}\n{self._advance('a check has failed', stop_case)}"

    def _advance(self, failure: str, extra_case: str = "") -> str:
        """Return SQL that moves @hasteward_state to the next step, or sets it to `failure` after an error.

        A state that holds an earlier failure stays as it is. `extra_case` is a further WHEN clause that stops
        the script.
        """
        was_reached = self.is_reached
        self._number += 1
        return (
            f"SET @hasteward_state = CASE WHEN NOT ({was_reached}) THEN @hasteward_state"
            f" WHEN @@error_count THEN {text_sql(f'{failure}; see the first error')}{extra_case}"
            f" ELSE 'step {self._number}' END{END}\n"
        )

    def open_session(self) -> str:
        """Return the first steps, which set the session's variables after `save_session`.

        They stop the script if it runs in another database than intended, or inside an open transaction.
        """
        settings = ", ".join(f"{name} = {value}" for name, value in _SESSION.items())
        switches = [only_where(opening, f", {name} = 0") for name, opening in _SWITCHED_OFF.items()]
        return "".join(
            [
                # MariaDB forgets the session's earlier errors only at a statement that has a table
                f"DO (SELECT COUNT(*) FROM information_schema.ENGINES){END}\n",
                self.set(" ".join([settings, *switches])),
                self.stop_if(
                    "(CAST(DATABASE() AS BINARY) = CAST(@hasteward_database AS BINARY)) IS NOT TRUE",
                    "the current database is not the one in @hasteward_database, at the top of the file",
                ),
                self.fail_if_stopped(),
                # This fails within a transaction, which may hold the writes of a file that was cut short.
                self.run("SET TRANSACTION READ WRITE", "a transaction was open, and is now rolled back"),
            ]
        )

    def begin(self, *, locks_absent_keys: bool) -> str:
        """Return the steps that open the transaction; at REPEATABLE READ if absent keys must be locked.

        Autocommit is switched off, so that no statement commits by itself after a deadlock. The savepoint is
        lost in a rollback, which lets the commit notice one.
        """
        isolation = ""
        if locks_absent_keys:
            isolation = self.set("TRANSACTION ISOLATION LEVEL REPEATABLE READ")
        return (
            isolation
            + self.set("autocommit = 0")
            + self.run("SAVEPOINT hasteward", "no transaction could begin")
        )

    def commit(self) -> str:
        """Return the last steps: commit if all steps have succeeded, else roll back and fail with the reason.

        COMMIT can have no condition, so either it or a no-op is prepared. That runs on the file's last line,
        so a file that is cut short changes nothing. The session gets its variables back in both cases.
        """
        settings = ", ".join(f"{name} = {saved(name)}" for name in ["autocommit", *_SESSION])
        switches = [
            only_where(opening, f", {name} = {saved(name)}") for name, opening in _SWITCHED_OFF.items()
        ]
        release = self.run("RELEASE SAVEPOINT hasteward", "the transaction was rolled back")
        choice = f"IF({self.is_reached}, 'COMMIT AND NO CHAIN NO RELEASE', 'DO 0')"
        last_line = on_one_line(
            self.run("EXECUTE hasteward_commit", "the commit has failed"),
            f"ROLLBACK AND NO CHAIN NO RELEASE{END}\n",
            f"SET {settings} {' '.join(switches)}{END}\n",
            f"SELECT @hasteward_summary AS committed FROM DUAL WHERE {self.is_reached} LIMIT 1{END}\n",
            f"{self._raise()} */;",
        )
        return (
            f"{release}SET @hasteward_commit = {choice}{END}\n"
            f"PREPARE hasteward_commit FROM @hasteward_commit{END}\n{last_line}"
        )

    def fail_if_stopped(self) -> str:
        """Return a line that ends a client's run with the reason, unless all steps so far have succeeded."""
        return f"{self._raise()}{END}\n"

    def _raise(self) -> str:
        """Return a statement that fails with the stored reason unless all steps have succeeded.

        Outside of a routine, SIGNAL cannot have a condition. So it assigns an invalid value, which the error
        quotes.
        """
        reason = f"IF(@hasteward_state NOT LIKE 'step %', @hasteward_state, {_INTERRUPTED})"
        unchanged = "IF(@@sql_warnings, 'ON', 'OFF')"
        return f"SET sql_warnings = IF({self.is_reached}, {unchanged}, CONCAT('STOPPED: ', {reason}))"


def save_session(database: str) -> str:
    """Return a line that starts the count of steps, saves the session's variables, and selects `database`."""
    savings = ", ".join(f"{saved(name)} = @@{name}" for name in [*_SESSION, "autocommit"])
    switches = [only_where(opening, f", {saved(name)} = @@{name}") for name, opening in _SWITCHED_OFF.items()]
    start = "@hasteward_state = 'step 1', @hasteward_summary = NULL, @hasteward_commit = NULL"
    return f"SET {start}, {savings} {' '.join(switches)}{END}{_select_by_default(database)}\n"


def _select_by_default(database: str) -> str:
    """Return SQL that selects `database` only if none is selected, so a trial on a copy stays there.

    USE can have no condition and cannot be prepared. So it follows a backslash and a quote: with
    NO_BACKSLASH_ESCAPES that quote ends a string and USE runs; otherwise USE is part of the string. Return ""
    for a name whose characters would break this.
    """
    if not database.isprintable() or set(database) & set("'\\`"):
        return ""
    is_wanted = f"DATABASE() IS NULL AND @hasteward_database = {text_sql(database)}"
    return (
        f" SET sql_mode = IF({is_wanted}, 'NO_BACKSLASH_ESCAPES', ''){END}"
        f" DO '\\' */; USE {identifier(database)}; /*! -- '{END}"
    )
