"""Who a request is from: by a token, by the session that a token has opened, or by the word of a proxy."""

from __future__ import annotations

import hashlib
import re
import secrets
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from fnmatch import fnmatchcase
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network
from pathlib import Path

import hasteward as hw

SESSION_SECONDS = 12 * 3600
#: of one token; its oldest session ends when it opens another
_SESSIONS = 50
_TOKEN = re.compile(r"[!-~]{24,}")
_NAME = re.compile(r"[!-~]{1,128}")


class Role(StrEnum):
    """What a user may do."""

    VIEW = "view"
    OPERATE = "operate"


@dataclass(frozen=True, slots=True)
class User:
    """Somebody who has logged in."""

    name: str
    role: Role

    @property
    def operates(self) -> bool:
        """Whether they may plan and start runs."""
        return self.role is Role.OPERATE


def digest(token: str) -> bytes:
    """Tokens are looked up by their digest, so the time of a comparison tells nothing about them."""
    return hashlib.sha256(token.encode(errors="replace")).digest()


def _invalid(message: str, hint: str) -> hw.InvalidInput:
    return hw.InvalidInput(message, hint=hint, code="console.login")


def read_tokens(path: Path) -> dict[bytes, User]:
    """The users by the digests of their tokens. Errors never quote the file."""
    form = "write a line NAME ROLE TOKEN for each login; ROLE is view or operate"
    try:
        text = hw.text_of(hw.read_small(path))
    except OSError as error:
        raise _invalid(f"the tokens in {path} cannot be read: {error.strerror}", form) from None
    except hw.NotText as error:
        raise _invalid(f"{path}, line {error.line}: not UTF-8 text", form) from None
    users: dict[bytes, User] = {}
    for number, line in enumerate(text.splitlines(), 1):
        where = f"{path}, line {number}"
        match line.split():
            case []:
                pass
            case [first, *_] if first.startswith("#"):
                pass
            case [name, "view" | "operate" as role, token] if _NAME.fullmatch(name):
                if not _TOKEN.fullmatch(token):
                    make = "make one with: head -c 24 /dev/urandom | base64"
                    raise _invalid(f"{where}: a token needs at least 24 ASCII characters", make)
                if users.setdefault(digest(token), user := User(name, Role(role))) is not user:
                    raise _invalid(f"{where}: an earlier line has the same token", "give each its own")
            case _:
                raise _invalid(f"{where} is not a login", form)
    if not users:
        raise _invalid(f"{path} has no login", form)
    return users


class TokensFile:
    """The tokens of a file as it is now. While it is invalid, nobody has a token."""

    def __init__(self, path: Path, warn: Callable[[str, str], None]) -> None:
        self._path, self._warn = path, warn
        read_tokens(path)
        if path.stat().st_mode & 0o006:
            warn("console.tokens_mode", f"others may read or write the tokens in {path}; chmod 600 {path}")

    def __call__(self) -> dict[bytes, User]:
        """Read it again, so that a token that was removed is refused at once."""
        try:
            return read_tokens(self._path)
        except hw.InvalidInput as error:
            self._warn(error.code, f"no token is accepted: {error.message}")
            return {}


@dataclass(frozen=True, slots=True)
class Proxy:
    """A proxy that names the user in a header. `roles` are patterns of names."""

    networks: tuple[IPv4Network | IPv6Network, ...]
    header: str
    roles: tuple[tuple[Role, str], ...]

    @classmethod
    def of(cls, addresses: Sequence[str], header: str, users: Sequence[str]) -> Proxy:
        """Check the settings. Raises InvalidInput."""
        example = "give --proxy 127.0.0.1 --proxy-user 'view:*@example.org'"
        if not addresses or not users:
            raise _invalid("--proxy and --proxy-user need each other", example)
        try:
            networks = tuple(ip_network(one) for one in addresses)
        except ValueError as error:
            raise _invalid(f"--proxy: {error}", example) from None
        if any(one.prefixlen == 0 for one in networks):
            raise _invalid("--proxy names every address, so anybody could be anybody", example)
        if wrong := [one for one in users if not re.fullmatch(r"(view|operate):.+", one)]:
            raise _invalid(f"--proxy-user {wrong[0]!r} is not view:PATTERN or operate:PATTERN", example)
        pairs = (one.split(":", 1) for one in users)
        return cls(networks, header, tuple((Role(role), pattern) for role, pattern in pairs))

    def named(self, peer: str, values: Sequence[str]) -> str:
        """The name in the header if the request comes from the proxy, else ""."""
        # of two headers, one may be the client's own
        if len(values) != 1 or not _NAME.fullmatch(values[0]) or "," in values[0]:
            return ""
        return values[0] if any(ip_address(peer) in one for one in self.networks) else ""

    def user(self, name: str) -> User | None:
        """The user with the highest role that matches; None if none does."""
        roles = {role for role, pattern in self.roles if fnmatchcase(name, pattern)}
        return next((User(name, role) for role in (Role.OPERATE, Role.VIEW) if role in roles), None)


class Logins:
    """The tokens and the sessions of browsers. A session ends with its token, or with the console."""

    def __init__(self, tokens: Callable[[], dict[bytes, User]], proxy: Proxy | None = None) -> None:
        self.proxy = proxy
        self._tokens = tokens
        #: the digest of its token and its end, by the digest of the session's secret
        self._sessions: dict[bytes, tuple[bytes, float]] = {}

    def by_token(self, token: str) -> User | None:
        """The owner of a token."""
        return self._tokens().get(digest(token))

    def by_session(self, secret: str) -> User | None:
        """The user of a session that has not ended."""
        token, end = self._sessions.get(digest(secret), (b"", 0.0))
        return self._tokens().get(token) if time.time() < end else None

    def open(self, token: str) -> str:
        """The secret of a new session; "" if the token is not valid."""
        if self.by_token(token) is None:
            return ""
        own = [key for key, (owner, _) in self._sessions.items() if owner == digest(token)]
        if len(own) >= _SESSIONS:
            del self._sessions[own[0]]
        secret = secrets.token_urlsafe(32)
        self._sessions[digest(secret)] = digest(token), time.time() + SESSION_SECONDS
        return secret

    def close(self, secret: str) -> None:
        """End a session."""
        self._sessions.pop(digest(secret), None)
