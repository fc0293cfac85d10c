"""Gathers the evidence on which core decides about missing roles, and turns its verdict into statements."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from hasteward import (
    AccessEvidence,
    AccessVerdict,
    AccountRights,
    EngineContext,
    RestoreOptions,
    RestoreSource,
    decide_access,
)
from hasteward_sql.postgresql.collect.live_rights import read_live_rights
from hasteward_sql.postgresql.dump.gaps import PROVIDER_DATABASES
from hasteward_sql.postgresql.facts.confinement import (
    SERVER_WIDE,
    confining_sql,
    enabling_sql,
    is_marked,
    unmarking_sql,
)
from hasteward_sql.postgresql.facts.manifest import (
    Catalog,
    MembershipEntry,
    ParameterGrantEntry,
    RoleAttribute,
    RoleEntry,
    catalog_of,
)
from hasteward_sql.postgresql.facts.marks import read_kept
from hasteward_sql.postgresql.facts.memberships import grant_sql
from hasteward_sql.postgresql.facts.new_owner import OF_SUPERUSERS
from hasteward_sql.postgresql.facts.rights import rights_in
from hasteward_sql.postgresql.facts.server_settings import parameters_sql
from hasteward_sql.postgresql.names import NEW_PREFIX
from hasteward_sql.postgresql.restore.model import Destination, RolePlan, ServerSurvey

_WITHOUT_USER_DATA = {"template0", "template1", *PROVIDER_DATABASES}


def plan_roles(
    context: EngineContext,
    destination: Destination,
    server: ServerSurvey,
    source: RestoreSource,
    options: RestoreOptions,
    *,
    databases: Sequence[str],
) -> RolePlan:
    """Decide which roles and memberships the restore of the snapshot's `databases` creates."""
    catalog = catalog_of(source.manifest)
    if "stand_ins" in catalog:  # --owner restores no role
        return RolePlan(tuple(name for name in catalog["stand_ins"] if name not in server.roles))
    verdict = judge_roles(context, destination, server, catalog, options, databases=databases)
    roles = {role["name"]: role for role in catalog.get("roles", ())}
    new = tuple(name for name in verdict.created if name not in server.roles)
    # An earlier restore has created these without their login.
    released = [name for name in verdict.created if name in server.roles and name not in verdict.confined]
    lacking = [
        row
        for row in catalog.get("memberships", ())
        if (row["role"], row["member"]) not in server.memberships
    ]
    grants = _grants(lacking, verdict, changed={*new, *released}, present={*server.roles, *new})

    is_superuser = destination.login.superuser
    superusers = {name for name in verdict.confined if roles[name]["superuser"]}
    indispensable = _indispensable_superusers(source, databases) if superusers else set()
    confinements = {}
    remedies = {}
    for name in sorted(verdict.confined):
        attributes = _attributes(roles[name], is_superuser=is_superuser)
        if name in indispensable and "superuser" in attributes:
            attributes.remove("superuser")
        confinements[name] = confining_sql(roles[name], attributes)
        statements = enabling_sql(roles[name], attributes)
        statements += _withheld_sql(name, lacking, verdict, login=destination.login.user)
        statements += _parameter_sql(catalog, name)
        if statements:
            remedies[name] = " ".join(statements)
    releases = []
    for name in released:
        releases += enabling_sql(roles[name], _attributes(roles[name], is_superuser=is_superuser))
        releases.append(unmarking_sql(roles[name]))

    notes = [*verdict.notes, *(f"role {name} gets its login back" for name in released)]
    notes += [
        f"role {name} stays a superuser, because only a superuser can own some of its objects"
        for name in sorted(superusers & indispensable)
        if is_superuser
    ]
    notes += [
        f"role {row['member']} was a member of {row['role']} and is not added: both roles exist, so the"
        " membership was revoked"
        for row in lacking
        if {row["role"], row["member"]} <= server.roles.difference(verdict.created)
    ]
    return RolePlan(new, tuple(grants), verdict, confinements, tuple(releases), remedies, tuple(notes))


def judge_roles(
    context: EngineContext,
    destination: Destination,
    server: ServerSurvey,
    catalog: Catalog,
    options: RestoreOptions,
    *,
    databases: Collection[str],
) -> AccessVerdict:
    """Return core's verdict on the roles in a manifest's `catalog`, for a restore of its `databases`.

    A role that an earlier restore has left without its login counts as missing, so that it is reported again.
    The server is asked only if the answer matters.
    """
    saved = saved_rights(catalog)
    marked = {role.name for role in saved if role.logs_in and is_marked(server.role_comments.get(role.name))}
    existing = [AccountRights(name) for name in server.roles]
    evidence = AccessEvidence(
        saved, existing, frozenset(databases), frozenset(), renamed=bool(options.rename)
    )
    grants_to_all = any(row["grantee"] is None for row in catalog.get("parameters", ()))
    is_complete = server.roles.issuperset(role.name for role in saved) and not (marked or grants_to_all)
    if not (is_complete or destination.disposable):
        evidence = _with_live_rights(context, destination, server, evidence, marked)
    return decide_access(
        evidence,
        takes_over=options.original_is_gone or destination.disposable,
        is_copy=options.is_copy,
        only_needed=bool(options.from_cluster and options.databases),
    )


