"""Parse custom resources as the API server returns them."""

from __future__ import annotations

from pydantic import ValidationError

from hasteward.domain.errors import InvalidInput
from hasteward.domain.suggestion import kubectl
from hasteward.ports.kubernetes import Json
from hasteward_operator.policies.models import (
    BackupPolicySpec,
    BackupRepositorySpec,
    BackupRepositoryStatus,
    Part,
    Retention,
)
from hasteward_operator.policies.rules import PolicySpec


def not_installed(kinds: str) -> InvalidInput:
    """Return the error for a CustomResourceDefinition that is not installed."""
    return InvalidInput(
        f"the API server does not know {kinds}: the CustomResourceDefinition is not installed",
        hint=kubectl("apply --server-side -k deploy/crds"),
        code="resource.not_installed",
    )


def policy(body: Json) -> BackupPolicySpec:
    """Parse the spec of a BackupPolicy, or raise InvalidInput with all invalid fields."""
    return read(BackupPolicySpec, "BackupPolicy", body, "spec")


def policy_spec(body: Json) -> PolicySpec:
    """Parse a BackupPolicy into the flat dataclass of `rules`, which does not depend on pydantic."""
    spec = policy(body)
    values = {name: getattr(spec, name) for name in BackupPolicySpec.model_fields if name != "retention"}
    retention_values = {name: getattr(spec.retention, name) for name in Retention.model_fields}
    return PolicySpec(**values, **retention_values)


def repository(body: Json) -> BackupRepositorySpec:
    """Parse the spec of a BackupRepository, or raise InvalidInput with all invalid fields."""
    return read(BackupRepositorySpec, "BackupRepository", body, "spec")


def repository_status(body: Json) -> BackupRepositoryStatus:
    """Parse the status of a BackupRepository, or raise InvalidInput."""
    return read(BackupRepositoryStatus, "BackupRepository", body, "status")


def read[P: Part](model: type[P], kind: str, body: Json, part: str) -> P:
    """Parse a `part` of an object (``spec`` or ``status``), or raise InvalidInput with all invalid fields."""
    try:
        return model.model_validate(body.get(part) or {})
    except ValidationError as error:
        problems = []
        for problem in error.errors():
            path = ".".join(str(step) for step in (part, *problem["loc"]))
            problems.append(f"{path}: {problem['msg']}")
        fields = "; ".join(problems)
        name = (body.get("metadata") or {}).get("name", "")
        hint = kubectl(f"edit {kind.lower()} {name}")
        raise InvalidInput(
            f"{kind} {name} cannot be used: {fields}", hint=hint, code="resource.invalid"
        ) from None
