"""Owners, privileges and memberships are restored in short transactions, by an authorized grantor."""

from __future__ import annotations

from typing import Any

from hasteward_sql.postgresql.facts.memberships import grant_or_fallback, grant_sql, grants_in_order
from hasteward_sql.postgresql.facts.ownership import normalized_rights

HEAD = """-- Owners and rights
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SET search_path = pg_catalog;
SET session_replication_role = replica;
SELECT set_config(name, 'off', false) FROM pg_settings WHERE name = 'event_triggers';
BEGIN;
"""
TAIL = "COMMIT;\nRESET session_replication_role;\n\n"


def test_a_section_of_one_long_transaction_is_fed_in_short_ones() -> None:
    owners = [f'ALTER TABLE s.t{number} OWNER TO "o";' for number in range(120)]
    text = HEAD + "\n".join(owners) + "\n" + TAIL

    fed = normalized_rights(text.encode()).decode()

    steps = fed.removeprefix(HEAD).removesuffix(TAIL).split("COMMIT;\nBEGIN;\n")
    assert [step.count("\n") for step in steps] == [50, 50, 20]
    assert "".join(steps).splitlines() == owners
    assert normalized_rights(fed.encode()).decode() == fed


def test_a_grantor_gets_access_to_the_schema_first_or_the_owner_grants_instead() -> None:
    by_other = (
        'SET LOCAL SESSION AUTHORIZATION "p"; GRANT SELECT ON TABLE s.t TO "q"; RESET SESSION AUTHORIZATION;'
    )
    of_schema = 'GRANT USAGE ON SCHEMA s TO "p";'
    text = HEAD + f'ALTER TABLE s.t OWNER TO "o";\n{by_other}\n{of_schema}\n' + TAIL

    lines = normalized_rights(text.encode()).decode().removeprefix(HEAD).splitlines()

    assert lines[:2] == ['ALTER TABLE s.t OWNER TO "o";', of_schema]
    assert lines[2].startswith(f"DO 'BEGIN {by_other} EXCEPTION WHEN insufficient_privilege THEN")
    assert lines[2].endswith('THEN GRANT SELECT ON TABLE s.t TO "q"; END\';')


def test_a_section_with_a_name_of_several_lines_stays_as_it_is() -> None:
    text = (HEAD + 'ALTER TABLE s."a\nBEGIN;" OWNER TO "o";\n' + TAIL).encode()
    assert normalized_rights(text) == text


def test_since_16_the_superuser_grants_a_role_whose_grantor_had_no_admin_option() -> None:
    row: dict[str, Any] = {"role": "r", "member": "m", "grantor": "g", "admin": False}
    old, new = {**row, "inherit": None, "set": None}, {**row, "inherit": True, "set": True}

    assert grant_or_fallback(old, 16) == 'GRANT "r" TO "m";'
    assert 'GRANTED BY "g"; EXCEPTION WHEN' in grant_or_fallback(old, 15)
    assert 'GRANTED BY "g"; EXCEPTION WHEN' in grant_or_fallback(new, 17)


def grant(role: str, member: str, grantor: str, *, admin: bool = False) -> dict[str, object]:
    return {"role": role, "member": member, "grantor": grantor, "admin": admin, "inherit": None, "set": None}


def test_grants_come_after_the_right_to_grant() -> None:
    late, middle, first = (
        grant("r", "c", "b"),
        grant("r", "b", "a", admin=True),
        grant("r", "a", "su", admin=True),
    )

    assert grants_in_order([late, middle, first], "su") == [first, middle, late]
    assert grants_in_order([grant("r", "x", "who")], "su") == [grant("r", "x", "who")]


def test_grants_are_spelled_as_their_version_knows_them() -> None:
    old = grant("r", "m", "su", admin=True)

    assert grant_sql(old) == 'GRANT "r" TO "m" WITH ADMIN OPTION GRANTED BY "su";'
    assert grant_sql(old | {"inherit": False, "set": True}) == (
        'GRANT "r" TO "m" WITH ADMIN TRUE, INHERIT FALSE, SET TRUE GRANTED BY "su";'
    )
