"""Where restic finds its credentials for S3. Only files are read here; `client.py` does the asking.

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

from hasteward.adapters.stores.address import sts_endpoint
from hasteward.domain.errors import InvalidInput

_ROLE = "RESTIC_AWS_ASSUME_ROLE_"
_SESSION = "hasteward"


@dataclass(frozen=True, slots=True)
class Keys:
    """Credentials that are given as they are."""

    id: str
    secret: str = field(repr=False)
    token: str = field(default="", repr=False)


@dataclass(frozen=True, slots=True)
class Process:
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
class Machine:
    """The metadata service of the machine."""


Source = Keys | Process | WebIdentity | ContainerAgent | Machine


def source_of(environment: Mapping[str, str]) -> Source:
    """The first place that has credentials. Raises InvalidInput for a key without its secret."""
    if found := _variables(environment) or _profile(environment) or _alias(environment):
        return found
    if file := environment.get("AWS_WEB_IDENTITY_TOKEN_FILE"):
        region = environment.get("AWS_REGION", "")
        parameters = {
            "RoleArn": environment.get("AWS_ROLE_ARN", ""),
            "RoleSessionName": environment.get("AWS_ROLE_SESSION_NAME") or _SESSION,
        }
        return WebIdentity(file, Role(sts_endpoint(region), region, parameters))
    agent = any(environment.get(f"AWS_CONTAINER_CREDENTIALS_{kind}_URI") for kind in ("RELATIVE", "FULL"))
    return ContainerAgent() if agent else Machine()


def role_of(environment: Mapping[str, str]) -> Role | None:
    """The role that restic assumes with the credentials it has found."""
    said = {name.removeprefix(_ROLE): value for name, value in environment.items() if name.startswith(_ROLE)}
    if not said.get("ARN"):
        return None
    region = said.get("REGION") or environment.get("AWS_DEFAULT_REGION", "")
    parameters = {
        "RoleArn": said["ARN"],
        "RoleSessionName": said.get("SESSION_NAME") or _SESSION,
        "ExternalId": said.get("EXTERNAL_ID", ""),
        "Policy": said.get("POLICY", ""),
    }
    endpoint = said.get("STS_ENDPOINT") or sts_endpoint(region)
    return Role(endpoint, region, {name: value for name, value in parameters.items() if value})


def _variables(environment: Mapping[str, str]) -> Keys | None:
    def first(*names: str) -> str:
        return next(filter(None, map(environment.get, names)), "")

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
    for names in (("MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD"), ("MINIO_ACCESS_KEY", "MINIO_SECRET_KEY")):
        if all(pair := [first(name) for name in names]):
            return Keys(*pair)
    return None


def _profile(environment: Mapping[str, str]) -> Keys | Process | None:
    profiles = configparser.ConfigParser(interpolation=None, strict=False, inline_comment_prefixes=("#", ";"))
    text = _file(environment, "AWS_SHARED_CREDENTIALS_FILE", ".aws/credentials")
    try:
        # Go's parser ignores indentation, and accepts lines before the first section
        profiles.read_string("\n".join(["[ ]", *map(str.strip, text.splitlines())]))
        said = profiles[environment.get("AWS_PROFILE") or "default"]
    except (configparser.Error, KeyError):
        return None
    key, secret, token = (
        said.get(f"aws_{name}", "").strip("\"'")
        for name in ("access_key_id", "secret_access_key", "session_token")
    )
    if key and secret:
        return Keys(key, secret, token)
    return Process(command) if (command := said.get("credential_process")) else None


def _alias(environment: Mapping[str, str]) -> Keys | None:
    try:
        said = json.loads(_file(environment, "MINIO_SHARED_CREDENTIALS_FILE", ".mc/config.json"))
        alias = said["aliases" if said.get("version") == "10" else "hosts"][
            environment.get("MINIO_ALIAS") or "s3"
        ]
        keys = Keys(alias["accessKey"], alias["secretKey"])
    except (ValueError, KeyError, TypeError, AttributeError, RecursionError):
        return None
    return keys if keys.id and keys.secret else None


def _file(environment: Mapping[str, str], variable: str, in_home: str) -> str:
    """The text of the file that the variable names, or else of the one in the home; "" if there is none."""
    home = environment.get("HOME")
    name = environment.get(variable) or (home and f"{home}/{in_home}")
    try:
        return Path(name).read_text("utf-8-sig", "replace") if name else ""
    except OSError:
        return ""
