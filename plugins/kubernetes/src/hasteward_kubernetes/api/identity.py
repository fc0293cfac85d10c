"""The credentials of a kubeconfig user, and how they are refreshed.

Order and rules are those of kubectl. No message contains a credential.

We use `kubernetes.config` only to refresh an auth-provider's tokens. It would pass our whole environment,
with the repository's password, to a credential plugin. If the plugin failed, it would log that and go on
without credentials.
"""

from __future__ import annotations

import base64
import binascii
import copy
import os
import ssl
from collections.abc import Callable, Iterator
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from urllib.parse import quote

from hasteward.adapters.memory import memory_file
from hasteward.domain.errors import DependencyError, HastewardError, InvalidInput
from hasteward.ports.kubernetes_clients import Terminal
from hasteward_kubernetes.api.api_errors import clip
from hasteward_kubernetes.api.credentials import Credentials
from hasteward_kubernetes.api.kubeconfig import KubeconfigEntry, kubeconfig_error, read
from hasteward_kubernetes.api.plugin_process import PluginFailed, run_plugin

_SKEW = timedelta(seconds=30)
#: the extension of a kubeconfig's cluster that is meant for its credential plugin
_PLUGIN_EXTENSION = "client.authentication.k8s.io/exec"
#: characters that are allowed in the name of a header
_HEADER_NAME_CHARACTERS = "!#$&'*+-.^_`|~"
#: A JWT with the claims ``{"exp":1}``. The library refreshes only a token that says it has expired.
_EXPIRED_JWT = "e30.eyJleHAiOjF9.e30"


def file_or_data(entry: KubeconfigEntry, key: str) -> str | None:
    """Return a readable path for a certificate or key of a kubeconfig entry, or None if it has none.

    Inline base64 in ``KEY-data`` takes precedence over a path in ``KEY``. Raises InvalidInput.
    """
    if encoded := entry.text(f"{key}-data"):
        try:
            return memory_file(base64.b64decode("".join(encoded.split()), validate=True))
        except binascii.Error, ValueError:
            raise kubeconfig_error(entry.file, f"{key}-data of {entry} is not base64") from None
    path = entry.path(key)
    if path is None:
        return None
    try:
        path.open("rb").close()
    except OSError as error:
        raise kubeconfig_error(
            entry.file, f"{key} of {entry}, {path}, cannot be read: {error.strerror}"
        ) from error
    return str(path)


class TokenFile:
    """A token in a file that is replaced from time to time."""

    def __init__(self, path: Path, token: str = "") -> None:
        """`token` is the fallback until the file has been read successfully."""
        self._path = path
        self._token = token

    def __call__(self) -> str:
        """Return the Authorization header. If the file is unreadable or empty, the previous token is used."""
        try:
            self._token = self._path.read_text(encoding="utf-8-sig").strip() or self._token
        except (OSError, ValueError) as error:
            if not self._token:
                why = error.strerror if isinstance(error, OSError) else "it is not text"
                raise InvalidInput(
                    f"the token file {self._path} cannot be read: {why}", code="kubeconfig.broken"
                ) from None
        if not self._token:
            raise InvalidInput(f"the token file {self._path} is empty", code="kubeconfig.broken")
        return f"Bearer {self._token}"

    def credentials(self) -> Credentials:
        """Return credentials that are renewed simply by reading the file, as before every request."""
        return Credentials(self, expire=lambda: None)


