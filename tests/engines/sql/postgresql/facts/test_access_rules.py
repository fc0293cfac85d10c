"""Who loses access to a replaced database, and how its rights are rewritten for a new owner."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hasteward_sql.postgresql.facts.access import (
    Access,
    Membership,
    Roles,
    database_acl,
    lost_access,
    object_acls,
)
from hasteward_sql.postgresql.facts.new_owner import Handover, RoleUses
from hasteward_sql.postgresql.facts.ownership import if_exists
from hasteward_sql.postgresql.facts.rights import parse_right, rights_in

OWNED = 'ALTER TABLE public.t OWNER TO "app";\n'
READABLE = OWNED + 'GRANT SELECT ON TABLE public.t TO "reader";\n'


def access(rights: str, owner: str = "app") -> Access:
    return Access(database_acl(owner, None), object_acls(rights_in([rights.encode()]), 15))


def server(*memberships: Membership) -> Roles:
    names = frozenset({"root", "app", "reader", "clerk"})
    return Roles(names, superusers=frozenset({"root"}), memberships=memberships)


@pytest.mark.parametrize(
    "sql",
    [
        'ALTER TABLE "a OWNER TO ""b"";"."c\nd" OWNER TO "x"" TO ""y";',
        'REVOKE ALL ("a) ON b") ON TABLE public.t FROM PUBLIC, "a, b", "PUBLIC";',
        "GRANT EXECUTE ON ROUTINE public.f(integer, text) TO PUBLIC;",
        'SET LOCAL SESSION AUTHORIZATION "g"; GRANT USAGE ON SCHEMA s TO "a"; RESET SESSION AUTHORIZATION;',
        'ALTER DEFAULT PRIVILEGES FOR ROLE "a" IN SCHEMA "s" GRANT USAGE ON TYPES TO "b" WITH GRANT OPTION;',
        if_exists('ALTER SERVER far OWNER TO "it\'s \\ EXCEPTION WHEN ";'),
    ],
)
def test_a_statement_is_written_as_it_was_read(sql: str) -> None:
    right = parse_right(f"{sql}\n".encode())

    assert right is not None
    assert right.sql == f"{sql}\n"


@pytest.mark.parametrize(
    ("after", "memberships", "losers"),
    [
        (READABLE, [], []),
        (OWNED, [], ["reader"]),
        (OWNED + "GRANT SELECT ON TABLE public.t TO PUBLIC;\n", [], []),
        (OWNED + 'GRANT SELECT (id) ON TABLE public.t TO "reader";\n', [], ["reader"]),
        (OWNED, [Membership("reader", "clerk", inherits=False)], ["clerk", "reader"]),
        (OWNED, [Membership("reader", "root", inherits=True)], ["reader"]),
        (OWNED, [Membership("pg_read_all_data", "reader", inherits=True)], []),
        (OWNED, [Membership("app", "reader", inherits=True)], []),
        (OWNED, [Membership("app", "reader", inherits=False)], ["reader"]),
        (READABLE.replace('"app"', '"root"'), [], ["app"]),
    ],
)
def test_a_role_loses_only_what_it_gets_in_no_other_way(
    after: str, memberships: list[Membership], losers: list[str]
) -> None:
    assert list(lost_access(access(READABLE), access(after), server(*memberships)).by_role) == losers


def test_a_membership_that_the_restore_adds_keeps_the_access() -> None:
    restored = access(OWNED.replace("app", "live"), owner="live")

    assert lost_access(access(OWNED), restored, server()).owner == "app"
    assert not lost_access(
        access(OWNED), restored, server(), [Membership("live", "app", inherits=True)]
    ).by_role


def test_the_owner_of_the_tables_is_offered_if_a_superuser_owns_the_database() -> None:
    restored = access(OWNED.replace("app", "live"), owner="root")

    assert lost_access(access(OWNED, owner="root"), restored, server()).owner == "app"


def test_a_grant_on_an_object_of_the_system_is_lost_if_the_backup_does_not_list_it() -> None:
    function = "ROUTINE pg_catalog.pg_ls_dir(text)"
    granted = f'REVOKE ALL ON {function} FROM PUBLIC, "root";\nGRANT EXECUTE ON {function} TO "reader";\n'

    losses = lost_access(access(READABLE + granted), access(READABLE), server())

    assert losses.lines("shop") == [
        "role reader loses access to shop: EXECUTE on routine pg_catalog.pg_ls_dir(text)"
    ]


def test_a_new_owner_inherits_no_grant_to_a_superuser_and_no_grantor_is_missing() -> None:
    stored = (
        b'ALTER FOREIGN DATA WRAPPER w OWNER TO "admin";\n'
        b'ALTER TABLE public.t OWNER TO "live";\n'
        b'GRANT EXECUTE ON ROUTINE pg_catalog.f() TO "admin";\n'
        b'SET LOCAL SESSION AUTHORIZATION "gone"; GRANT SELECT ON TABLE public.t TO "reader";'
        b" RESET SESSION AUTHORIZATION;\n"
        b'ALTER DEFAULT PRIVILEGES FOR ROLE "gone" GRANT SELECT ON TABLES TO "reader";\n'
    )
    handover = Handover("app", "live", list(rights_in([stored])), {"admin"}, server().names, ["root"])

    assert handover.section(stored).decode() == ('ALTER FOREIGN DATA WRAPPER w OWNER TO "root";\n' + READABLE)


def test_roles_are_found_in_definitions_but_not_in_bodies_or_rows() -> None:
    dump = (
        "CREATE FUNCTION public.f() RETURNS int\n    LANGUAGE sql\n    SET role TO 'it''s'\n"
        "    AS $$ SECURITY DEFINER\n    SET role TO 'body'\n$$;\n"
        'CREATE USER MAPPING FOR "Far" SERVER far;\nCREATE USER MAPPING FOR public SERVER far;\n'
        "COPY public.t (a) FROM stdin;\nCREATE USER MAPPING FOR row SERVER far;\n\\.\n"
    )

    uses = RoleUses.of([dump.encode()])

    assert (uses.roles, uses.definers) == ({"it's", "Far"}, [])


def test_the_owner_of_a_side_table_is_not_offered_the_database() -> None:
    side = 'ALTER TABLE public.side OWNER TO "clerk";\n'

    losses = lost_access(access(OWNED + side), access(OWNED + side.replace("clerk", "app")), server())

    assert (list(losses.by_role), losses.owner) == (["clerk"], "")


def test_what_public_loses_is_named_once() -> None:
    before = access(READABLE + "GRANT INSERT ON TABLE public.t TO PUBLIC;\n")

    assert lost_access(before, access(READABLE), server()).lines("shop") == [
        "every role (PUBLIC) loses access to shop: INSERT on table public.t"
    ]


def test_settings_that_vanish_or_change_are_named_without_their_values() -> None:
    live = [{"role": "clerk", "config": ["app.key=secret", "search_path=new", "work_mem=7MB"]}]
    dumped = [{"role": "clerk", "config": ["search_path=old", "work_mem=7MB"]}]

    losses = lost_access(
        replace(access(OWNED), settings=live), replace(access(OWNED), settings=dumped), server()
    )

    assert losses.lines("shop") == ["role clerk loses its current settings in shop: app.key, search_path"]
