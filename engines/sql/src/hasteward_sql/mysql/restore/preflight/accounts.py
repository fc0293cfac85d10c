"""Gathers the evidence for core's verdict on missing accounts, and turns the verdict into statements."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from hasteward import (
    AccessEvidence,
    AccessVerdict,
    AccountRights,
    EngineContext,
    Lack,
    LackKind,
    RestoreOptions,
    RestoreSource,
    RunFailed,
    decide_access,
    some_of,
)
from hasteward_sql.mysql.collect.accounts import (
    LOCKED,
    compare_accounts,
    describe_lacking,
    is_providers,
    may_create_accounts,
    own_grants,
    read_grants,
    refused_grants,
    split_account_name,
    unconfined_accounts,
    untouched_accounts,
)
from hasteward_sql.mysql.collect.catalog import (
    INCOMPLETE,
    OLD_PREFIX,
    PUBLIC,
    Account,
    account_name,
    is_ours,
    read_account_names,
    read_accounts,
    read_public,
)
from hasteward_sql.mysql.collect.client import Flavour, Server, as_hex
from hasteward_sql.mysql.collect.history import Survey, may_record
from hasteward_sql.mysql.collect.marks import FAILED
from hasteward_sql.mysql.collect.owed_grants import OwedGrants, read_owed
from hasteward_sql.mysql.collect.privilege_checks import without_password_hashes
from hasteward_sql.mysql.facts.account_rights import (
    Confinement,
    Grant,
    granted_roles,
    intercepts,
    is_on,
    rights_of,
)
from hasteward_sql.mysql.facts.manifest import catalog_of
from hasteward_sql.mysql.facts.program_rewrite import User, definers_in
from hasteward_sql.mysql.facts.quoting import account as account_sql
from hasteward_sql.mysql.restore.preflight.copies import local_counterparts
from hasteward_sql.mysql.restore.preflight.dropped_routines import sort_missing_grants
from hasteward_sql.mysql.restore.server.checks import local_names

#: stands for the schemas that a login without global SELECT cannot see
_UNSEEN = "\0"


@dataclass(frozen=True, slots=True)
class AccountPlan:
    """What a restore does about the accounts of its snapshot."""

    to_create: tuple[str, ...] = ()
    #: The statements to run once the data is live: for the new accounts, and what existing ones are owed.
    grants: Mapping[str, Sequence[str]] = field(default_factory=dict)
    verdict: AccessVerdict = field(default_factory=AccessVerdict)
    #: By confined account, the statements with which a person gives it all that it had.
    withheld: Mapping[str, list[str]] = field(default_factory=dict)
    #: What the accounts are owed after this restore; None if the stored list stays as it is.
    owed: OwedGrants | None = None
    #: The accounts that are not created, each with the local account that takes its place.
    twins: Mapping[User, User] = field(default_factory=dict)
    #: Messages about accounts that have fewer privileges than in the snapshot, or are not created.
    warnings: tuple[str, ...] = ()
    lacks: tuple[Lack, ...] = ()
    #: By schema of the snapshot, the grants of existing accounts that come back with dropped routines.
    routine_grants: Mapping[str, Sequence[str]] = field(default_factory=dict)

    @property
    def routine_notes(self) -> list[str]:
        """The plan's notes on the `routine_grants`."""
        return [
            f"the routines missing from {schema} come back with their grants: {'; '.join(lines)}"
            for schema, lines in self.routine_grants.items()
        ]

    @property
    def remedies(self) -> dict[str, str]:
        """The `withheld` statements, as a person runs them."""
        return {name: " ".join(f"{line};" for line in lines) for name, lines in self.withheld.items()}

    def without(self, existing: Collection[str]) -> AccountPlan:
        """Return the plan without the new accounts that others have created, and are `existing` now."""
        taken = set(self.to_create).intersection(existing)
        return replace(
            self,
            to_create=tuple(name for name in self.to_create if name not in taken),
            grants={name: lines for name, lines in self.grants.items() if name not in taken},
            withheld={name: lines for name, lines in self.withheld.items() if name not in taken},
        )


