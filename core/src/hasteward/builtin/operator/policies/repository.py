"""Convert a BackupRepository to a `RepositoryRequest` or a `NamedRepository`."""

from __future__ import annotations

import base64
import binascii
import os
import re

from hasteward.adapters.restic.location import backend_of, local_path, redact_location
from hasteward.adapters.stores.files import groups_for
from hasteward.adapters.stores.variables import credentials_for
from hasteward.builtin.init.once import ACCEPTED_ID
from hasteward.builtin.operator.policies import objects
from hasteward.builtin.operator.policies.kinds import REPOSITORIES, location_of
from hasteward.builtin.operator.policies.models import (
    RCLONE_PROGRAMS,
    BackupRepositoryStatus,
    Restic,
    SecretRef,
)
from hasteward.builtin.repositories.request import NamedRepository, RepositoryData, State
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.gaps import digest
from hasteward.domain.restic import ResticOptions
from hasteward.domain.saved import NotText, text_of
from hasteward.ports.kubernetes import SECRETS, ApiNotFound, Json, Kubernetes
from hasteward.ports.request import Access, PasswordSecret, RepositoryRequest

_NAME = re.compile("[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?")


def repository_request(kubernetes: Kubernetes, name: str, access: Access | None = None) -> RepositoryRequest:
    """Read the BackupRepository `name`, and the Secret with its credentials if it has one.

    The Secret with the password is read when the repository is opened, through `access`. Raises InvalidInput
    and the Api* errors.
    """
    return request_of(_get(kubernetes, name), kubernetes, access)


def request_of(body: Json, kubernetes: Kubernetes, access: Access | None = None) -> RepositoryRequest:
    """The same for a BackupRepository that was read before."""
    name, restic = str(body["metadata"]["name"]), objects.repository(body).restic
    credentials = restic.env_secret_ref
    return RepositoryRequest(
        restic.repository,
        PasswordSecret(_password_secret(restic), f"passwordSecretRef of BackupRepository {name}"),
        credentials=_credentials(kubernetes, credentials, name, backend_of(restic.repository)),
        access=access or Access(),
        name=location_of(name),
        claim=restic.volume_claim or "",
        options=ResticOptions(restic.options, restic.limit_upload, restic.limit_download),
        files=_files(kubernetes, restic.files_secret_ref, name, backend_of(restic.repository)),
        expected_ids=_expected_ids(body, restic.repository),
    )


def _expected_ids(body: Json, location: str) -> tuple[str, ...]:
    """The id that the operator has read at this location, and the id that a person has accepted instead."""
    status = body.get("status") or {}
    if not status.get("repositoryId") or status.get("locationDigest") != digest(redact_location(location)):
        return ()
    accepted = (body["metadata"].get("annotations") or {}).get(ACCEPTED_ID)
    return (status["repositoryId"], accepted) if accepted else (status["repositoryId"],)


def named_repository(body: Json, kubernetes: Kubernetes, access: Access) -> NamedRepository:
    """A BackupRepository for the hook `repositories`. No Secret is read yet."""
    name, location, secret = location_of(body["metadata"]["name"]), "", ""
    try:
        restic = objects.repository(body).restic
        location, secret = restic.repository, _password_secret(restic)
        state = _state(name, location, objects.repository_status(body))
    except HastewardError as error:
        state = RepositoryData(name, "", "", State.FAILED, error.message)
    return NamedRepository(name, location, lambda: request_of(body, kubernetes, access), secret, state)


def _state(name: str, location: str, status: BackupRepositoryStatus) -> RepositoryData | None:
    """What the operator has written; None if the repository must be opened to tell."""
    if status.ready is None:
        path, why = local_path(location), "it is a path in the cluster, and no operator reports its state"
        # unlike `Path.exists`, this does not raise for a folder that we may not enter
        is_here = path is None or os.access(path, os.F_OK)
        return None if is_here else RepositoryData(name, location, "", State.KNOWN, why)
    return RepositoryData(
        name=name,
        location=redact_location(location),
        id="",
        state=State.READY if status.ready else State.FAILED,
        reason=status.last_error or "",
        backups=status.snapshot_count,
        size=status.total_size,
        checked=status.last_check,
        damage_found=status.last_damage if status.damage else None,
    )


