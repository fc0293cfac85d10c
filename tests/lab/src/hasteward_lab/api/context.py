"""State shared by all parts of the API server."""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

from hasteward_lab.api.auth.identity import Authenticator
from hasteward_lab.api.auth.rbac import Authorizer
from hasteward_lab.api.catalog import Catalog
from hasteward_lab.faults import Call, FaultTable

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from hasteward_lab.api.auth.identity import User
    from hasteward_lab.api.resources import Resource
    from hasteward_lab.api.runtime import Runtime
    from hasteward_lab.api.store import Store


@dataclass
class AuditRecord:
    """One audit log entry; `code` is 0 until the response starts."""

    call: Call
    group: str = ""
    code: int = 0

    def to_json(self) -> dict[str, str | int]:
        """Serialize the record for the audit endpoint."""
        return {
            "user": self.call.user,
            "verb": self.call.verb,
            "group": self.group,
            "resource": self.call.resource,
            "subresource": self.call.subresource,
            "namespace": self.call.namespace,
            "name": self.call.name,
            "code": self.code,
        }


@dataclass
class ApiContext:
    """The state behind the API of one lab."""

    store: Store
    runtime: Runtime
    tokens: dict[str, User]
    lab_token: str
    faults: FaultTable = field(default_factory=FaultTable)
    audit: list[AuditRecord] = field(default_factory=list)
    # A file that also gets the audit records of the calls that RBAC denies, as lines of JSON; "" for none.
    denials_file: str = ""
    # True during a simulated restart: connections are aborted.
    away: bool = False
    # Additional endpoints under `/lab/`, by path; each maps a request body to a response body.
    extra: dict[str, Callable[[dict[str, Any]], Awaitable[Any]]] = field(default_factory=dict)
    # Validating webhooks by resource: called with the new and the old object, they raise to reject.
    webhooks: dict[Resource, Callable[[dict[str, Any], dict[str, Any] | None], None]] = field(
        default_factory=dict
    )
    authenticator: Authenticator = field(init=False)
    authorizer: Authorizer = field(init=False)
    catalog: Catalog = field(init=False)

    def __post_init__(self) -> None:
        self.authenticator = Authenticator(self.store, self.tokens, self.lab_token)
        self.authorizer = Authorizer(self.store)
        self.catalog = Catalog(self.store)

    def record_denial(self, record: AuditRecord) -> None:
        """Append the record to the file of denials, which outlasts the audit log and the lab."""
        if self.denials_file:
            with Path(self.denials_file).open("a", encoding="utf-8") as file:
                file.write(json.dumps(record.to_json()) + "\n")
