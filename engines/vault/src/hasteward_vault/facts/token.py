"""Parses `--token-from`, the source of the token."""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import StrEnum

from hasteward import Answer, Check, CheckStatus, Hint, InvalidInput, Suggestion
from hasteward_vault.resources import TOKEN_KEY, TOKEN_SECRET

DEFAULT = f"secret:{TOKEN_SECRET}/{TOKEN_KEY}"
_DEFAULT_AUTH_MOUNT = "kubernetes"
_SAFE_NAME = re.compile(r"[A-Za-z0-9._/@-]+")


class Origin(StrEnum):
    """The kind of place that the token comes from."""

    SECRET = "secret"  # noqa: S105  a word
    FILE = "file"
    POD = "pod"
    KUBERNETES = "kubernetes"


@dataclass(frozen=True, slots=True)
class TokenSource:
    """Where the token comes from.

    `name` is the Secret, the path or the role; `detail` is the Secret's key or the auth mount.
    """

    origin: Origin
    name: str
    detail: str = ""

    def __str__(self) -> str:
        match self.origin:
            case Origin.SECRET:
                return f"key {self.detail} of Secret {self.name}"
            case Origin.FILE:
                return f"the file {self.name}"
            case Origin.POD:
                return f"the file {self.name} in the server's container"
            case Origin.KUBERNETES:
                return f"a login as role {self.name} at auth/{self.detail}"


def parse_source(text: str) -> TokenSource:
    """Parse ``secret:NAME[/KEY]``, ``file:PATH``, ``pod:PATH`` or ``kubernetes:ROLE[@MOUNT]``.

    Raises InvalidInput otherwise. The error does not repeat the text, which may be the token itself.
    """
    kind, _, rest = text.partition(":")
    if kind not in set(Origin) or not rest:
        raise _invalid_source_error()
    origin = Origin(kind)
    match origin:
        case Origin.SECRET:
            name, _, key = rest.partition("/")
            source = TokenSource(origin, name, key or TOKEN_KEY)
        case Origin.FILE | Origin.POD:
            source = TokenSource(origin, rest)
        case Origin.KUBERNETES:
            role, _, mount = rest.partition("@")
            source = TokenSource(origin, role, mount or _DEFAULT_AUTH_MOUNT)
    checked = (source.name, source.detail) if origin in {Origin.SECRET, Origin.KUBERNETES} else ()
    if not source.name or not all(_SAFE_NAME.fullmatch(word) for word in checked):
        raise _invalid_source_error()
    return source


def _invalid_source_error() -> InvalidInput:
    return InvalidInput(
        "--token-from takes the source of the token, not the token",
        hint="give secret:NAME[/KEY], file:PATH, pod:PATH (in the server's container)"
        " or kubernetes:ROLE[@MOUNT]",
        code="token.source",
    )


def check_capabilities(token: str, answer: Answer) -> Check:
    """Check the token's capabilities on snapshots: a backup needs ``read``, a restore ``update``.

    `answer` is the output of ``token capabilities``, such as ``read, update``. `token` describes the token's
    source for the message; it is not the secret.
    """
    output = " ".join(answer.text.split())
    capabilities = set(output.replace(",", " ").split())
    if answer.exit_status != 0:
        return Check("token", f"{token}: its permissions are unknown: {output}", CheckStatus.SKIPPED)
    if not capabilities & {"read", "root"}:
        remedy = Hint(
            "this policy allows it: ", Suggestion("get file", arguments=["deploy/vault/backup.hcl"])
        )
        return Check(
            "token",
            f"{token} lacks the permission to take a snapshot ({output})",
            CheckStatus.PROBLEM,
            remedy,
        )
    if not capabilities & {"update", "root"}:
        return Check("token", f"{token} permits backups; a restore needs deploy/vault/repair.hcl")
    return Check("token", f"{token} permits backups and restores")
