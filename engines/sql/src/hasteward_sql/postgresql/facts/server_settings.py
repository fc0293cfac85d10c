"""Server-wide settings: defaults for all roles, and grants on parameters."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from hasteward_sql.postgresql.facts.manifest import ParameterGrantEntry
from hasteward_sql.postgresql.facts.ownership import privileges_sql
from hasteward_sql.postgresql.facts.quoting import alter_setting, identifier


def settings_sql(settings: Iterable[str], role: str | None = None) -> list[str]:
    """Return an ``ALTER ROLE ... SET`` for each ``name=value``. A `role` of None means all roles."""
    whom = "ALL" if role is None else identifier(role)
    return [alter_setting(f"ROLE {whom}", entry) for entry in settings]


def parameters_sql(grants: Iterable[ParameterGrantEntry], superuser: str) -> Iterator[str]:
    """Yield the GRANTs on parameters, ordered so that each grantor already has the grant option."""
    of_parameter: dict[str, list[ParameterGrantEntry]] = {}
    for row in grants:
        of_parameter.setdefault(str(row["name"]), []).append(row)
    for name, rows in of_parameter.items():
        yield from privileges_sql(rows, f"PARAMETER {identifier(name)}", superuser)