def _password_secret(restic: Restic) -> str:
    secret = restic.password_secret_ref
    return f"{secret.namespace}/{secret.name}/{secret.key}"


def _get(kubernetes: Kubernetes, name: str) -> Json:
    if not _NAME.fullmatch(name):
        raise InvalidInput(
            f"{name!r} cannot be the name of a BackupRepository",
            hint="hasteward get repositories",
            code="resource.missing",
        )
    try:
        return kubernetes.get(REPOSITORIES, "", name)
    except ApiNotFound as error:
        if error.code == "kubernetes.kind_unknown":
            raise objects.not_installed("BackupRepositories") from error
        there = _others(kubernetes)
        raise InvalidInput(
            f"there is no BackupRepository {name}",
            hint=f"there are: {', '.join(there)}" if there else "hasteward get repositories",
            code="resource.missing",
        ) from error


def _others(kubernetes: Kubernetes) -> list[str]:
    """The names of all BackupRepositories, for a hint; none if they cannot be listed."""
    try:
        return [str(one["metadata"]["name"]) for one in kubernetes.list(REPOSITORIES, "")]
    except HastewardError:
        return []


def _credentials(
    kubernetes: Kubernetes, secret: SecretRef | None, name: str, backend: str
) -> dict[str, str] | None:
    """The environment variables for the backend; None to use those of this process, which a cloud may set."""
    if secret is None or not backend:
        return None
    place, where = f"{secret.namespace}/{secret.name}", f"see envSecretRef of BackupRepository {name}"
    data = _data(kubernetes, secret, where)
    found = credentials_for(backend, data)
    for key in found:
        if re.fullmatch(f"RCLONE_(.*_)?({RCLONE_PROGRAMS})", key, re.IGNORECASE):
            text = f"key {key} of the Secret {place} would make rclone run a program"
            raise InvalidInput(text, hint=where, code="resource.invalid")
    if not found:
        keys = ", ".join(sorted(data)) or "none"
        raise InvalidInput(
            f"the Secret {place} has no variable that restic uses for {backend}; its keys are {keys}",
            hint=where,
            code="repository.no_credentials",
        )
    return {key: _text(value, f"key {key} of the Secret {place}", where) for key, value in found.items()}


def _files(kubernetes: Kubernetes, secret: SecretRef | None, name: str, backend: str) -> dict[str, str]:
    """The files for the backend. Other keys are ignored, so that one Secret can serve several."""
    if secret is None or not backend:
        return {}
    place, where = f"{secret.namespace}/{secret.name}", f"see filesSecretRef of BackupRepository {name}"
    data = {key: value for key, value in _data(kubernetes, secret, where).items() if value}
    groups = groups_for(backend)
    used = [key for group in groups if data.keys() & group for key in group]
    missing = " and ".join(key for key in used if key not in data)
    if missing or not used:
        wanted = missing or ", or ".join(map(" and ".join, groups))
        raise InvalidInput(
            f"the Secret {place} lacks {wanted}; its keys are {', '.join(sorted(data)) or 'none'}",
            hint=where,
            code="repository.no_credentials",
        )
    return {key: _text(data[key], f"key {key} of the Secret {place}", where) for key in used}


def _data(kubernetes: Kubernetes, secret: SecretRef, where: str) -> dict[str, str]:
    try:
        data = kubernetes.get(SECRETS, secret.namespace, secret.name).get("data") or {}
    except ApiNotFound:
        raise ApiNotFound(f"the Secret {secret.namespace}/{secret.name} does not exist", hint=where) from None
    return {key: str(value or "") for key, value in data.items()}


def _text(value: str, what: str, where: str) -> str:
    try:
        text = text_of(base64.b64decode(value, validate=True)).strip("\r\n")
    except (binascii.Error, NotText):
        text = "\0"
    if "\0" in text:
        # raised outside of `except`, because the cause would quote the secret
        raise InvalidInput(f"{what} is not text", hint=where, code="repository.no_credentials")
    return text
