"""The environment variables, cache and temporary directory of restic."""

from __future__ import annotations

import os
import re
import tempfile
from collections.abc import Mapping
from pathlib import Path

from hasteward.adapters.secrets import SHORTEST
from hasteward.domain.errors import DependencyError

#: Of restic's own variables, only those for the connection and the storage format are passed on. Others would
#: change the meaning of a command: RESTIC_HOST, for example, would hide all snapshots. Passwords are passed
#: by file descriptor.
_OWN = "RESTIC_"
_LEADING = (
    "RESTIC_REST_",
    "RESTIC_AWS_",
    "RESTIC_CACERT",
    "RESTIC_TLS_CLIENT_CERT",
    "RESTIC_HTTP_USER_AGENT",
    "RESTIC_KEY_HINT",
    "RESTIC_FEATURES",
    "RESTIC_CACHE_DIR",
    "RESTIC_COMPRESSION",
    "RESTIC_PACK_SIZE",
    "RESTIC_READ_CONCURRENCY",
)
_SECRET_NAME = re.compile(r"SECRET|PASSWORD|TOKEN|ACCOUNT_KEY|_KEY$|_PASS$|_PASSCODE$|_SAS$")
#: the variables with credentials for each backend, by the prefix of its locations
_CREDENTIALS = {
    "rest": ("RESTIC_REST_",),
    # not all of MINIO_: Kubernetes sets MINIO_PORT and others for a Service of that name
    "s3": (
        "AWS_",
        "RESTIC_AWS_",
        "MINIO_ROOT_",
        "MINIO_ACCESS_",
        "MINIO_SECRET_",
        "MINIO_SHARED_",
        "MINIO_ALIAS",
    ),
    "b2": ("B2_",),
    "azure": ("AZURE_",),
    "gs": ("GOOGLE_",),
    "swift": ("OS_", "ST_"),
    "rclone": ("RCLONE_",),
}
_ALL_CREDENTIALS = tuple(prefix for prefixes in _CREDENTIALS.values() for prefix in prefixes)
#: what a cloud sets in a Pod instead of a secret: IRSA, Pod Identity and ECS, Azure's workload identity
_WORKLOAD = (
    "AWS_ROLE_",
    "AWS_WEB_IDENTITY_",
    "AWS_CONTAINER_",
    "AWS_REGION",
    "AWS_EC2_METADATA_",
    "AZURE_CLIENT_ID",
    "AZURE_TENANT_ID",
    "AZURE_FEDERATED_",
    "AZURE_AUTHORITY_",
)
#: a backend's credentials are passed on even if one of them equals the repository's password
_BACKENDS = ("RESTIC_", *_ALL_CREDENTIALS)
SHORTEST_SECRET = SHORTEST


def child_environment(given: Mapping[str, str], location: str, password: str) -> dict[str, str]:
    """Restic's environment. A variable that holds the password is left out, unless a backend needs it."""
    environment = {
        name: value
        for name, value in for_backend(given).items()
        if value.strip() != password.strip() or name.startswith(_BACKENDS)
    }
    environment["RESTIC_REPOSITORY"] = location
    environment["RESTIC_PROGRESS_FPS"] = "0.1"
    # restic reads --time in its local time zone
    environment["TZ"] = "UTC"
    environment.setdefault("PATH", os.defpath)
    return environment


def for_backend(given: Mapping[str, str]) -> dict[str, str]:
    """The variables with which a backend is reached. Settings of hasteward are not passed on."""
    return {
        name: value
        for name, value in given.items()
        if not name.startswith((_OWN, "HASTEWARD_")) or name.startswith(_LEADING)
    }


def with_credentials(given: Mapping[str, str], own: Mapping[str, str] | None) -> dict[str, str]:
    """The environment for a repository whose `own` variables replace the credentials in `given`.

    If they hold no secret, only a region or an account's name for example, the workload's identity stays.
    """
    if own is None:
        return dict(given)
    kept = () if any(_SECRET_NAME.search(name) for name in own) else _WORKLOAD
    identity = {name: value for name, value in given.items() if name.startswith(kept)}
    return without_credentials(given) | identity | dict(own)


def without_credentials(given: Mapping[str, str]) -> dict[str, str]:
    """The environment without credentials of any backend, for a repository that has its own."""
    return {name: value for name, value in given.items() if not name.startswith(_ALL_CREDENTIALS)}


def credentials_for(backend: str, given: Mapping[str, str]) -> dict[str, str]:
    """The variables in `given` for one backend (``s3``, ``rest``); a local directory has none."""
    prefixes = _CREDENTIALS.get(backend, ())
    return {name: value for name, value in given.items() if name.startswith(prefixes) and value}


def secrets_in(environment: Mapping[str, str]) -> list[str]:
    """The values of variables whose names mark them as secrets; no message may contain them."""
    return [
        value
        for name, value in environment.items()
        if _SECRET_NAME.search(name) and len(value) >= SHORTEST_SECRET
    ]


def cache_usable(environment: Mapping[str, str]) -> bool:
    """Whether restic can use a cache. Without HOME, as in a scratch image, it needs --no-cache."""
    if directory := environment.get("RESTIC_CACHE_DIR"):
        cache = Path(directory)
    elif directory := environment.get("XDG_CACHE_HOME"):
        cache = Path(directory) / "restic"
    elif directory := environment.get("HOME"):
        cache = Path(directory) / ".cache" / "restic"
    else:
        return False
    return can_make(cache)


def can_make(directory: Path) -> bool:
    """Whether the directory is writable, or can be created."""
    for candidate in (directory, *directory.parents):
        if candidate.exists():
            return candidate.is_dir() and os.access(candidate, os.W_OK | os.X_OK)
    return False


def temporary_directory(environment: Mapping[str, str]) -> str:
    """A writable directory for restic's temporary files, even in an image without /tmp."""
    candidates = [environment.get("TMPDIR", "/tmp"), "/tmp", "/var/tmp"]  # noqa: S108 (restic's own default)
    candidates += [
        environment[name] for name in ("RESTIC_CACHE_DIR", "XDG_CACHE_HOME") if name in environment
    ]
    candidates += ["/dev/shm"]  # noqa: S108 (the last resort: memory)
    for directory in candidates:
        try:
            with tempfile.TemporaryFile(dir=directory):
                return directory
        except OSError:
            continue
    raise DependencyError(
        "there is no writable directory for temporary files, which restic needs for a backup",
        hint="set TMPDIR to a directory that can be written",
        code="restic.no_temp",
    )
