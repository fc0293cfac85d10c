"""Parse custom resources as the API server returns them."""

from __future__ import annotations

from typing import TypeVar

from pydantic import ValidationError

from hasteward.builtin.operator.policies.models import (
    BackupPolicySpec,
    BackupRepositorySpec,
    BackupRepositoryStatus,
    Part,
    Retention,
)
from hasteward.builtin.operator.policies.rules import PolicySpec
from hasteward.domain.errors import InvalidInput
from hasteward.ports.kubernetes import Json

P = TypeVar("P", bound=Part)


def not_installed(kinds: str) -> InvalidInput:
    """The error if the CustomResourceDefinition is missing."""
    return InvalidInput(
        f"the API server does not know {kinds}: the CustomResourceDefinition is not installed",
        hint="kubectl apply --server-side -k deploy/crds",
        code="resource.not_installed",
    )


def policy(body: Json) -> BackupPolicySpec:
    """The spec of a BackupPolicy. Raises InvalidInput with all invalid fields."""
    return read(BackupPolicySpec, "BackupPolicy", body, "spec")


def policy_spec(body: Json) -> PolicySpec:
    """The same for `hasteward.builtin.operator.policies.rules`, which does not depend on pydantic."""
    spec = policy(body)
    values = {name: getattr(spec, name) for name in BackupPolicySpec.model_fields if name != "retention"}
    return PolicySpec(**values, **{name: getattr(spec.retention, name) for name in Retention.model_fields})


def repository(body: Json) -> BackupRepositorySpec:
    """The spec of a BackupRepository. Raises InvalidInput with all invalid fields."""
    return read(BackupRepositorySpec, "BackupRepository", body, "spec")


def repository_status(body: Json) -> BackupRepositoryStatus:
    """The status of a BackupRepository. Raises InvalidInput."""
    return read(BackupRepositoryStatus, "BackupRepository", body, "status")


def read(model: type[P], kind: str, body: Json, part: str) -> P:
    """The spec or the status of an object. Raises InvalidInput with all invalid fields."""
    try:
        return model.model_validate(body.get(part) or {})
    except ValidationError as error:
        fields = "; ".join(
            f"{'.'.join(map(str, (part, *one['loc'])))}: {one['msg']}" for one in error.errors()
        )
        name = (body.get("metadata") or {}).get("name", "")
        hint = f"kubectl edit {kind.lower()} {name}"
        raise InvalidInput(
            f"{kind} {name} cannot be used: {fields}", hint=hint, code="resource.invalid"
        ) from None
