"""Adds the CHECKs of tables and domains after the rows, so that a CHECK can fail instead of its rows. Pure.

pg_dump writes them into the definitions::

    CREATE TABLE public.offers (
        ends date,
        CONSTRAINT open CHECK ((ends > now()))
    );
    CREATE DOMAIN public.code AS text
        CONSTRAINT known CHECK (public.is_known(VALUE));
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from hasteward_sql.postgresql.facts.optional_objects import ObjectName, altered_objects
from hasteward_sql.postgresql.facts.quoting import byte_literal, do_block
from hasteward_sql.postgresql.facts.statements import NAME, Edit, calls_function, masked

_TABLE = re.compile(rb"CREATE (?:UNLOGGED )?TABLE (%s)\.(%s) \(" % (NAME, NAME))
_DOMAIN = re.compile(rb"CREATE DOMAIN (%s)\.(%s) AS " % (NAME, NAME))
_CHECK = re.compile(rb"\s*CONSTRAINT (%s) CHECK \(" % NAME)
_SEPARATE_CHECK = re.compile(rb"ALTER TABLE (%s)\.(%s)\s+ADD CONSTRAINT (%s) CHECK " % (NAME, NAME, NAME))
_DOMAIN_CONSTRAINT = re.compile(rb"\n\t(CONSTRAINT .*?)(?=\n\tCONSTRAINT |;\n\Z)", re.DOTALL)
#: The server cannot add a CHECK to a domain that is used in an array or a composite column. Such a CHECK
#: stays, or a healthy database would lose it.
_DROP_IF_ADDABLE = (
    b"BEGIN EXECUTE %(drop)s; EXECUTE %(add)s; EXECUTE %(drop)s;"
    b" EXCEPTION WHEN feature_not_supported OR syntax_error_or_access_rule_violation THEN NULL; END"
)


class PostponedChecks:
    """An `Edit` that holds CHECKs back until `closing`, so that a CHECK can fail instead of the rows."""

    def __init__(self, edit: Edit, *, keep_calls: bool) -> None:
        """Wrap `edit`, through which all statements pass afterwards, the postponed CHECKs too.

        With `keep_calls`, a table keeps its CHECKs if one calls a function: event triggers defer those.
        """
        self._edit = edit
        self._keep_calls = keep_calls
        self._checks: dict[ObjectName, bytes] = {}
        #: The CHECKs that the dump itself adds with ALTER TABLE.
        self._separate: dict[ObjectName, bytes] = {}
        self._comments: list[bytes] = []
        self._domain_drops: list[bytes] = []

    def __call__(self, statement: bytes) -> bytes:
        """Return the dump's next `statement` without its CHECK constraints, edited by the wrapped edit.

        The CHECKs and their comments are saved, and `closing` adds them after the rows. A CHECK that rows
        violate can then be skipped, instead of failing the COPY.
        """
        if statement.startswith(b"COPY "):
            return self.before_rows() + self._edit(statement)
        if table := _TABLE.match(statement):
            return self._edit(self._without_checks(table))
        if separate := _SEPARATE_CHECK.match(statement):
            # A child cannot get a valid CHECK once it has inherited the same one as NOT VALID.
            self._separate[ObjectName(separate[1], separate[3], table=separate[2])] = statement
            return b""
        if domain := _DOMAIN.match(statement):
            self._postpone_domain_checks(domain)
        elif any(name in self._checks or name in self._separate for name in altered_objects(statement)):
            self._comments.append(statement)
            return b""
        return self._edit(statement)

    def before_rows(self) -> bytes:
        """Return the statements that drop the CHECKs of domains while the rows load. Each is returned once.

        They run after all tables exist, because only then can the server tell if a CHECK can be added again.
        """
        drops = self._domain_drops
        self._domain_drops = []
        return b"".join(drops)

    def closing(self) -> bytes:
        """Return the statements that add the postponed CHECKs and their comments, after all rows are loaded.

        The dump's order is reversed, so that a child table has its CHECK first and the parent's merges with
        it.
        """
        statements = [*reversed(self._checks.values()), *self._separate.values(), *self._comments]
        return b"".join(map(self._edit, statements))

    def _without_checks(self, table: re.Match[bytes]) -> bytes:
        """Return the matched CREATE TABLE without its CHECKs, and save an ALTER TABLE that adds each later.

        With `keep_calls`, a table stays unchanged if a CHECK calls a function: event triggers defer those.
        """
        schema, name = table.groups()
        *elements, rest = _split_list(table.string[table.end() :])
        checks = filter(_CHECK.match, elements)
        if self._keep_calls and any(map(calls_function, checks)):
            return table.string
        kept = []
        for element in elements:
            check = _CHECK.match(element)
            if check is None:
                kept.append(element)
            else:
                add = b"ALTER TABLE %s.%s\n    ADD %s;\n" % (schema, name, element.strip())
                self._checks[ObjectName(schema, check[1], table=name)] = add
        return table[0] + b",".join(kept) + rest

    def _postpone_domain_checks(self, domain: re.Match[bytes]) -> None:
        """For each CHECK of the matched CREATE DOMAIN, save SQL to drop it before the rows and add it after.

        A CHECK cannot be added to a domain that is used in an array or a composite column. So the SQL first
        tries to drop and add it, and leaves it in place if that fails.
        """
        schema, name = domain.groups()
        for constraint in _DOMAIN_CONSTRAINT.finditer(masked(domain.string)):
            definition = domain.string[constraint.start(1) : constraint.end(1)]
            if check := _CHECK.match(definition):
                add = b"ALTER DOMAIN %s.%s\n    ADD %s;\n" % (schema, name, definition)
                drop = b"ALTER DOMAIN %s.%s DROP CONSTRAINT %s" % (schema, name, check[1])
                self._checks[ObjectName(schema, check[1], table=name)] = add
                body = _DROP_IF_ADDABLE % {b"drop": byte_literal(drop), b"add": byte_literal(add)}
                self._domain_drops.append(do_block(body))


def _split_list(text: bytes) -> Iterator[bytes]:
    """Split the text after an opening parenthesis at its top-level commas, and yield the remainder last.

    ``a int,b numeric(5,2));`` yields ``a int``, ``b numeric(5,2)`` and ``);``. Quoted text is not split.
    """
    depth = start = 0
    for mark in re.finditer(rb"[][(),]", masked(text)):
        if mark[0] in b"([":
            depth += 1
        elif mark[0] in b")]":
            depth -= 1
        elif depth == 0:
            yield text[start : mark.start()]
            start = mark.end()
        if depth < 0:
            yield text[start : mark.start()]
            start = mark.start()
            break
    yield text[start:]
