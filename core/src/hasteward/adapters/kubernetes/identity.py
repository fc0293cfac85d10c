"""The credentials of a kubeconfig user, and how they are refreshed.

Order and rules are those of kubectl. No message contains a credential.
"""

from __future__ import annotations

import base64
import binascii
import os
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from urllib.parse import quote

from hasteward.adapters.kubernetes.answers import clip
from hasteward.adapters.kubernetes.kubeconfig import KubeconfigEntry, broken
from hasteward.adapters.memory import memory_file
from hasteward.domain.errors import DependencyError, HastewardError, InvalidInput

#: returns the value of the Authorization header; called before every request
Authorization = Callable[[], str]

_SKEW = timedelta(seconds=30)
#: prefixes of variables that are not passed to a credential plugin
_OURS = ("HASTEWARD_", "RESTIC_")
#: characters that are allowed in the name of a header
_IN_NAMES = "!#$&'*+-.^_`|~"


def file_or_data(entry: KubeconfigEntry, key: str) -> str | None:
    """The path of a file with the content of `key`-data or, without it, the path in `key`. Raises
    InvalidInput.
    """
    if encoded := entry.text(f"{key}-data"):
        try:
            return memory_file(base64.b64decode("".join(encoded.split()), validate=True))
        except (binascii.Error, ValueError):
            raise broken(entry.file, f"{key}-data of {entry} is not base64") from None
    if (path := entry.path(key)) is None:
        return None
    try:
        path.open("rb").close()
    except OSError as error:
        raise broken(entry.file, f"{key} of {entry}, {path}, cannot be read: {error.strerror}") from error
    return str(path)


class TokenFile:
    """A token in a file that others replace from time to time. If it cannot be read, the last
    token is used.
    """

    def __init__(self, path: Path, token: str = "") -> None:
        self._path = path
        self._token = token

    def __call__(self) -> str:
        """The header with the current token."""
        try:
            self._token = self._path.read_text(encoding="utf-8-sig").strip() or self._token
        except (OSError, ValueError) as error:
            if not self._token:
                why = error.strerror if isinstance(error, OSError) else "it is no text"
                raise InvalidInput(
                    f"the token file {self._path} cannot be read: {why}", code="kubeconfig.broken"
                ) from None
        if not self._token:
            raise InvalidInput(f"the token file {self._path} is empty", code="kubeconfig.broken")
        return f"Bearer {self._token}"


class CredentialPlugin:
    """A credential plugin. `certified` is called if it returns a client certificate."""

    def __init__(
        self, user: KubeconfigEntry, cluster: KubeconfigEntry, certified: Callable[[str, str], None]
    ) -> None:
        self._user, self._cluster = user, cluster
        self._certified = certified
        self._ends: datetime | None = None
        self._value: str | None = None

    def __call__(self) -> str:
        """The header. The plugin runs again when its credentials are about to expire."""
        if self._value is None or (self._ends is not None and self._ends - _SKEW <= datetime.now(UTC)):
            self._value = self._run()
        return self._value

    def _run(self) -> str:
        # The library's public loaders give the plugin our secrets, and only log its failure.
        from kubernetes.config import ConfigException
        from kubernetes.config.exec_provider import ExecProvider
        from kubernetes.config.kube_config import ConfigNode

        asked = dict(self._user.body["exec"] or {})
        command = str(asked.get("command") or "")
        if os.sep in command:
            asked["command"] = command = str(self._user.file.absolute().parent / command)
        asked["provideClusterInfo"] = str(asked.get("provideClusterInfo")).lower() == "true"
        try:
            provider = ExecProvider(
                ConfigNode("exec", asked), None, ConfigNode("cluster", self._cluster_info())
            )
            provider.env = {k: v for k, v in provider.env.items() if not k.startswith(_OURS)}
            return self._parse(provider.run())
        except (ConfigException, OSError, ValueError, TypeError, KeyError, AttributeError) as error:
            why = clip(str(error).removeprefix("exec: ")) or "it gave no credentials"
            raise DependencyError(
                f"the credential plugin {Path(command).name} of the kubeconfig failed: {why}",
                hint="run it by hand, or log in again",
                code="kubeconfig.exec_plugin",
            ) from None

    def _cluster_info(self) -> dict[str, Any]:
        """The description of the cluster for the plugin."""
        cluster = self._cluster
        about: dict[str, Any] = {"server": cluster.text("server")}
        about |= {key: text for key in ("tls-server-name", "proxy-url") if (text := cluster.text(key))}
        if cluster.flag("insecure-skip-tls-verify"):
            about["insecure-skip-tls-verify"] = True
        if authority := file_or_data(cluster, "certificate-authority"):
            about["certificate-authority-data"] = base64.b64encode(Path(authority).read_bytes()).decode()
        if extensions := cluster.body.get("extensions"):
            about["extensions"] = extensions
        return about

    def _parse(self, status: dict[str, str]) -> str:
        certificate, token = status.get("clientCertificateData"), status.get("token")
        if not certificate and not token:
            raise ValueError("missing token or clientCertificateData field in plugin output")
        if certificate:
            self._certified(memory_file(certificate.encode()), memory_file(status["clientKeyData"].encode()))
        ends = status.get("expirationTimestamp")
        time = datetime.fromisoformat(ends.upper()) if ends else None
        self._ends = time and time.replace(tzinfo=time.tzinfo or UTC)
        return f"Bearer {token}" if token else ""


