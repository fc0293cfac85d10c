"""Publications of all tables or sequences, or of schemas, which only a superuser can create. Pure.

The loading role creates them empty, and the superuser completes them. Only their names reach its session, as
data.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from itertools import chain

from hasteward_sql.postgresql.facts.statements import NAME, QUALIFIED, unquoted

_FOR_ALL = re.compile(
    rb"(?P<create>CREATE PUBLICATION (?P<name>%s)) FOR (?P<tables>ALL TABLES)?"
    rb"(?: EXCEPT \((?P<exceptions>(?:TABLE ONLY %s(?:, )?)+)\))?"
    rb"(?:, )?(?P<sequences>ALL SEQUENCES)?(?= WITH )" % (NAME, QUALIFIED)
)
_EXCEPTION = re.compile(rb"TABLE ONLY (%s)\.(%s)" % (NAME, NAME))
_ADD_SCHEMA = re.compile(rb"ALTER PUBLICATION (%s) ADD TABLES IN SCHEMA (%s);\n" % (NAME, NAME))


class Publications:
    """An `Edit` that removes the parts of publications that need a superuser, and saves them in `completion`.

    That script runs after the owners are restored, because owners from a managed service are not superusers.
    """

    def __init__(self) -> None:
        self.completion = ""

    def __call__(self, statement: bytes) -> bytes:
        """Return a dump's `statement` without the parts of a publication that only a superuser may create.

        Those are FOR ALL TABLES, FOR ALL SEQUENCES and TABLES IN SCHEMA. SQL that adds them is appended to
        `completion`, which the superuser runs after the load.
        """
        if match := _FOR_ALL.match(statement):
            self.completion += _publish_all(match)
            return match["create"] + statement[match.end() :]
        if match := _ADD_SCHEMA.fullmatch(statement):
            self.completion += _executed("ALTER PUBLICATION %I ADD TABLES IN SCHEMA %I", match.groups())
            return b""
        return statement


def _publish_all(creation: re.Match[bytes]) -> str:
    """Return the SQL that gives an empty publication the FOR ALL clause of its `creation`."""
    name = creation["name"]
    if not (creation["exceptions"] or creation["sequences"]):
        # Before PostgreSQL 19, which has brought the other forms, ALTER PUBLICATION cannot set this one.
        chosen = f"pubname = {_name_as_data(name)}"
        return f"UPDATE pg_publication SET puballtables = true WHERE {chosen};\n"  # noqa: S608  hexadecimal
    exceptions = _EXCEPTION.findall(creation["exceptions"] or b"")
    published = []
    if exceptions:
        tables = ", ".join(["TABLE ONLY %I.%I"] * len(exceptions))
        published.append(f"ALL TABLES EXCEPT ({tables})")
    elif creation["tables"]:
        published.append("ALL TABLES")
    if creation["sequences"]:
        published.append("ALL SEQUENCES")
    return _executed(f"ALTER PUBLICATION %I SET {', '.join(published)}", [name, *chain(*exceptions)])


def _executed(template: str, names: Iterable[bytes]) -> str:
    """Return the SQL that runs `template` with one of the dump's `names` in place of each ``%I``."""
    # An array, because a function takes at most 100 arguments.
    arguments = ", ".join(map(_name_as_data, names))
    return f"DO $$BEGIN EXECUTE format('{template}', VARIADIC ARRAY[{arguments}]); END$$;\n"


def _name_as_data(name: bytes) -> str:
    """Return an SQL expression for an identifier of the dump. It is hexadecimal, so it cannot inject SQL."""
    return f"convert_from(decode('{unquoted(name)[0].hex()}', 'hex'), getdatabaseencoding())"
