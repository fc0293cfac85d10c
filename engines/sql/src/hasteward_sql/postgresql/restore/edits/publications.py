"""Publications of all tables, or of schemas, which only a superuser can create. Pure.

The loading role creates them empty, and the superuser completes them. Only their names reach its session, as
data.
"""

from __future__ import annotations

import re

from hasteward_sql.postgresql.facts.statements import NAME, unquoted

_FOR_ALL_TABLES = re.compile(rb"(CREATE PUBLICATION (%s)) FOR ALL TABLES(?= WITH )" % NAME)
_ADD_SCHEMA = re.compile(rb"ALTER PUBLICATION (%s) ADD TABLES IN SCHEMA (%s);\n" % (NAME, NAME))


class Publications:
    """An `Edit` that removes the parts of publications that need a superuser, and saves them in `completion`.

    That script runs after the owners are restored, because owners from a managed service are not superusers.
    """

    def __init__(self) -> None:
        self.completion = ""

    def __call__(self, statement: bytes) -> bytes:
        """Return a dump's `statement` without the parts of a publication that only a superuser may create.

        Those are FOR ALL TABLES and TABLES IN SCHEMA. SQL that adds them is appended to `completion`, which
        the superuser runs after the load.
        """
        if match := _FOR_ALL_TABLES.match(statement):
            # ALTER PUBLICATION cannot set it
            self.completion += "UPDATE pg_publication SET puballtables = true"
            self.completion += f" WHERE pubname = {_name_as_data(match[2])};\n"
            return match[1] + statement[match.end() :]
        if match := _ADD_SCHEMA.fullmatch(statement):
            names = ", ".join(map(_name_as_data, match.groups()))
            add = f"format('ALTER PUBLICATION %I ADD TABLES IN SCHEMA %I', {names})"
            self.completion += f"DO $$BEGIN EXECUTE {add}; END$$;\n"
            return b""
        return statement


def _name_as_data(name: bytes) -> str:
    """Return an SQL expression for an identifier of the dump. It is hexadecimal, so it cannot inject SQL."""
    return f"convert_from(decode('{unquoted(name)[0].hex()}', 'hex'), getdatabaseencoding())"