def authorization(
    user: KubeconfigEntry, cluster: KubeconfigEntry, certified: Callable[[str, str], None]
) -> Authorization | None:
    """A function that returns the user's header; None if it has only a certificate, or no credentials."""
    token, file = user.text("token").strip(), user.path("tokenFile")
    if file is not None:
        return TokenFile(file, token)
    if token:
        return lambda: f"Bearer {token}"
    if name := user.text("username"):
        pair = base64.b64encode(f"{name}:{user.text('password')}".encode()).decode()
        return lambda: f"Basic {pair}"
    if user.body.get("exec"):
        return CredentialPlugin(user, cluster, certified)
    return _from_auth_provider(user) if user.body.get("auth-provider") else None


def impersonation(user: KubeconfigEntry) -> Iterator[tuple[str, str]]:
    """The headers for impersonation."""
    name, uid = user.text("as"), user.text("as-uid")
    groups, extra = user.body.get("as-groups") or [], user.body.get("as-user-extra") or {}
    if not name:
        if uid or groups or extra:
            raise broken(user.file, f"{user} has as-uid, as-groups or as-user-extra, but no 'as'")
        return
    yield "Impersonate-User", name
    if uid:
        yield "Impersonate-Uid", uid
    yield from (("Impersonate-Group", str(group)) for group in groups)
    for key, values in extra.items():
        yield from ((f"Impersonate-Extra-{quote(key, safe=_IN_NAMES)}", str(value)) for value in values)


def _from_auth_provider(user: KubeconfigEntry) -> Authorization:
    """An `auth-provider` such as OIDC. The official library refreshes its tokens."""
    from kubernetes.client import Configuration
    from kubernetes.config.kube_config import ConfigNode, KubeConfigLoader  # only it takes our `_save_tokens`

    only: dict[str, Any] = {
        "contexts": [{"name": "it", "context": {"cluster": "it", "user": "it"}}],
        "clusters": [{"name": "it", "cluster": {"none": ""}}],
        "users": [{"name": "it", "user": user.body}],
    }
    scratch = Configuration()
    try:
        KubeConfigLoader(
            config_dict=ConfigNode(str(user.file), only, str(user.file)),
            active_context="it",
            config_persister=lambda: _save_tokens(user),
            config_base_path=None,
        ).load_and_set(scratch)
        value = scratch.get_api_key_with_prefix("BearerToken")
    except HastewardError:
        raise
    except Exception as error:  # noqa: BLE001 - the library lets all kinds of errors through
        raise broken(user.file, f"the auth-provider of {user} failed: {clip(str(error))}") from None
    if not value:
        raise broken(user.file, f"the auth-provider of {user} gave no token; log in again")
    return lambda: str(scratch.get_api_key_with_prefix("BearerToken") or "")


def _save_tokens(user: KubeconfigEntry) -> None:
    """Save refreshed tokens in the kubeconfig. OIDC servers invalidate the old ones, which kubectl would
    still use.
    """
    from hasteward.adapters.kubernetes.tokens import save

    config = user.body["auth-provider"]["config"]
    save(user, {key: str(config[key]) for key in ("id-token", "refresh-token")})