class CredentialPlugin:
    """The `exec` program of a kubeconfig user, which prints a token or a client certificate."""

    def __init__(
        self,
        user: KubeconfigEntry,
        cluster: KubeconfigEntry,
        certified: Callable[[str, str], None],
        terminal: Terminal | None,
    ) -> None:
        """`certified` is called with the paths of a client certificate and key, if the plugin gives them."""
        self._user, self._cluster = user, cluster
        self._use_certificate = certified
        self._terminal = terminal
        self._expires_at: datetime | None = None
        self._header: str | None = None

    def __call__(self) -> str:
        """Return the Authorization header. The plugin runs again when its credentials are about to expire."""
        if self._header is None or self._expires_soon():
            self._header = self._run()
        return self._header

    def expire(self) -> None:
        """Have the plugin run again before the next request, whatever expiry it has named."""
        self._header = None

    def _expires_soon(self) -> bool:
        return self._expires_at is not None and self._expires_at - _SKEW <= datetime.now(UTC)

    def _run(self) -> str:
        """Run the plugin, without our secrets in its environment, and return the Authorization header."""
        config = dict(self._user.body["exec"] or {})
        command = str(config.get("command") or "")
        if not (command and config.get("apiVersion")):
            raise kubeconfig_error(self._user.file, f"exec of {self._user} needs a command and an apiVersion")
        if os.sep in command:
            command = str(self._user.file.absolute().parent / command)
        cluster = self._cluster_info() if str(config.get("provideClusterInfo")).lower() == "true" else None
        try:
            return self._adopt_credentials(
                run_plugin(command, config, cluster=cluster, terminal=self._terminal)
            )
        except (PluginFailed, ValueError, TypeError, KeyError, AttributeError) as error:
            why = " ".join(str(error).split())
            raise DependencyError(
                f"the credential plugin {Path(command).name} of the kubeconfig failed: {why}",
                hint="run it by hand, or log in again",
                code="kubeconfig.exec_plugin",
            ) from None

    def _cluster_info(self) -> dict[str, Any]:
        """Return the description of the cluster that a plugin receives with ``provideClusterInfo``."""
        cluster = self._cluster
        info: dict[str, Any] = {"server": cluster.text("server")}
        for key in ("tls-server-name", "proxy-url"):
            if text := cluster.text(key):
                info[key] = text
        if cluster.flag("insecure-skip-tls-verify"):
            info["insecure-skip-tls-verify"] = True
        if authority := file_or_data(cluster, "certificate-authority"):
            info["certificate-authority-data"] = base64.b64encode(Path(authority).read_bytes()).decode()
        for extension in cluster.body.get("extensions") or ():
            if extension.get("name") == _PLUGIN_EXTENSION:
                info["config"] = extension.get("extension")
        return info

    def _adopt_credentials(self, status: dict[str, str]) -> str:
        """Adopt the certificate and expiry in the plugin's output; return the header, or "" without a
        token.
        """
        certificate, token = status.get("clientCertificateData"), status.get("token")
        if not certificate and not token:
            raise ValueError("missing token or clientCertificateData field in plugin output")
        if certificate:
            self._use_certificate(
                memory_file(certificate.encode()), memory_file(status["clientKeyData"].encode())
            )
        if timestamp := status.get("expirationTimestamp"):
            expiry = datetime.fromisoformat(timestamp.upper())
            self._expires_at = expiry.replace(tzinfo=expiry.tzinfo or UTC)
        else:
            self._expires_at = None
        return f"Bearer {token}" if token else ""


class AuthProvider:
    """The `auth-provider` of a kubeconfig user, such as OIDC. The official library refreshes its tokens."""

    def __init__(self, user: KubeconfigEntry) -> None:
        self._user = user
        #: the library's configuration with the token; None after the API server has refused that
        self._loaded: Any = self._load(user.body)

    def __call__(self) -> str:
        """Return the Authorization header."""
        if self._loaded is None:
            self._loaded = self._load_renewed()
        return str(self._loaded.get_api_key_with_prefix("BearerToken") or "")

    def expire(self) -> None:
        """Have the token refreshed before the next request, whatever expiry it claims."""
        self._loaded = None

    def _load_renewed(self) -> Any:
        """Take the tokens that another program has saved meanwhile, or else refresh ours.

        A refresh token may be valid only once, so ours is useless after kubectl has used it.
        """
        refused = _provider_config(self._user.body).get("id-token")
        self._user = read([self._user.file]).users.get(self._user.name, self._user)
        body = copy.deepcopy(self._user.body)
        config = _provider_config(body)
        if refused and config.get("id-token") == refused:
            config["id-token"] = _EXPIRED_JWT
        loaded = self._load(body)
        self._user = replace(self._user, body=body)
        return loaded

    def _load(self, body: dict[str, Any]) -> Any:
        """Give the library a kubeconfig with only this user. It puts refreshed tokens into `body`."""
        from kubernetes.client import Configuration
        from kubernetes.config.kube_config import ConfigNode, KubeConfigLoader  # only it takes a persister

        user = self._user
        _require_verified_issuer(_provider_config(body))
        minimal_kubeconfig: dict[str, Any] = {
            "contexts": [{"name": "it", "context": {"cluster": "it", "user": "it"}}],
            "clusters": [{"name": "it", "cluster": {"none": ""}}],
            "users": [{"name": "it", "user": body}],
        }
        loaded = Configuration()
        try:
            KubeConfigLoader(
                config_dict=ConfigNode(str(user.file), minimal_kubeconfig, str(user.file)),
                active_context="it",
                config_persister=lambda: _save_tokens(user, _provider_config(body)),
                config_base_path=None,
            ).load_and_set(loaded)
            value = loaded.get_api_key_with_prefix("BearerToken")
        except HastewardError:
            raise
        except Exception as error:  # noqa: BLE001 - the library lets all kinds of errors through
            why = clip(str(error))
            raise kubeconfig_error(user.file, f"the auth-provider of {user} failed: {why}") from None
        if not value or _EXPIRED_JWT in value:
            raise kubeconfig_error(user.file, f"the auth-provider of {user} gave no token; log in again")
        return loaded


