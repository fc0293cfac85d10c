"""Convert a BackupRepository to a `RepositoryRequest` or a `NamedRepository`."""

from __future__ import annotations

import base64
import binascii
import os
import re

from hasteward.adapters.location import backend_of, local_path, redact_location
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.restic_options import ResticOptions
from hasteward.domain.snapshots.gaps import digest
from hasteward.domain.suggestion import Suggestion
from hasteward.domain.text import NotText, text_of
from hasteward.ports.kubernetes import SECRETS, ApiNotFound, Json, Kubernetes
from hasteward.ports.request import Access, PasswordSecret, RepositoryRequest
from hasteward_commands.init.creation_record import ACCEPTED_ID
from hasteward_commands.repositories.request import State
from hasteward_commands.repositories.results import NamedRepository, RepositoryData
from hasteward_operator.policies import objects
from hasteward_operator.policies.kinds import REPOSITORIES, location_of
from hasteward_operator.policies.models import (
    RCLONE_PROGRAMS,
    BackupRepositoryStatus,
    Restic,
    SecretRef,
)
from hasteward_restic.stores.files import groups_for
from hasteward_restic.stores.variables import credentials_for

_NAME = re.compile("[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?")


def repository_request(kubernetes: Kubernetes, name: str, access: Access | None = None) -> RepositoryRequest:
    """Read the BackupRepository `name`, and the Secret with its credentials if it has one.

    The Secret with the password is read when the repository is opened, through `access`. Raises InvalidInput
    and the Api* errors.
    """
    return request_of(_read_object(kubernetes, name), kubernetes, access)


def request_of(body: Json, kubernetes: Kubernetes, access: Access | None = None) -> RepositoryRequest:
    """Return the request for opening a BackupRepository, with the credentials and files from its Secrets.

    The Secret with the password is read later through `access`, when the repository is opened.
    """
    name = str(body["metadata"]["name"])
    restic = objects.repository(body).restic
    credentials = restic.env_secret_ref
    return RepositoryRequest(
        restic.repository,
        PasswordSecret(_password_secret(restic), f"passwordSecretRef of BackupRepository {name}"),
        credentials=_read_credentials(kubernetes, credentials, name, backend_of(restic.repository)),
        access=access or Access(),
        name=location_of(name),
        claim=restic.volume_claim or "",
        options=ResticOptions(restic.options, restic.limit_upload, restic.limit_download),
        files=_read_files(kubernetes, restic.files_secret_ref, name, backend_of(restic.repository)),
        expected_ids=_expected_ids(body, restic.repository),
    )


def _expected_ids(body: Json, location: str) -> tuple[str, ...]:
    """Return the restic ids that the BackupRepository `body` may have, so that a replacement is noticed.

    These are the id that the operator has read at `location`, and the id that a person has accepted in its
    place. If no id was read at this location yet, return (), which allows any id.
    """
    status = body.get("status") or {}
    if not status.get("repositoryId") or status.get("locationDigest") != digest(redact_location(location)):
        return ()
    accepted = (body["metadata"].get("annotations") or {}).get(ACCEPTED_ID)
    return (status["repositoryId"], accepted) if accepted else (status["repositoryId"],)


def named_repository(body: Json, kubernetes: Kubernetes, access: Access) -> NamedRepository:
    """Describe a BackupRepository for the hook `repositories`, without reading any Secret yet."""
    name = location_of(body["metadata"]["name"])
    location = ""
    secret = ""
    try:
        restic = objects.repository(body).restic
        location = restic.repository
        secret = _password_secret(restic)
        state = _published_state(name, location, objects.repository_status(body))
    except HastewardError as error:
        state = RepositoryData(name, "", "", State.FAILED, error.message)
    return NamedRepository(name, location, lambda: request_of(body, kubernetes, access), secret, state)


def _published_state(name: str, location: str, status: BackupRepositoryStatus) -> RepositoryData | None:
    """Return the state that the operator has published, or None if the repository must be opened to tell.

    If nothing is published and the repository is a path that this machine lacks, it cannot be opened either.
    Its state is then "known".
    """
    if status.ready is None:
        path = local_path(location)
        # Unlike `Path.exists`, `os.access` does not raise for a folder that we may not enter.
        if path is None or os.access(path, os.F_OK):
            return None
        why = "it is a path in the cluster, and no operator reports its state"
        return RepositoryData(name, location, "", State.KNOWN, why)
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
    """Return where the repository's password is kept, as ``NAMESPACE/SECRET/KEY``."""
    secret = restic.password_secret_ref
    return f"{secret.namespace}/{secret.name}/{secret.key}"


