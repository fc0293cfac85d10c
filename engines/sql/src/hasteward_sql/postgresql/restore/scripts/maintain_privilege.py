"""Grants MAINTAIN, new in PostgreSQL 17, to everyone who had all privileges on a table before.

pg_dump writes ``GRANT ALL``, which includes it; our sections list the single privileges of the source.
"""

# ruff: noqa: S608 - made of constants

from __future__ import annotations

from typing import Final

_MAINTAIN_SINCE = 17
_PRIVILEGES_BEFORE = 7
_GRANTEE = "CASE grantee WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(grantee)) END"
_OPTION = "CASE WHEN bool_and(is_grantable) THEN ' WITH GRANT OPTION' ELSE '' END"
_HAD_ALL = (
    f"count(DISTINCT privilege_type) = {_PRIVILEGES_BEFORE} AND NOT bool_or(privilege_type = 'MAINTAIN')"
)

_ON_TABLES: Final = f"""
SELECT format('GRANT MAINTAIN ON TABLE %s TO %s%s', c.oid::regclass, {_GRANTEE}, {_OPTION})
FROM pg_class c, aclexplode(relacl) a
WHERE relkind IN ('r', 'p', 'v', 'm', 'f') AND c.oid >= 16384 AND grantor = relowner
GROUP BY c.oid, grantee HAVING {_HAD_ALL} \\gexec
"""
_IN_DEFAULT_PRIVILEGES: Final = f"""
SELECT format('ALTER DEFAULT PRIVILEGES FOR ROLE %I %s GRANT MAINTAIN ON TABLES TO %s%s',
  pg_get_userbyid(defaclrole), 'IN SCHEMA ' || quote_ident(nspname), {_GRANTEE}, {_OPTION})
FROM pg_default_acl d LEFT JOIN pg_namespace n ON n.oid = defaclnamespace, aclexplode(defaclacl) a
WHERE defaclobjtype = 'r' GROUP BY d.oid, defaclrole, nspname, grantee HAVING {_HAD_ALL} \\gexec
"""


def with_maintain(source: int, target: int) -> str:
    """Return the SQL that grants MAINTAIN to every role that had all privileges on a table.

    `source` and `target` are major versions. Returns "" unless only the target has MAINTAIN (17 and later).
    """
    return _ON_TABLES + _IN_DEFAULT_PRIVILEGES if source < _MAINTAIN_SINCE <= target else ""
