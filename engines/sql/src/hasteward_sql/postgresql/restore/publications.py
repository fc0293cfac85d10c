"""Publications of all tables, or of schemas, which only a superuser can create. Pure.

The loading role creates them empty, and the superuser completes them. Only their names reach its session, as
data.
"""

from __future__ import annotations

import re

from hasteward_sql.postgresql.facts.statements import NAME, unquoted

_OF_ALL = re.compile(rb"(CREATE PUBLICATION (%s)) FOR ALL TABLES(?= WITH )" % NAME)
_OF_SCHEMA = re.compile(rb"ALTER PUBLICATION (%s) ADD TABLES IN SCHEMA (%s);\n" % (NAME, NAME))


class Publications:
    """An `Edit` that takes out what needs a superuser. `completion` runs after the owners are restored,
    which on a managed service are no superusers.
    """

    def __init__(self) -> None:
        self.completion = ""

    def __call__(self, statement: bytes) -> bytes:
        """What the loading role runs of `statement`."""
        if found := _OF_ALL.match(statement):
            # ALTER PUBLICATION cannot set it
            self.completion += "UPDATE pg_publication SET puballtables = true"
            self.completion += f" WHERE pubname = {_text(found[2])};\n"
            return found[1] + statement[found.end() :]
        if found := _OF_SCHEMA.fullmatch(statement):
            names = ", ".join(map(_text, found.groups()))
            add = f"format('ALTER PUBLICATION %I ADD TABLES IN SCHEMA %I', {names})"
            self.completion += f"DO $$BEGIN EXECUTE {add}; END$$;\n"
            return b""
        return statement


def _text(name: bytes) -> str:
    return f"convert_from(decode('{unquoted(name)[0].hex()}', 'hex'), getdatabaseencoding())"
