"""Where restic finds its credentials for S3. Only variables and files are read; nothing is sent.

The order is restic's, not botocore's: variables of AWS, variables of MinIO, a profile in the credentials file
of AWS, an alias of MinIO's client, and at last the identity of the workload or the machine. A place that has
nothing, such as a profile that does not exist, is passed over.
"""

from __future__ import annotations

import configparser
import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from hasteward.domain.errors import InvalidInput
from hasteward_restic.stores.address import sts_endpoint

_ROLE = "RESTIC_AWS_ASSUME_ROLE_"
_SESSION = "hasteward"


@dataclass(frozen=True, slots=True)
class Keys:
    """A static access key with its secret, and optionally a session token."""

    id: str
    secret: str = field(repr=False)
    token: str = field(default="", repr=False)


@dataclass(frozen=True, slots=True)
class CredentialProcess:
    """The `credential_process` of a profile."""

    command: str = field(repr=False)


@dataclass(frozen=True, slots=True)
class Role:
    """A role to assume at the STS `endpoint`. `parameters` are those of the request."""

    endpoint: str
    region: str
    parameters: Mapping[str, str] = field(repr=False)


@dataclass(frozen=True, slots=True)
class WebIdentity:
    """A role for the token in a file, as with IRSA."""

    token_file: str
    role: Role


@dataclass(frozen=True, slots=True)
class ContainerAgent:
    """The agent of ECS or of EKS Pod Identity."""


@dataclass(frozen=True, slots=True)
class InstanceMetadata:
    """The metadata service of the machine."""


Source = Keys | CredentialProcess | WebIdentity | ContainerAgent | InstanceMetadata


def source_of(environment: Mapping[str, str]) -> Source:
    """Return the source of S3 credentials that restic would use. Raise InvalidInput for half a key pair."""
    if (
        source := _from_variables(environment)
        or _from_aws_profile(environment)
        or _from_minio_alias(environment)
    ):
        return source
    if file := environment.get("AWS_WEB_IDENTITY_TOKEN_FILE"):
        region = environment.get("AWS_REGION", "")
        parameters = {
            "RoleArn": environment.get("AWS_ROLE_ARN", ""),
            "RoleSessionName": environment.get("AWS_ROLE_SESSION_NAME") or _SESSION,
        }
        return WebIdentity(file, Role(sts_endpoint(region), region, parameters))
    has_agent = any(environment.get(f"AWS_CONTAINER_CREDENTIALS_{kind}_URI") for kind in ("RELATIVE", "FULL"))
    return ContainerAgent() if has_agent else InstanceMetadata()


def role_of(environment: Mapping[str, str]) -> Role | None:
    """Return the role that restic assumes according to RESTIC_AWS_ASSUME_ROLE_*, or None."""
    settings = {
        name.removeprefix(_ROLE): value for name, value in environment.items() if name.startswith(_ROLE)
    }
    if not settings.get("ARN"):
        return None
    region = settings.get("REGION") or environment.get("AWS_DEFAULT_REGION", "")
    parameters = {
        "RoleArn": settings["ARN"],
        "RoleSessionName": settings.get("SESSION_NAME") or _SESSION,
        "ExternalId": settings.get("EXTERNAL_ID", ""),
        "Policy": settings.get("POLICY", ""),
    }
    endpoint = settings.get("STS_ENDPOINT") or sts_endpoint(region)
    return Role(endpoint, region, {name: value for name, value in parameters.items() if value})


def _from_variables(environment: Mapping[str, str]) -> Keys | None:
    """Return the keys in the variables of AWS or else MinIO. Raise InvalidInput for half an AWS key pair."""

    def first(*names: str) -> str:
        for name in names:
            if value := environment.get(name):
                return value
        return ""

    key = first("AWS_ACCESS_KEY_ID", "AWS_ACCESS_KEY")
    secret = first("AWS_SECRET_ACCESS_KEY", "AWS_SECRET_KEY")
    if key and secret:
        return Keys(key, secret, first("AWS_SESSION_TOKEN"))
    if key or secret:
        raise InvalidInput(
            "only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY is set",
            hint="set both",
            code="repository.no_credentials",
        )
    for key_name, secret_name in (
        ("MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD"),
        ("MINIO_ACCESS_KEY", "MINIO_SECRET_KEY"),
    ):
        if environment.get(key_name) and environment.get(secret_name):
            return Keys(environment[key_name], environment[secret_name])
    return None


def _from_aws_profile(environment: Mapping[str, str]) -> Keys | CredentialProcess | None:
    """Return the keys or the credential process of the selected profile in AWS's credentials file."""
    profiles = configparser.ConfigParser(interpolation=None, strict=False, inline_comment_prefixes=("#", ";"))
    text = _read_config_file(environment, "AWS_SHARED_CREDENTIALS_FILE", ".aws/credentials")
    try:
        # Go's parser ignores indentation, and accepts lines before the first section
        profiles.read_string("\n".join(["[ ]", *map(str.strip, text.splitlines())]))
        profile = profiles[environment.get("AWS_PROFILE") or "default"]
    except configparser.Error, KeyError:
        return None
    key, secret, token = (
        profile.get(f"aws_{name}", "").strip("\"'")
        for name in ("access_key_id", "secret_access_key", "session_token")
    )
    if key and secret:
        return Keys(key, secret, token)
    command = profile.get("credential_process")
    return CredentialProcess(command) if command else None


def _from_minio_alias(environment: Mapping[str, str]) -> Keys | None:
    """Return the keys of the selected alias in the configuration of MinIO's client, or None."""
    try:
        config = json.loads(
            _read_config_file(environment, "MINIO_SHARED_CREDENTIALS_FILE", ".mc/config.json")
        )
        section = "aliases" if config.get("version") == "10" else "hosts"
        alias = config[section][environment.get("MINIO_ALIAS") or "s3"]
        keys = Keys(alias["accessKey"], alias["secretKey"])
    except ValueError, KeyError, TypeError, AttributeError, RecursionError:
        return None
    return keys if keys.id and keys.secret else None


def _read_config_file(environment: Mapping[str, str], variable: str, in_home: str) -> str:
    """Read the file that `variable` names, by default `in_home` below HOME. Return "" if that fails."""
    home = environment.get("HOME")
    name = environment.get(variable)
    if not name and home:
        name = f"{home}/{in_home}"
    try:
        return Path(name).read_text("utf-8-sig", "replace") if name else ""
    except OSError:
        return ""
