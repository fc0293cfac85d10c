"""Reads the token, or tells the script in the pod how to get it. It is only sent over standard input."""

from __future__ import annotations

import base64
import binascii
from dataclasses import dataclass
from pathlib import Path

from hasteward import (
    FED_DESCRIPTOR,
    SECRETS,
    ApiForbidden,
    ApiNotFound,
    ClusterRef,
    EngineContext,
    Hint,
    InvalidInput,
    PermissionDenied,
    kubectl,
    read_small,
)
from hasteward_vault.evidence import Evidence, SecretForbidden
from hasteward_vault.facts.token import DEFAULT, Origin, TokenSource, parse_source


@dataclass(frozen=True, slots=True, repr=False)
class Access:
    """How a script gets its token: its first arguments, and `feed`, which is sent over standard input."""

    source: TokenSource
    feed: str = ""

    def __repr__(self) -> str:
        return f"Access({self.source})"

    @property
    def lasting(self) -> bool:
        """Whether the token outlives the command, and so must be renewed.

        A Kubernetes login gets a new token each time.
        """
        return self.source.origin is not Origin.KUBERNETES

    @property
    def arguments(self) -> tuple[str, ...]:
        """The first arguments of a script, which tell it where to get the token.

        ``given 0`` makes the script read it from standard input. A script that reads data there needs
        `arguments_beside_data` instead.
        """
        match self.source.origin:
            case Origin.SECRET | Origin.FILE:
                return ("given", "0")
            case Origin.POD:
                return ("file", self.source.name)
            case Origin.KUBERNETES:
                return ("kubernetes", self.source.name, self.source.detail)

    @property
    def arguments_beside_data(self) -> tuple[str, ...]:
        """Like `arguments`, for a script that reads data from standard input.

        A token that we send then arrives on another file descriptor.
        """
        if self.arguments[0] == "given":
            return ("given", FED_DESCRIPTOR.removeprefix("/dev/fd/"))
        return self.arguments


def access(context: EngineContext, cluster: ClusterRef) -> Access:
    """Return how scripts get the token, according to ``--token-from``.

    A token in a Secret or a local file is read now. Raises a HastewardError that names what is missing.
    """
    source = parse_source(str(context.options.get("token_from") or DEFAULT))
    match source.origin:
        case Origin.SECRET:
            return Access(source, _validated_token(_from_secret(context, cluster, source), source))
        case Origin.FILE:
            return Access(source, _validated_token(_from_file(source), source))
        case Origin.POD | Origin.KUBERNETES:
            return Access(source)


def require_secret_right(cluster: ClusterRef, evidence: Evidence) -> None:
    """Raise PermissionDenied if a leader could not be proven because the token's Secret may not be read."""
    for member in evidence.members:
        if isinstance(member.raft, SecretForbidden):
            raise _forbidden_error(cluster, member.raft.reason)


def _forbidden_error(cluster: ClusterRef, reason: str) -> PermissionDenied:
    return PermissionDenied(
        reason,
        hint=Hint(
            "give another source with --token-from; or grant it, with its name in deploy/vault/role.yaml: ",
            kubectl(f"apply -k deploy/vault -n {cluster.namespace}"),
        ),
        code="token.forbidden",
    )


def _from_secret(context: EngineContext, cluster: ClusterRef, source: TokenSource) -> str:
    """Read the token from a Secret in the cluster's namespace."""
    try:
        body = context.kubernetes.get(SECRETS, cluster.namespace, source.name)
    except ApiNotFound as error:
        raise InvalidInput(
            f"there is no Secret {cluster.namespace}/{source.name} to take the token from",
            hint=f"kubectl create secret generic {source.name} -n {cluster.namespace}"
            f" --from-file={source.detail}=FILE, or give another source with --token-from",
            code="token.missing",
        ) from error
    except ApiForbidden as error:
        raise _forbidden_error(
            cluster,
            f"not allowed to get Secret {source.name} in namespace {cluster.namespace}, which has the token",
        ) from error
    value = (body.get("data") or {}).get(source.detail)
    if value is None:
        raise InvalidInput(
            f"Secret {cluster.namespace}/{source.name} has no key {source.detail}",
            hint="store the token under that key, or give another source with --token-from",
            code="token.missing",
        )
    try:
        return base64.b64decode(value, validate=True).decode("utf-8")
    except binascii.Error, UnicodeDecodeError:
        raise InvalidInput(f"{source} is not text", code="token.invalid") from None


def _from_file(source: TokenSource) -> str:
    """Read the token from a file on the machine that runs hasteward."""
    try:
        return read_small(Path(source.name).expanduser()).decode()
    except (OSError, UnicodeDecodeError) as error:
        why = error.strerror if isinstance(error, OSError) else "it is not text"
        raise InvalidInput(
            f"the token file {source.name} cannot be read: {why}", code="token.missing"
        ) from None


def _validated_token(text: str, source: TokenSource) -> str:
    """Return the stripped token. Raises InvalidInput unless it is a single word of printable ASCII."""
    token = text.strip()
    if not token.isascii() or not token.isprintable() or not token or " " in token:
        raise InvalidInput(
            f"{source} holds no valid token",
            hint="it must hold the token and nothing else",
            code="token.invalid",
        )
    return token
