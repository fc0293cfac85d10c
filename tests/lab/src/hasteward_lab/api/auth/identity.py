"""Authentication: bearer tokens, service-account tokens and client certificates."""

from __future__ import annotations

import base64
import hashlib
import hmac
import json
import secrets
import time
from dataclasses import dataclass
from typing import Any

from aiohttp import web

from hasteward_lab.api.errors import ApiError
from hasteward_lab.api.resources import ACCOUNTS, SECRETS
from hasteward_lab.api.store import Store

Object = dict[str, Any]

_DAY = 24 * 3600
_ACCOUNT_PREFIX = "system:serviceaccount:"
ISSUER = "https://kubernetes.default.svc.cluster.local"


@dataclass(frozen=True)
class User:
    """An authenticated user and its groups."""

    name: str
    groups: tuple[str, ...] = ()

    @property
    def all_groups(self) -> tuple[str, ...]:
        """The groups, plus `system:authenticated` or `system:unauthenticated`."""
        if self.name == "system:anonymous":
            return (*self.groups, "system:unauthenticated")
        return (*self.groups, "system:authenticated")


ANONYMOUS = User("system:anonymous")


def service_account(namespace: str, name: str) -> User:
    """Return the user that a service account authenticates as."""
    groups = ("system:serviceaccounts", f"system:serviceaccounts:{namespace}")
    return User(f"{_ACCOUNT_PREFIX}{namespace}:{name}", groups)


def named(user: str, groups: tuple[str, ...] = ()) -> User:
    """Build a user from its name; a service account gets its implicit groups."""
    if user.startswith(_ACCOUNT_PREFIX) and not groups:
        return service_account(*user.removeprefix(_ACCOUNT_PREFIX).split(":", 1))
    return User(user, groups)


class Authenticator:
    """Authenticates requests. `tokens` are the static tokens of the kubeconfig."""

    def __init__(self, store: Store, tokens: dict[str, User], key: str) -> None:
        self._store = store
        self._tokens = dict(tokens)
        self._key = key.encode()
        #: the tokens from `log_in` that have not expired
        self._logins: dict[str, User] = {}

    def user(self, request: web.Request) -> User:
        """Authenticate by token, then by client certificate; 401 for an unknown token."""
        scheme, _, token = request.headers.get("Authorization", "").partition(" ")
        if scheme:
            user = self.by_token(token.strip()) if scheme.lower() == "bearer" else None
            if user is None:
                raise ApiError(401, "Unauthorized")
            return user
        certificate = request.get_extra_info("peercert")
        return _user_of_certificate(certificate) if certificate else ANONYMOUS

    def by_token(self, token: str) -> User | None:
        """Return the user of a token, or None if the token is invalid.

        A token is static, from `log_in`, issued by TokenRequest, or kept in a Secret.
        """
        if token in self._tokens:
            return self._tokens[token]
        if token in self._logins:
            return self._logins[token]
        return self._user_of_issued_token(token) or self._user_of_secret_token(token)

    def log_in(self, static_token: str) -> str:
        """Return a new JWT for the user of a static token. It is valid until `expire_logins`.

        It claims to last a day, so that only a 401 tells a client that it has expired.
        """
        user = self._tokens[static_token]
        claims = {"sub": user.name, "exp": int(time.time()) + _DAY}
        parts = (b'{"alg": "RS256"}', json.dumps(claims).encode(), secrets.token_bytes(16))
        token = ".".join(map(_base64url, parts))
        self._logins[token] = user
        return token

    def expire_logins(self) -> None:
        """Reject all tokens that `log_in` has given so far. Open streams go on, as on a real server."""
        self._logins.clear()

    def issue(self, namespace: str, name: str, seconds: int, audiences: list[str]) -> tuple[str, int]:
        """Issue a service account token; returns it with its expiry time."""
        account = self._store.get(ACCOUNTS, namespace, name)["metadata"]
        now = int(time.time())
        reference = {"name": name, "uid": account["uid"]}
        claims = {
            "aud": audiences or [ISSUER],
            "exp": now + seconds,
            "iat": now,
            "iss": ISSUER,
            "kubernetes.io": {"namespace": namespace, "serviceaccount": reference},
            "nbf": now,
            "sub": f"{_ACCOUNT_PREFIX}{namespace}:{name}",
        }
        # Clients that parse a token insist on RS256 in its header. Only this server verifies the signature,
        # so the actual algorithm can differ.
        head = (
            _base64url(json.dumps({"alg": "RS256"}).encode()) + "." + _base64url(json.dumps(claims).encode())
        )
        return f"{head}.{self._sign(head)}", now + seconds

    def _sign(self, head: str) -> str:
        return _base64url(hmac.digest(self._key, head.encode(), hashlib.sha256))

    def _user_of_issued_token(self, token: str) -> User | None:
        """Return the user of a JWT from `issue`; None if it is forged or expired, or its account is gone."""
        head, _, signature = token.rpartition(".")
        if head.count(".") != 1 or not hmac.compare_digest(self._sign(head), signature):
            return None
        claims = json.loads(base64.urlsafe_b64decode(head.split(".")[1] + "=="))
        subject = claims["kubernetes.io"]
        account = self._store.find(ACCOUNTS, subject["namespace"], subject["serviceaccount"]["name"])
        if claims["exp"] < time.time() or account is None:
            return None
        # Deleting an account invalidates its tokens, even if it is recreated with the same name.
        if account["metadata"]["uid"] != subject["serviceaccount"]["uid"]:
            return None
        return service_account(subject["namespace"], subject["serviceaccount"]["name"])

    def _user_of_secret_token(self, token: str) -> User | None:
        """Return the service account whose token Secret holds this token, or None."""
        encoded_token = base64.b64encode(token.encode()).decode()
        for secret in self._store.listing(SECRETS):
            if secret.get("type") != "kubernetes.io/service-account-token":
                continue
            if secret.get("data", {}).get("token") == encoded_token:
                meta = secret["metadata"]
                name = meta["annotations"]["kubernetes.io/service-account.name"]
                return service_account(meta["namespace"], name)
        return None


def _base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def _user_of_certificate(certificate: Any) -> User:
    """Return the user of a client certificate: its common name, with its organizations as groups."""
    attributes: list[tuple[str, str]] = []
    for part in certificate["subject"]:
        attributes.extend(part)
    name = next((value for key, value in attributes if key == "commonName"), "")
    groups = tuple(value for key, value in attributes if key == "organizationName")
    return User(name, groups)


def audiences(token: str) -> list[str] | None:
    """Return the audiences of a JWT without verifying it; None if the token has no such claim."""
    parts = token.split(".")
    if len(parts) != 3:
        return None
    try:
        claim = json.loads(base64.urlsafe_b64decode(parts[1] + "=="))["aud"]
    except ValueError, KeyError, TypeError:
        return None
    return list(claim)
