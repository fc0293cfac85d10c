"""Adapts the stored sections of a role to a restore."""

from __future__ import annotations

import re

from hasteward import Section
from hasteward_sql.postgresql.facts.encoding import encoded
from hasteward_sql.postgresql.restore.model import PreparedRestore

#: Only a superuser may name SUPERUSER, REPLICATION and BYPASSRLS, even with NO in front.
_ATTRIBUTES = re.compile(
    rb"WITH (?:NO)?SUPERUSER( \w*INHERIT \w*CREATEROLE \w*CREATEDB \w*LOGIN) \w*REPLICATION \w*BYPASSRLS"
)
_TRANSACTION = re.compile(rb"BEGIN;\n(.*\n)COMMIT;\n+", re.DOTALL)


def role_script(target: PreparedRestore, section: Section, stored: bytes) -> bytes:
    """Return the SQL of a role, confined if need be, or of its settings. It needs a transaction."""
    if section.kind != "role":
        return stored
    transaction = _TRANSACTION.fullmatch(stored)
    script = transaction[1] if transaction else stored
    if not target.swap_context.destination.login.superuser:
        script = _ATTRIBUTES.sub(rb"WITH\1", script)
    return script + encoded("\n".join([*target.role_plan.confinements.get(section.name, ()), ""]))