def _with_live_rights(
    context: EngineContext,
    destination: Destination,
    server: ServerSurvey,
    evidence: AccessEvidence,
    marked: Collection[str],
) -> AccessEvidence:
    """Add the server's roles and data to `evidence`. The `marked` roles were once created without a login."""
    candidates = [
        live
        for name, live in server.databases.items()
        if not (name in _WITHOUT_USER_DATA or name.startswith(NEW_PREFIX) or live.mark or live.invalid)
    ]
    closed = {live.name for live in candidates if live.lock_holders or not live.connectable}
    rights = read_live_rights(context, destination.login, [live.name for live in candidates], closed=closed)
    occupied = set(rights.occupied)
    for name in rights.occupied:
        kept = read_kept(name, server.databases[name].kept)
        # A killed restore may have set a live database aside, and put nothing in its place.
        if kept and kept.successor is None and not kept.swap.undo:
            occupied.add(kept.database)
    held = {role.name for role in rights.roles if role.name in marked and not role.logs_in}
    replaced = frozenset() if evidence.renamed else evidence.restored
    return replace(
        evidence,
        # Since its creation, a held role may have been given rights anywhere.
        saved=[replace(role, everywhere=True) if role.name in held else role for role in evidence.saved],
        live=[role for role in rights.roles if role.name not in held],
        occupied=frozenset(occupied),
        open_to_all=bool(rights.open_to_all - replaced),
    )


def saved_rights(catalog: Catalog) -> list[AccountRights]:
    """Return the rights of the roles in a manifest's `catalog`."""
    names = [role["name"] for role in catalog.get("roles", ())]
    used: dict[str | None, set[str]] = defaultdict(set)
    owned: dict[str, set[str]] = defaultdict(set)
    for database, entry in catalog.get("databases", {}).items():
        owned[entry["owner"]].add(database)
        # The oldest manifests do not list the roles that a database names, so it may name any.
        users = {entry["owner"], *entry.get("roles", names), *(row["role"] for row in entry["settings"])}
        for grant in entry["grants"] or ():
            users |= {grant["grantor"], grant["grantee"]}
        for name in users:
            used[name].add(database)
    groups: dict[str, set[str]] = defaultdict(set)
    for row in catalog.get("memberships", ()):
        groups[row["member"]].add(row["role"])
    configurers = {row["grantee"] for row in catalog.get("parameters", ()) if row["privilege"] != "SET"}
    return [
        AccountRights(
            role["name"],
            logs_in=role["login"],
            databases=frozenset(used[role["name"]]),
            everywhere=role["name"] in configurers or any(role[attribute] for attribute in SERVER_WIDE),
            groups=frozenset(groups[role["name"]]),
            owns=frozenset(owned[role["name"]]),
        )
        for role in catalog.get("roles", ())
    ]


def _grants(
    lacking: Sequence[MembershipEntry], verdict: AccessVerdict, *, changed: set[str], present: set[str]
) -> Iterator[MembershipEntry]:
    """Yield the `lacking` memberships that the verdict gives to or in the `changed` roles."""
    for row in lacking:
        pair = (row["member"], row["role"])
        if pair in verdict.memberships and not changed.isdisjoint(pair):
            yield {**row, "grantor": row["grantor"] if row["grantor"] in present else None}


def _attributes(role: RoleEntry, *, is_superuser: bool) -> list[RoleAttribute]:
    """Return the attributes that `role` loses if it is confined, as far as our login can give them."""
    attributes: Sequence[RoleAttribute] = ("login", *SERVER_WIDE) if is_superuser else ("login", "createrole")
    return [attribute for attribute in attributes if role[attribute]]


def _indispensable_superusers(source: RestoreSource, databases: Sequence[str]) -> set[str]:
    """Return the owners of objects in `databases` that only a superuser can own, such as event triggers."""
    entries = catalog_of(source.manifest)["databases"]
    keys = [f"rights:{name}" for name in databases if entries[name]["superuser"]]
    owners: set[str] = set()
    for _, chunks in source.read(keys) if keys else ():
        owners.update(right.owner for right in rights_in(chunks) if right.target.startswith(OF_SUPERUSERS))
    return owners


def _withheld_sql(
    name: str, lacking: Sequence[MembershipEntry], verdict: AccessVerdict, *, login: str
) -> Iterator[str]:
    """Yield the GRANTs of the memberships that role `name` is denied. Our `login` joins owners anyway."""
    for row in lacking:
        pair = (row["member"], row["role"])
        if name in pair and pair in verdict.withheld and row["member"] != login:
            yield grant_sql({**row, "grantor": None})


def _parameter_sql(catalog: Catalog, name: str) -> Iterator[str]:
    """Yield the GRANTs of the privileges that role `name` has on parameters in the backup."""
    superuser = catalog.get("superuser", "")
    rows: list[ParameterGrantEntry] = [
        {**row, "grantor": superuser} for row in catalog.get("parameters", ()) if row["grantee"] == name
    ]
    return parameters_sql(rows, superuser)