def credentials_of(
    user: KubeconfigEntry,
    cluster: KubeconfigEntry,
    certified: Callable[[str, str], None],
    terminal: Terminal | None,
) -> Credentials:
    """Return the user's credentials, other than a client certificate of the kubeconfig.

    `certified` is called with the paths of a client certificate and its key if a credential plugin provides
    them.
    """
    token = user.text("token").strip()
    file = user.path("tokenFile")
    if file is not None:
        return TokenFile(file, token).credentials()
    if token:
        return Credentials(lambda: f"Bearer {token}")
    if name := user.text("username"):
        pair = base64.b64encode(f"{name}:{user.text('password')}".encode()).decode()
        return Credentials(lambda: f"Basic {pair}")
    if user.body.get("exec"):
        plugin = CredentialPlugin(user, cluster, certified, terminal)
        return Credentials(plugin, expire=plugin.expire)
    if user.body.get("auth-provider"):
        provider = AuthProvider(user)
        return Credentials(provider, expire=provider.expire)
    return Credentials()


def impersonation(user: KubeconfigEntry) -> Iterator[tuple[str, str]]:
    """Yield the name and value of each Impersonate-* header that the kubeconfig user asks for."""
    name = user.text("as")
    uid = user.text("as-uid")
    groups = user.body.get("as-groups") or []
    extra = user.body.get("as-user-extra") or {}
    if not name:
        if uid or groups or extra:
            raise kubeconfig_error(user.file, f"{user} has as-uid, as-groups or as-user-extra, but no 'as'")
        return
    yield "Impersonate-User", name
    if uid:
        yield "Impersonate-Uid", uid
    for group in groups:
        yield "Impersonate-Group", str(group)
    for key, values in extra.items():
        for value in values:
            yield f"Impersonate-Extra-{quote(key, safe=_HEADER_NAME_CHARACTERS)}", str(value)


def _provider_config(user_body: dict[str, Any]) -> dict[str, Any]:
    provider = user_body.get("auth-provider") or {}
    return provider.get("config") or {}


def _require_verified_issuer(config: dict[str, Any]) -> None:
    """Name this machine's certificate authorities in the `config` of an OIDC provider that names none.

    The library would otherwise ask an unverified server where to send the refresh token.
    """
    import certifi

    if "idp-issuer-url" in config and "idp-certificate-authority-data" not in config:
        trusted = os.environ.get("REQUESTS_CA_BUNDLE") or ssl.get_default_verify_paths().cafile
        config.setdefault("idp-certificate-authority", trusted or certifi.where())


def _save_tokens(user: KubeconfigEntry, config: dict[str, Any]) -> None:
    """Save the refreshed tokens of an auth-provider's `config` in the kubeconfig.

    OIDC servers invalidate the old tokens, which kubectl would otherwise still use.
    """
    from hasteward_kubernetes.api.tokens import save

    # The library also asks for this after a refresh that has failed.
    if config["id-token"] != _EXPIRED_JWT:
        save(user, {key: str(config[key]) for key in ("id-token", "refresh-token")})
