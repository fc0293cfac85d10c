# ruff: noqa: S608 - statements of a test
"""Lists every object of a MariaDB or MySQL server with its definition, to compare two servers."""

from __future__ import annotations

from typing import Any

_OURS = "('information_schema', 'performance_schema', 'mysql', 'sys')"
_NAMES = "SET NAMES utf8mb4;"
_PARTS = {
    "VIEWS": (
        "TABLE_SCHEMA",
        "TABLE_NAME",
        "VIEW_DEFINITION, CHECK_OPTION, DEFINER, SECURITY_TYPE, CHARACTER_SET_CLIENT",
    ),
    "TRIGGERS": (
        "TRIGGER_SCHEMA",
        "TRIGGER_NAME",
        (
            "EVENT_OBJECT_TABLE, ACTION_ORDER, ACTION_TIMING, EVENT_MANIPULATION, ACTION_STATEMENT, SQL_MODE,"
            " DEFINER"
        ),
    ),
    "ROUTINES": (
        "ROUTINE_SCHEMA",
        "CONCAT(ROUTINE_NAME, ' ', ROUTINE_TYPE)",
        (
            "DTD_IDENTIFIER, ROUTINE_DEFINITION, SQL_MODE, DEFINER, ROUTINE_COMMENT, SECURITY_TYPE,"
            " CHARACTER_SET_CLIENT"
        ),
    ),
    "EVENTS": (
        "EVENT_SCHEMA",
        "EVENT_NAME",
        (
            "EVENT_DEFINITION, TIME_ZONE, EXECUTE_AT, INTERVAL_VALUE, STARTS, ENDS, STATUS, ON_COMPLETION,"
            " DEFINER"
        ),
    ),
}


def _quoted(name: str) -> str:
    return "`" + name.replace("`", "``") + "`"


def _plain(name: str) -> str:
    """Undo the client's doubling of backslashes in a name."""
    return name.replace("\\\\", "\\")


def objects(server: Any) -> dict[str, str]:
    """Map each ``schema.name`` to its definition and rows, without the schemas that a restore kept."""
    schemas = (
        "DEFAULT_CHARACTER_SET_NAME, DEFAULT_COLLATION_NAME, SCHEMA_COMMENT FROM information_schema.SCHEMATA"
    )
    ask = [f"SELECT CONCAT('@', SCHEMA_NAME), {schemas} WHERE SCHEMA_NAME NOT IN {_OURS}"]
    for table, (schema, name, rest) in _PARTS.items():
        ask.append(
            f"SELECT CONCAT('@', {schema}, '.', {name}), '{table}', {rest} FROM information_schema.{table}"
            f" WHERE {schema} NOT IN {_OURS}"
        )
    tables = server.sql(
        "SELECT TABLE_SCHEMA, TABLE_NAME, TABLE_TYPE FROM information_schema.TABLES"
        f" WHERE TABLE_TYPE <> 'VIEW' AND TABLE_SCHEMA NOT IN {_OURS}"
    )
    for line in tables.splitlines():
        schema, name, kind = line.split("\t")
        full = f"{_quoted(_plain(schema))}.{_quoted(_plain(name))}"
        mark = f"@{_plain(schema)}.{_plain(name)}".replace("\\", "\\\\").replace("'", "''")
        ask.append(f"SELECT '{mark}'; SHOW CREATE TABLE {full}")
        if kind == "SEQUENCE":
            ask.append(f"SELECT * FROM {full}")
        elif kind == "SYSTEM VERSIONED":
            ask.append(f"SELECT * FROM {full} FOR SYSTEM_TIME ALL")
        else:
            ask.append(f"CHECKSUM TABLE {full}")
    found: dict[str, list[str]] = {}
    name = ""
    for line in server.sql(f"{_NAMES}\n" + ";\n".join(ask)).splitlines():
        said = line
        if line.startswith("@"):
            name, _, said = line[1:].partition("\t")
        found.setdefault(name, []).append(said)
    # The history rows of versioned tables come in any order.
    return {
        name: "\n".join(sorted(said)) for name, said in found.items() if not name.startswith("hasteward_")
    }


def accounts(server: Any) -> dict[str, str]:
    """Every account and role with the statements that make it, and the servers that tables refer to."""
    found = {"PUBLIC": server.sql("SHOW GRANTS FOR PUBLIC"), "": server.sql("SELECT * FROM mysql.servers")}
    for line in server.sql(
        f"{_NAMES} SELECT User, Host, is_role FROM mysql.user WHERE User <> 'root'"
    ).splitlines():
        user, host, role = map(_plain, line.split("\t"))
        name = _quoted(user) if role == "Y" else f"{_quoted(user)}@{_quoted(host)}"
        create = "" if role == "Y" else f"SHOW CREATE USER {name};"
        found[name] = server.sql(f"{_NAMES} {create} SHOW GRANTS FOR {name}")
    return found


def differences(before: dict[str, str], after: dict[str, str]) -> dict[str, tuple[str, str]]:
    """What is not the same, by name."""
    names = sorted(set(before) | set(after))
    return {
        name: (before.get(name, ""), after.get(name, ""))
        for name in names
        if before.get(name) != after.get(name)
    }
