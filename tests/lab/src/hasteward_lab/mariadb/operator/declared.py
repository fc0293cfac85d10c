"""Reconciles User, Grant and Database objects: their SQL statements and finalizers."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from hasteward_lab.api.resources import SECRETS, STATEFUL_SETS
from hasteward_lab.mariadb import sql
from hasteward_lab.mariadb.kinds import DATABASES, GRANTS, USERS
from hasteward_lab.mariadb.operator import conditions
from hasteward_lab.waking import woken

if TYPE_CHECKING:
    from hasteward_lab.api.resources import Resource
    from hasteward_lab.api.store import Event
    from hasteward_lab.mariadb.operator.desk import Desk

Object = dict[str, Any]

#: in dependency order
KINDS = (DATABASES, USERS, GRANTS)
_REQUEUE = 30.0
_RETRY_DELAY = 1.0
# Lower bounds for requeues: every pass writes, and every member has to apply that.
_MIN_REQUEUE, _MIN_RETRY_DELAY = 10.0, 0.2


class Declared:
    """Periodically applies the declared objects to the server, even while the MariaDB is suspended."""

    def __init__(self, desk: Desk) -> None:
        self._desk = desk
        self._wake = asyncio.Event()
        desk.store.on_change(self._on_change)

    async def run(self) -> None:
        """Reconcile until the operator stops, retrying sooner while any object is unfinished."""
        while True:
            self._wake.clear()
            done = []
            for kind in KINDS:
                for item in self._list_objects(kind):
                    done.append(await self._reconcile_object(kind, item))
            if all(done):
                delay = max(_REQUEUE * self._desk.scale, _MIN_REQUEUE)
            else:
                delay = max(_RETRY_DELAY * self._desk.scale, _MIN_RETRY_DELAY)
            await woken(self._wake, delay)

    def _list_objects(self, kind: Resource) -> list[Object]:
        return self._desk.store.listing(kind, self._desk.names.namespace)

    def _on_change(self, event: Event) -> None:
        if event.resource in {*KINDS, SECRETS, STATEFUL_SETS}:
            self._wake.set()

    async def _reconcile_object(self, kind: Resource, item: Object) -> bool:
        """Reconcile one object; True if nothing is left to do."""
        mariadb = self._desk.mariadb()
        referenced_name = item["spec"]["mariaDbRef"]["name"]
        if mariadb is not None and referenced_name != self._desk.names.cluster:
            mariadb = None
        if "deletionTimestamp" in item["metadata"]:
            return await self._finalize(kind, item, mariadb)
        if mariadb is None:
            message = f'mariadbs.k8s.mariadb.com "{referenced_name}" not found'
            self._modify(kind, item, lambda stored: _mark_failed(stored, message))
            return False
        if not self._are_all_pods_ready(mariadb):
            return False
        try:
            await self._execute_all(mariadb, await self._apply_statements(kind, item, mariadb))
        except sql.SqlError as error:
            message = f"Error creating {item['metadata']['name']}: {error}"
            self._modify(kind, item, lambda stored: _mark_failed(stored, message))
            return False
        self._modify(kind, item, lambda stored: _mark_created(kind, stored, item["spec"]))
        return True

    async def _finalize(self, kind: Resource, item: Object, mariadb: Object | None) -> bool:
        """Drop a deleted object from the server and remove its finalizer. Return False to be retried.

        Nothing is dropped if cleanupPolicy forbids it, or if the MariaDB is gone or being deleted.
        """
        if mariadb is not None and "deletionTimestamp" not in mariadb["metadata"]:
            if not self._are_all_pods_ready(mariadb):
                return False
            if item["spec"].get("cleanupPolicy", "Delete") == "Delete":
                try:
                    await self._execute_all(mariadb, await self._drop_statements(kind, item, mariadb))
                except sql.SqlError:
                    return False
        self._modify(kind, item, lambda stored: _remove_finalizer(kind, stored))
        return True

    def _are_all_pods_ready(self, mariadb: Object) -> bool:
        ready = (self._desk.stateful_set() or {}).get("status", {}).get("readyReplicas", 0)
        return bool(ready == int(mariadb["spec"]["replicas"]))

    def _modify(self, kind: Resource, item: Object, change: Callable[[Object], None]) -> None:
        meta = item["metadata"]
        self._desk.store.modify(kind, meta["namespace"], meta["name"], change)

    # --- statements -----------------------------------------------------------------------------------

    async def _execute_all(self, mariadb: Object, statements: list[str]) -> None:
        for statement in statements:
            await self._query(mariadb, statement)

    async def _query(self, mariadb: Object, statement: str) -> list[tuple[str, ...]]:
        """Run a statement on the primary as root."""
        primary = mariadb.get("status", {}).get("currentPrimary") or self._desk.names.pod(0)
        address = self._desk.kubelet.address(self._desk.names.namespace, primary)
        if address is None:
            raise sql.SqlError("no route to host")
        return await asyncio.to_thread(
            sql.query, address, self._desk.password(mariadb), statement, patience=5.0
        )

    async def _apply_statements(self, kind: Resource, item: Object, mariadb: Object) -> list[str]:
        """Return the SQL that brings the server in line with a Database, User or Grant object."""
        spec = item["spec"]
        name = spec.get("name") or item["metadata"]["name"]
        if kind is DATABASES:
            options = f"CHARACTER SET {spec['characterSet']} COLLATE {spec['collate']}"
            return [f"CREATE DATABASE IF NOT EXISTS {_quote_identifier(name)} {options}"]
        if kind is USERS:
            return await self._user_statements(spec, name, mariadb)
        desired = spec["privileges"]
        current = item.get("status", {}).get("currentPrivileges", [])
        removed = [privilege for privilege in current if privilege not in desired]
        statements = []
        if removed:
            statements.append(f"REVOKE {', '.join(removed)} ON {_grant_scope(spec)} FROM {_grantee(spec)}")
        option = " WITH GRANT OPTION" if spec["grantOption"] else ""
        statements.append(f"GRANT {', '.join(desired)} ON {_grant_scope(spec)} TO {_grantee(spec)}{option}")
        return statements

    async def _user_statements(self, spec: Object, name: str, mariadb: Object) -> list[str]:
        """Return the SQL that creates or updates a user. A new user without a password is locked."""
        account = _account(name, spec)
        limits = f"WITH MAX_USER_CONNECTIONS {spec['maxUserConnections']}"
        reference = spec.get("passwordSecretKeyRef")
        if not reference:
            if await self._user_exists(mariadb, name, spec):
                return []
            create_locked = f"CREATE USER IF NOT EXISTS {account} {limits} ACCOUNT LOCK PASSWORD EXPIRE"
            return [f"DROP USER IF EXISTS {account}", create_locked]
        password = self._desk.secret(reference["name"], reference["key"])
        if not password:
            raise sql.SqlError(f'error reading user password secret: Secret "{reference["name"]}" not found')
        definition = f"{account} IDENTIFIED BY {_quote_literal(password)} {limits}"
        if await self._user_exists(mariadb, name, spec):
            return [f"ALTER USER {definition}"]
        return [f"DROP USER IF EXISTS {account}", f"CREATE USER IF NOT EXISTS {definition}"]

    async def _drop_statements(self, kind: Resource, item: Object, mariadb: Object) -> list[str]:
        """Return the SQL that removes a Database, User or Grant from the server."""
        spec = item["spec"]
        name = item["spec"].get("name") or item["metadata"]["name"]
        if kind is DATABASES:
            return [f"DROP DATABASE IF EXISTS {_quote_identifier(name)}"]
        if kind is USERS:
            return [f"DROP USER IF EXISTS {_account(name, spec)}"]
        if not await self._user_exists(mariadb, spec["username"], spec):
            return []
        privileges = list(spec["privileges"])
        if spec["grantOption"]:
            privileges.append("GRANT OPTION")
        return [f"REVOKE {', '.join(privileges)} ON {_grant_scope(spec)} FROM {_grantee(spec)}"]

    async def _user_exists(self, mariadb: Object, name: str, spec: Object) -> bool:
        where = f"user = {_quote_literal(name)} AND host = {_quote_literal(spec.get('host') or '%')}"
        query = f"SELECT 1 FROM mysql.user WHERE {where}"  # noqa: S608 - quoted above
        return bool(await self._query(mariadb, query))


def _finalizer_name(kind: Resource) -> str:
    return f"{kind.kind.lower()}.{kind.group}/finalizer"


def _remove_finalizer(kind: Resource, item: Object) -> None:
    finalizers = item["metadata"].get("finalizers", [])
    item["metadata"]["finalizers"] = [name for name in finalizers if name != _finalizer_name(kind)]


def _mark_failed(item: Object, text: str) -> None:
    conditions.ready(item.setdefault("status", {}), "False", "Failed", text)


def _mark_created(kind: Resource, item: Object, spec: Object) -> None:
    """Mark an object as Ready, add its finalizer, and record the privileges that a Grant has given."""
    status = item.setdefault("status", {})
    finalizer = _finalizer_name(kind)
    conditions.ready(status, "True", "Created", "Created")
    if kind is GRANTS:
        status["currentPrivileges"] = list(spec["privileges"])
    if finalizer not in item["metadata"].get("finalizers", []):
        item["metadata"]["finalizers"] = [*item["metadata"].get("finalizers", []), finalizer]


def _quote_literal(word: str) -> str:
    return "'" + word.replace("\\", "\\\\").replace("'", "''") + "'"


def _quote_identifier(word: str) -> str:
    return word if word == "*" else "`" + word.replace("`", "``") + "`"


def _account(name: str, spec: Object) -> str:
    return f"{_quote_literal(name)}@{_quote_literal(spec.get('host') or '%')}"


def _grantee(spec: Object) -> str:
    return _account(spec["username"], spec)


def _grant_scope(spec: Object) -> str:
    return f"{_quote_identifier(spec['database'])}.{_quote_identifier(spec['table'])}"
