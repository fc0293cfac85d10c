"""The statements that give restored objects their owners and privileges."""

# ruff: noqa: ISC004 - long lines of SQL in lists of them

from __future__ import annotations

from typing import Any

from hasteward_sql.postgresql.facts.ownership import Ownership, privileges_in_order, rights_sql


def grant(grantor: str, grantee: str | None, *, more: bool = False) -> dict[str, Any]:
    return {"grantor": grantor, "grantee": grantee, "privilege": "SELECT", "grantable": more}


def test_a_privilege_is_regranted_only_by_a_role_that_has_it() -> None:
    first, then, last = grant("o", "a", more=True), grant("a", "b", more=True), grant("b", "c")

    assert privileges_in_order([last, then, first], "o") == [first, then, last]
    assert privileges_in_order([grant("who", "c")], "o") == [grant("who", "c")]


def test_what_came_or_went_during_the_dump_is_passed_over_when_it_is_not_there() -> None:
    table = {"kind": "TABLE", "column": None, "before": ["mon"], "owner": "o"}
    after = Ownership(
        owners={("TABLE", "s.stays"): "o", ("TABLE", "s.came"): "o"},
        rights=(
            {**table, "name": "s.stays", "grants": [grant("o", None), grant("p", "q")]},
            {
                "kind": "TABLE",
                "name": "s.came",
                "column": '"c"',
                "before": [],
                "owner": "o",
                "grants": [grant("o", "r", more=True)],
            },
        ),
        defaults=(
            {"role": "o", "schema": None, "type": "f", "grants": []},
            {"role": "o", "schema": "s", "type": "r", "grants": [grant("o", "r")]},
        ),
        superuser=(),
        extensions=(),
    )
    text = rights_sql({("TABLE", "s.stays"): "x", ("TABLE", "s.went"): "o"}, after).decode()
    lines = text.partition("BEGIN;\n")[2].splitlines()

    gone = "EXCEPTION WHEN undefined_table OR undefined_object OR undefined_function OR invalid_schema_name"
    assert lines == [
        'ALTER TABLE s.stays OWNER TO "o";',
        f"DO 'BEGIN ALTER TABLE s.went OWNER TO \"o\"; {gone} THEN NULL; END';",
        f"DO 'BEGIN ALTER TABLE s.came OWNER TO \"o\"; {gone} THEN NULL; END';",
        'REVOKE ALL ON TABLE s.stays FROM PUBLIC, "o", "mon";',
        "GRANT SELECT ON TABLE s.stays TO PUBLIC;",
        'SET LOCAL SESSION AUTHORIZATION "p"; GRANT SELECT ON TABLE s.stays TO "q";'
        " RESET SESSION AUTHORIZATION;",
        f"DO 'BEGIN GRANT SELECT (\"c\") ON TABLE s.came TO \"r\" WITH GRANT OPTION; {gone} THEN NULL; END';",
        'ALTER DEFAULT PRIVILEGES FOR ROLE "o" REVOKE ALL ON ROUTINES FROM PUBLIC, "o";',
        'ALTER DEFAULT PRIVILEGES FOR ROLE "o" IN SCHEMA "s" GRANT SELECT ON TABLES TO "r";',
        "COMMIT;",
        "RESET session_replication_role;",
        "",
    ]  # fmt: skip
