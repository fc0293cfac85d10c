"""The application's search path for a login that cannot create the event triggers of `load_triggers`. Pure.

A dump empties the search path. A function whose body has unqualified names then fails in an index, a CHECK, a
generated column or a materialized view.
"""

from __future__ import annotations

import re

from hasteward_sql.postgresql.facts.statements import NAME, QUALIFIED, Edit, calls_function

_EMPTY_PATH = b"SET search_path = '';\n"
#: These have no expression of their own, but evaluate or plan those of a table.
_RUNS_EXPRESSIONS = re.compile(
    rb"COPY |REFRESH |ALTER INDEX |ALTER TABLE (?:ONLY )?%s\s+(?:ATTACH|ADD CONSTRAINT %s FOREIGN) "
    % (QUALIFIED, NAME)
)
_PLANS_EXPRESSIONS = re.compile(
    rb"CREATE (?:UNIQUE )?INDEX |ALTER (?:TABLE|DOMAIN) (?:ONLY )?%s\s+ADD CONSTRAINT "
    rb"|CREATE (?:UNLOGGED )?TABLE .*(?:GENERATED ALWAYS AS \(|PARTITION BY )" % QUALIFIED,
    re.DOTALL,
)


class ApplicationPath:
    """An `Edit` that applies `edit`, and puts the statement `widen` before those that run functions."""

    def __init__(self, edit: Edit, widen: bytes) -> None:
        """Wrap `edit`. `widen` is the statement that sets the application's search path."""
        self._edit = edit
        self._widen = widen
        self._is_wide = False

    def __call__(self, statement: bytes) -> bytes:
        """Return the edited `statement`, preceded by the change of the search path that it needs, if any.

        A dump runs with an empty path. A statement that runs the application's functions gets the
        application's ("wide") path, so that unqualified names in their bodies are found.
        """
        was_wide = self._is_wide
        self._is_wide = _runs_functions(statement)
        if self._is_wide:
            # The path is set each time, because the previous statement may have gone to another session.
            return self._widen + self._edit(statement)
        if was_wide:
            return _EMPTY_PATH + self._edit(statement)
        return self._edit(statement)


def _runs_functions(statement: bytes) -> bool:
    """Return whether the server may run or plan the application's functions for this statement."""
    if _PLANS_EXPRESSIONS.match(statement) and calls_function(statement):
        return True
    return bool(_RUNS_EXPRESSIONS.match(statement))