def plan_accounts(
    context: EngineContext,
    server: Server,
    source: RestoreSource,
    survey: Survey,
    options: RestoreOptions,
    *,
    schemas: Sequence[str],
) -> AccountPlan:
    """Decide which accounts the restore of the snapshot's `schemas` creates, and which grants they get.

    A restore under a new name creates no accounts, because their grants are on the original schema. Neither
    does the restore of a table.
    """
    if options.only_adds and not options.from_cluster:
        return AccountPlan()
    catalog = catalog_of(source.manifest)
    listed = catalog.get("rights") or {name: [] for name in catalog.get("accounts", [])}
    if not server.sees_accounts:
        warning = f"{server.user} cannot see accounts, so none is created: {some_of(list(listed))}"
        if options.only_adds or not listed:
            return AccountPlan()
        lacks = () if options.is_copy else _unseen_routine_grants(server, survey, listed, schemas)
        return AccountPlan(warnings=(warning,), lacks=lacks)
    # Accounts that an interrupted restore has created, and nobody has changed since, count as missing.
    stale: list[str] = []
    resumed: set[str] = set()
    for marks in survey.marks.values():
        untouched = untouched_accounts(context, server, marks)
        stale += untouched
        resumed |= unconfined_accounts(marks).intersection([*untouched, PUBLIC])
    owed = read_owed(context, server, survey.schemas)
    expected = {name: [line for line in listed[name] if line not in owed.of(name)] for name in listed}
    # Nothing says that a definer which exists here needs the privileges of its stand-in.
    expected |= {name: [] for name in catalog.get("stand_ins", ())}
    missing, lacking = compare_accounts(context, server, expected, stale=stale)
    twins = local_counterparts(context, server, missing, stale=stale) if options.from_cluster else {}
    if options.original_is_gone:  # Only an account with a wildcard host can be locked out by a new account.
        twins = {theirs: (user, host) for theirs, (user, host) in twins.items() if "%" in str(host)}
    if options.only_adds:
        return AccountPlan(twins=twins)

    planner = _Planner(context, server, source, survey, options, schemas, stale)
    # A copy's grants were given to the accounts of another cluster, and a scratch server has no history.
    own_schemas = () if options.is_copy or server.scratch else schemas
    live_names = dict(zip(own_schemas, local_names(server, own_schemas), strict=True))
    if PUBLIC in missing:
        # PUBLIC counts as missing while it has no grant, as after the drop of its only routine.
        of_public = sort_missing_grants({PUBLIC: expected[PUBLIC]}, survey, live_names)
        lacking[PUBLIC] = [line for line in expected[PUBLIC] if line not in of_public.revoked.get(PUBLIC, ())]
        if not of_public.revoked:
            missing = tuple(name for name in missing if name != PUBLIC)
    grants = sort_missing_grants(lacking, survey, live_names)
    plan = AccountPlan(
        twins=twins, warnings=describe_lacking(grants.revoked), routine_grants=grants.returning
    )
    if wanted := [name for name in missing if split_account_name(name) not in twins]:
        plan = planner.with_missing(plan, wanted, resumed=frozenset(resumed))
    return planner.with_owed(plan, owed)


def _unseen_routine_grants(
    server: Server, survey: Survey, listed: Mapping[str, Sequence[str]], schemas: Sequence[str]
) -> tuple[Lack, ...]:
    """Return the `listed` grants on routines that a swap of `schemas` drops, and the login cannot record."""
    spellings = zip(schemas, local_names(server, schemas), strict=True)
    existing = [name for name, live in spellings if live in survey.schemas]
    lacks = []
    for name, lines in listed.items():
        grants = {line: Grant.of(line) for line in own_grants(name, lines)}
        lost = [
            line for line, grant in grants.items() if grant and grant.routine_kind and grant.among(existing)
        ]
        user, _ = split_account_name(name)
        if lost and user != server.user:
            lacks.append(refused_grants(name, lost, f"{server.user} cannot see accounts"))
    return tuple(lacks)


