"""Authentication: by a token, by a session that a token has opened, or by the header of a trusted proxy."""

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
#: at this limit, a new session ends the token's oldest session
_MAX_SESSIONS_PER_TOKEN = 50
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
        """Whether the user may plan and start runs."""
        return self.role is Role.OPERATE


def digest(token: str) -> bytes:
    """Return the SHA-256 by which a token is looked up, so that timing reveals nothing about the token."""
    return hashlib.sha256(token.encode(errors="replace")).digest()


def _invalid(message: str, hint: str) -> hw.InvalidInput:
    return hw.InvalidInput(message, hint=hint, code="console.login")


def read_tokens(path: Path) -> dict[bytes, User]:
    """Parse a file of ``NAME ROLE TOKEN`` lines, and return the users by the digests of their tokens.

    Errors never quote the file, because it holds secrets.
    """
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
                if digest(token) in users:
                    raise _invalid(
                        f"{where}: an earlier line has the same token", "give each user a different token"
                    )
                users[digest(token)] = User(name, Role(role))
            case _:
                raise _invalid(f"{where} is not a login", form)
    if not users:
        raise _invalid(f"{path} has no login", form)
    return users


class TokensFile:
    """The logins of --tokens-file, read again at each call. An invalid file accepts no token."""

    def __init__(self, path: Path, warn: Callable[[str, str], None]) -> None:
        """Raise InvalidInput if the file is invalid at the start, and warn if other users can access it."""
        self._path = path
        self._warn = warn
        read_tokens(path)
        if path.stat().st_mode & 0o006:
            warn("console.tokens_mode", f"others may read or write the tokens in {path}; chmod 600 {path}")

    def __call__(self) -> dict[bytes, User]:
        """Return the users by token digest. The file is read each time, so a removed token fails at once."""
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
        """Build the proxy from --proxy, --proxy-header and --proxy-user, or raise InvalidInput."""
        example = "give --proxy 127.0.0.1 --proxy-user 'view:*@example.org'"
        if not addresses or not users:
            raise _invalid("--proxy and --proxy-user must be given together", example)
        try:
            networks = tuple(ip_network(address) for address in addresses)
        except ValueError as error:
            raise _invalid(f"--proxy: {error}", example) from None
        if any(network.prefixlen == 0 for network in networks):
            raise _invalid("--proxy matches every address, so anyone could log in as any user", example)
        if wrong := [rule for rule in users if not re.fullmatch(r"(view|operate):.+", rule)]:
            raise _invalid(f"--proxy-user {wrong[0]!r} is not view:PATTERN or operate:PATTERN", example)
        pairs = (rule.split(":", 1) for rule in users)
        return cls(networks, header, tuple((Role(role), pattern) for role, pattern in pairs))

    def named(self, peer: str, values: Sequence[str]) -> str:
        """Return the user name in the header's `values` if `peer` is the proxy's address, otherwise ""."""
        # if there are several names, the client may have forged one of them
        if len(values) != 1 or not _NAME.fullmatch(values[0]) or "," in values[0]:
            return ""
        return values[0] if any(ip_address(peer) in network for network in self.networks) else ""

    def user(self, name: str) -> User | None:
        """Return the user with the highest role that matches; None if none does."""
        roles = {role for role, pattern in self.roles if fnmatchcase(name, pattern)}
        for role in (Role.OPERATE, Role.VIEW):
            if role in roles:
                return User(name, role)
        return None


@dataclass(frozen=True, slots=True)
class _Session:
    """The digest of a session's token, when it expires, and the Unix user of its client if that is local."""

    token: bytes
    end: float
    uid: int | None


class Logins:
    """The tokens and the sessions of browsers. A session ends with its token, or with the console."""

    def __init__(self, tokens: Callable[[], dict[bytes, User]], proxy: Proxy | None = None) -> None:
        """`tokens` returns the current users by token digest. It is called for every lookup."""
        self.proxy = proxy
        self._tokens = tokens
        #: by the digest of the session's secret
        self._sessions: dict[bytes, _Session] = {}

    def by_token(self, token: str) -> User | None:
        """Return the owner of a token."""
        return self._tokens().get(digest(token))

    def by_session(self, secret: str, uid: int | None = None) -> User | None:
        """Return the session's user; None if it is unknown, expired, another `uid`'s, or lacks its token."""
        session = self._sessions.get(digest(secret))
        if session is None or session.uid != uid or time.time() >= session.end:
            return None
        return self._tokens().get(session.token)

    def open(self, token: str, uid: int | None = None) -> str:
        """Open a session for the client with this Unix `uid`. Return its secret; "" for a wrong token."""
        if self.by_token(token) is None:
            return ""
        sessions_of_token = [key for key, session in self._sessions.items() if session.token == digest(token)]
        if len(sessions_of_token) >= _MAX_SESSIONS_PER_TOKEN:
            del self._sessions[sessions_of_token[0]]
        secret = secrets.token_urlsafe(32)
        self._sessions[digest(secret)] = _Session(digest(token), time.time() + SESSION_SECONDS, uid)
        return secret

    def close(self, secret: str) -> None:
        """End a session."""
        self._sessions.pop(digest(secret), None)
