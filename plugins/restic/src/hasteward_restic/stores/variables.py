"""The environment variables with which the storage of a repository is reached. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from itertools import chain

from hasteward.adapters.secrets import SHORTEST

#: Of restic's own variables, only those for the connection and the storage format are passed on. Others would
#: change the meaning of a command: RESTIC_HOST, for example, would hide all snapshots. Passwords are passed
#: by file descriptor.
_RESTIC_PREFIX = "RESTIC_"
_PASSED_ON = (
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
ALL_CREDENTIALS = tuple(chain.from_iterable(_CREDENTIALS.values()))
#: what a cloud sets in a Pod instead of a secret: IRSA, Pod Identity and ECS, Azure's workload identity
_WORKLOAD_IDENTITY = (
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


def for_backend(given: Mapping[str, str]) -> dict[str, str]:
    """Return the environment without hasteward's settings and restic variables that would alter commands."""
    return {
        name: value
        for name, value in given.items()
        if not name.startswith((_RESTIC_PREFIX, "HASTEWARD_")) or name.startswith(_PASSED_ON)
    }


def with_credentials(given: Mapping[str, str], own: Mapping[str, str] | None) -> dict[str, str]:
    """Return the environment `given`, with its storage credentials replaced by the repository's `own`.

    None changes nothing. If `own` holds no secret, but only a region for example, the variables of the pod's
    cloud identity (such as IRSA) are kept, so that restic can still log in.
    """
    if own is None:
        return dict(given)
    environment = without_credentials(given)
    has_own_secret = any(_SECRET_NAME.search(name) for name in own)
    if not has_own_secret:
        environment |= {name: value for name, value in given.items() if name.startswith(_WORKLOAD_IDENTITY)}
    return environment | dict(own)


def without_credentials(given: Mapping[str, str]) -> dict[str, str]:
    """Return the environment without credentials of any backend, for a repository that has its own."""
    return {name: value for name, value in given.items() if not name.startswith(ALL_CREDENTIALS)}


def credentials_for(backend: str, given: Mapping[str, str]) -> dict[str, str]:
    """Return the credential variables of one backend (``s3``, ``rest``); a local directory has none."""
    prefixes = _CREDENTIALS.get(backend, ())
    return {name: value for name, value in given.items() if name.startswith(prefixes) and value}


def secrets_in(environment: Mapping[str, str]) -> list[str]:
    """Return the values of variables whose names mark them as secrets; no message may contain them."""
    return [
        value for name, value in environment.items() if _SECRET_NAME.search(name) and len(value) >= SHORTEST
    ]