def _read_object(kubernetes: Kubernetes, name: str) -> Json:
    """Read the BackupRepository `name`. If there is none, raise InvalidInput with the existing names."""
    if not _NAME.fullmatch(name):
        raise InvalidInput(
            f"{name!r} cannot be the name of a BackupRepository",
            hint=Suggestion("get repositories"),
            code="resource.missing",
        )
    try:
        return kubernetes.get(REPOSITORIES, "", name)
    except ApiNotFound as error:
        if error.code == "kubernetes.kind_unknown":
            raise objects.not_installed("BackupRepositories") from error
        existing = _existing_names(kubernetes)
        raise InvalidInput(
            f"there is no BackupRepository {name}",
            hint=f"there are: {', '.join(existing)}" if existing else Suggestion("get repositories"),
            code="resource.missing",
        ) from error


def _existing_names(kubernetes: Kubernetes) -> list[str]:
    """Return the names of all BackupRepositories for a hint, or [] if they cannot be listed."""
    try:
        return [str(body["metadata"]["name"]) for body in kubernetes.list(REPOSITORIES, "")]
    except HastewardError:
        return []


def _read_credentials(
    kubernetes: Kubernetes, secret: SecretRef | None, name: str, backend: str
) -> dict[str, str] | None:
    """Read the backend's environment variables from the Secret of the BackupRepository `name`.

    Return None to use the variables of this process, which a cloud may have set. Raise InvalidInput if the
    Secret has no variable for the backend, or one that would make rclone run a program.
    """
    if secret is None or not backend:
        return None
    place = f"{secret.namespace}/{secret.name}"
    hint = f"see envSecretRef of BackupRepository {name}"
    data = _read_secret(kubernetes, secret, hint)
    variables = credentials_for(backend, data)
    for key in variables:
        if re.fullmatch(f"RCLONE_(.*_)?({RCLONE_PROGRAMS})", key, re.IGNORECASE):
            text = f"key {key} of the Secret {place} would make rclone run a program"
            raise InvalidInput(text, hint=hint, code="resource.invalid")
    if not variables:
        keys = ", ".join(sorted(data)) or "none"
        raise InvalidInput(
            f"the Secret {place} has no variable that restic uses for {backend}; its keys are {keys}",
            hint=hint,
            code="repository.no_credentials",
        )
    return {
        key: _decode_text(value, f"key {key} of the Secret {place}", hint) for key, value in variables.items()
    }


def _read_files(kubernetes: Kubernetes, secret: SecretRef | None, name: str, backend: str) -> dict[str, str]:
    """Read the backend's files from the Secret of the BackupRepository `name`.

    Files come in groups, such as a certificate and its key. Raise InvalidInput if the Secret has no group, or
    only a part of one. Other keys are ignored, so that one Secret can serve several backends.
    """
    if secret is None or not backend:
        return {}
    place = f"{secret.namespace}/{secret.name}"
    hint = f"see filesSecretRef of BackupRepository {name}"
    data = {key: value for key, value in _read_secret(kubernetes, secret, hint).items() if value}
    groups = groups_for(backend)
    required: list[str] = []
    for group in groups:
        if any(key in data for key in group):
            required += group
    missing = " and ".join(key for key in required if key not in data)
    if missing or not required:
        wanted = missing or ", or ".join(" and ".join(group) for group in groups)
        raise InvalidInput(
            f"the Secret {place} lacks {wanted}; its keys are {', '.join(sorted(data)) or 'none'}",
            hint=hint,
            code="repository.no_credentials",
        )
    return {key: _decode_text(data[key], f"key {key} of the Secret {place}", hint) for key in required}


def _read_secret(kubernetes: Kubernetes, secret: SecretRef, hint: str) -> dict[str, str]:
    """Return the values of a Secret, still in base64. If it is missing, raise ApiNotFound with `hint`."""
    try:
        data = kubernetes.get(SECRETS, secret.namespace, secret.name).get("data") or {}
    except ApiNotFound:
        raise ApiNotFound(f"the Secret {secret.namespace}/{secret.name} does not exist", hint=hint) from None
    return {key: str(value or "") for key, value in data.items()}


def _decode_text(value: str, what: str, hint: str) -> str:
    """Decode a base64 value of a Secret. Raise InvalidInput, naming the value as `what`, if it is binary."""
    try:
        text = text_of(base64.b64decode(value, validate=True)).strip("\r\n")
    except binascii.Error, NotText:
        text = None
    if text is None or "\0" in text:
        # This is raised outside of `except`, because the cause would quote the secret.
        raise InvalidInput(f"{what} is not text", hint=hint, code="repository.no_credentials")
    return text