@dataclass(frozen=True, slots=True)
class _Planner:
    """Plans the accounts for a restore of the snapshot's `schemas`. `stale` ones are dropped first."""

    context: EngineContext
    server: Server
    source: RestoreSource
    survey: Survey
    options: RestoreOptions
    schemas: Sequence[str]
    stale: Collection[str]

    @property
    def _restored(self) -> frozenset[str]:
        """The restored schemas, as the snapshot's grants and as the server spell them."""
        return frozenset({*self.schemas, *local_names(self.server, self.schemas)})

    @property
    def _known(self) -> set[str]:
        return {*catalog_of(self.source.manifest)["schemas"], *self.survey.schemas, *self._restored}

    @property
    def _occupied(self) -> frozenset[str]:
        """The schemas with live or kept data. What an unfinished restore has loaded is neither."""
        occupied = {kept.live for kept in self.survey.kept if kept.half}
        for name, schema in self.survey.schemas.items():
            is_kept = name.startswith(OLD_PREFIX) and FAILED not in self.survey.marks.get(name, {})
            is_unfinished = schema.loading or INCOMPLETE in schema.tables
            if (is_kept or not is_ours(name)) and not (schema.empty or is_unfinished):
                occupied.add(name)
        saved = list(catalog_of(self.source.manifest)["schemas"])
        spellings = zip(saved, local_names(self.server, saved), strict=True)
        occupied |= {name for name, local_name in spellings if local_name in occupied}
        if self.server.privileges.lacks(["SELECT"]):
            occupied.add(_UNSEEN)
        return frozenset(occupied)

    def with_missing(
        self, plan: AccountPlan, missing: Sequence[str], *, resumed: frozenset[str]
    ) -> AccountPlan:
        """Add to `plan` those of the `missing` accounts that core admits, and that the login can create."""
        stored = read_grants(self.source, missing)
        lines = {name: own_grants(name, stored[name]) for name in missing}
        evidence = self._evidence(lines, resumed)
        verdict = decide_access(
            evidence,
            takes_over=self.options.original_is_gone or self.server.scratch,
            is_copy=self.options.is_copy,
            only_needed=bool(self.options.from_cluster and self.options.databases),
        )
        plan = self._without_lockouts(replace(plan, verdict=verdict))
        verdict = plan.verdict
        # An account that the restored data is used or run through, and that is not meant to stay locked.
        essential = [
            account.name
            for account in evidence.saved
            if account.name in verdict.created
            and account.databases & evidence.restored
            and (account.name not in verdict.confined or verdict.locked.get(account.name))
            and not is_providers(account.name)
        ]
        if verdict.created and not may_create_accounts(self.context, self.server):
            return self._without_accounts(plan, essential)

        confinement = Confinement(self._restored, self._known, self.server.privileges.pattern_for)
        grants = {name: lines[name] for name in verdict.created}
        withheld = {}
        for name in sorted(verdict.confined):
            roles = [group for member, group in verdict.memberships if member == name]
            grants[name], denied = confinement.split(lines[name], roles)
            # The roles that are left out cannot be granted.
            denied = [line for line in denied if granted_roles(line).isdisjoint(verdict.left_out)]
            if name in verdict.locked:
                denied.insert(0, f"ALTER USER {account_sql(*split_account_name(name))} ACCOUNT UNLOCK")
            if denied:
                withheld[name] = without_password_hashes(denied)
        plan = replace(plan, to_create=verdict.created, grants=grants, withheld=withheld)
        return replace(plan, lacks=(*verdict.lacks(plan.remedies), *self._ungrantable(essential, grants)))

    def _evidence(self, lines: Mapping[str, Sequence[str]], resumed: frozenset[str]) -> AccessEvidence:
        """Return the evidence on the missing accounts, whose grant `lines` are given, and on the server."""
        known, occupied, restored = self._known, self._occupied, self._restored
        saved = [rights_of(name, lines[name], known, logs_in="@" in name) for name in lines]
        evidence = AccessEvidence(saved, (), restored, occupied, resumed=resumed)
        is_partial_copy = self.options.from_cluster and self.options.databases
        if self.options.original_is_gone or self.server.scratch or not (occupied or is_partial_copy):
            return evidence  # All of them are created, whatever else there is to know.
        locked, definers = self._read_saved(saved)
        public = rights_of(PUBLIC, read_public(self.context, self.server), known, logs_in=False)
        saved = [
            replace(
                account,
                logs_in=account.logs_in and account.name not in locked,
                databases=account.databases | definers.get(account.name, set()),
            )
            for account in saved
        ]
        open_to_all = public.everywhere or bool(public.databases & (occupied - restored))
        open_to_all = open_to_all or (bool(occupied - restored) and self._has_mandatory_roles())
        return replace(evidence, saved=saved, live=self._read_live(), open_to_all=open_to_all)

    def _has_mandatory_roles(self) -> bool:
        """Return whether MySQL gives some roles to every account."""
        if self.server.flavour is Flavour.MARIADB or self.server.is_mysql_5:
            return False
        return self.server.rows(self.context, f"SELECT {as_hex('LENGTH(@@mandatory_roles)')}") != [("0",)]

    def _read_saved(self, saved: Sequence[AccountRights]) -> tuple[set[str], dict[str, set[str]]]:
        """Return the `saved` accounts that were locked, and the restored schemas of each definer."""
        keys = [f"account:{account.name}" for account in saved]
        # Programs follow the rows, so they are read only if the grants leave a doubt.
        if not all(account.databases & self._restored for account in saved):
            entries = catalog_of(self.source.manifest)["schemas"]
            for name in filter(entries.__contains__, self.schemas):
                counts = entries[name].get("counts") or {}
                if any(counts.get(kind, 1) for kind in ("views", "triggers", "routines", "events")):
                    keys += [f"programs:{name}", f"views:{name}"]
        locked = set()
        definers: dict[str, set[str]] = {}
        for section, chunks in self.source.read(keys):
            text = b"".join(map(bytes, chunks))
            if section.kind != "account":
                for definer in definers_in(text):
                    definers.setdefault(account_name(*definer), set()).add(section.name)
            elif LOCKED.encode() in text:
                locked.add(section.name)
        return locked, definers

    def _existing(self) -> list[User]:
        pairs = read_account_names(self.context, self.server)
        return [pair for pair in pairs if account_name(*pair) not in self.stale]

    def _read_live(self) -> list[AccountRights]:
        """Return the rights of the server's accounts. If they cannot be read, each may reach anything."""
        existing = self._existing()
        try:
            accounts = read_accounts(self.context, self.server, existing)
        except RunFailed:
            return [AccountRights(account_name(*pair), everywhere=True) for pair in existing]
        known = self._known
        return [
            rights_of(
                account.name,
                own_grants(account.name, account.grants),
                known,
                logs_in=account.host is not None and LOCKED not in account.create,
            )
            for account in accounts
        ]

    def _without_lockouts(self, plan: AccountPlan) -> AccountPlan:
        """Leave out the confined accounts that would change what the existing accounts may do.

        Every account is a member of PUBLIC. A locked account would reject the logins that it intercepts, so
        the account that gets them now becomes the definer in its place.
        """
        verdict = plan.verdict
        twins: dict[User, User] = {}
        for existing in self._existing() if verdict.confined else ():
            confined = map(split_account_name, verdict.confined)
            twins |= {new: existing for new in confined if intercepts(new, existing, loopback=True)}
        omitted = verdict.confined & {PUBLIC, *(account_name(*new) for new in twins)}
        verdict = replace(
            verdict,
            created=tuple(name for name in verdict.created if name not in omitted),
            confined=verdict.confined - omitted,
        )
        namesakes = {new: existing for new, existing in twins.items() if new[0] == existing[0]}
        return replace(plan, verdict=verdict, twins={**plan.twins, **namesakes})

    def _without_accounts(self, plan: AccountPlan, essential: Sequence[str]) -> AccountPlan:
        """Return `plan` for a login that cannot create accounts. The `essential` ones are lacks."""
        server = self.server
        remedy = "create it by hand, or restore again with a login that has CREATE USER and GRANT OPTION"
        lacks = [
            Lack(LackKind.LOGIN, name, f"{server.user} cannot create accounts", remedy) for name in essential
        ]
        warnings = plan.warnings
        if others := [name for name in plan.verdict.created if name not in essential]:
            warnings += (f"{server.user} cannot create the missing accounts: {some_of(others)}",)
        return replace(plan, verdict=AccessVerdict(), warnings=warnings, lacks=tuple(lacks))

    def _ungrantable(self, essential: Iterable[str], grants: Mapping[str, Sequence[str]]) -> list[Lack]:
        """Return a lack for each `essential` account if the login may grant nothing at all."""
        if any(" WITH GRANT OPTION" in line for line in self.server.privileges.grants):
            return []
        lacks = []
        for name in essential:
            if lines := [line for line in grants[name] if is_on(line, self._restored)]:
                lacks.append(refused_grants(name, lines, f"{self.server.user} lacks GRANT OPTION"))
        return lacks

    def with_owed(self, plan: AccountPlan, owed: OwedGrants) -> AccountPlan:
        """Add to `plan` what earlier restores have `owed` and is due now, and what this one will owe."""
        if self.server.scratch or not may_record(self.server):
            return plan
        accounts = self._read_owed_accounts(owed)
        to_come = catalog_of(self.source.manifest)["schemas"].keys() - self._restored - self._occupied
        grants: dict[str, list[str]] = {}
        waiting: dict[str, list[str]] = {}
        withheld = dict(plan.withheld)
        for account in accounts:
            name = account.name
            for line in owed.waiting.get(name, ()):
                (grants if is_on(line, self._restored) else waiting).setdefault(name, []).append(line)
            # Whoever has unlocked an account has decided about its rights.
            if name in owed.withheld and LOCKED in account.create:
                if self.options.original_is_gone:
                    grants.setdefault(name, []).extend(owed.withheld[name])
                else:
                    withheld[name] = owed.withheld[name]
        for name, lines in plan.grants.items():
            for line in lines:
                grant = Grant.of(line)
                must_wait = grant and grant.item and grant.among(to_come)
                (waiting if must_wait else grants).setdefault(name, []).append(line)
        later = OwedGrants(waiting, withheld)
        return replace(plan, grants=grants, withheld=withheld, owed=None if later == owed else later)

    def _read_owed_accounts(self, owed: OwedGrants) -> list[Account]:
        """Read the accounts that are `owed` something, as far as they still exist."""
        pairs = [] if owed == OwedGrants() else self._existing()
        pairs = [pair for pair in pairs if owed.of(account_name(*pair))]
        return read_accounts(self.context, self.server, pairs) if pairs else []
