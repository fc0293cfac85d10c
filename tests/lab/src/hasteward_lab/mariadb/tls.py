"""A MariaDB with TLS: the certificates that the operator issues, and where its pods have them."""

from __future__ import annotations

import ssl
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

from hasteward_lab.mariadb.names import Names
from hasteward_lab.pki import Authority, Pair

Object = dict[str, Any]

FOLDER = "/etc/pki"
#: Secret name suffix, key, and file name in the pod
_FILES = (
    ("ca-bundle", "ca.crt", "ca.crt"),
    ("server-cert", "tls.crt", "server.crt"),
    ("server-cert", "tls.key", "server.key"),
    ("client-cert", "tls.crt", "client.crt"),
    ("client-cert", "tls.key", "client.key"),
)
CNF = (
    f"[mariadb]\nssl_ca={FOLDER}/ca.crt\nssl_cert={FOLDER}/server.crt\nssl_key={FOLDER}/server.key\n"
    "require_secure_transport={}\n"
)
PROVIDER = {
    "socket.ssl": "true",
    "socket.ssl_ca": f"{FOLDER}/ca.crt",
    "socket.ssl_cert": f"{FOLDER}/server.crt",
    "socket.ssl_key": f"{FOLDER}/server.key",
}
SST = f"[sst]\nencrypt=3\ntca={FOLDER}/ca.crt\ntcert={FOLDER}/client.crt\ntkey={FOLDER}/client.key\n"


def issued(names: Names) -> dict[str, dict[str, str]]:
    """Issue a CA and its certificates, as Secret contents by name.

    During a state transfer the joiner listens with the client certificate.
    """
    cluster = names.cluster
    authority = Authority(f"{cluster}-ca")
    domain = f"{names.namespace}.svc.cluster.local"
    hosts = (
        f"{cluster}.{domain}",
        f"{cluster}-primary.{domain}",
        f"*.{names.internal}.{domain}",
        "localhost",
    )
    bundle = authority.pair.certificate.decode()
    return {
        f"{cluster}-ca": _secret_fields(authority.pair),
        f"{cluster}-ca-bundle": {"ca.crt": bundle},
        f"{cluster}-server-cert": _secret_fields(authority.issue(hosts[0], hosts, peer=True))
        | {"ca.crt": bundle},
        f"{cluster}-client-cert": _secret_fields(authority.issue(f"{cluster}-client", peer=True))
        | {"ca.crt": bundle},
    }


def _secret_fields(pair: Pair) -> dict[str, str]:
    return {"tls.crt": pair.certificate.decode(), "tls.key": pair.key.decode()}


def environment(cluster: str) -> list[Object]:
    """Return environment variables for the certificate paths and the peer name that a donor expects."""
    paths = {
        "CA_CERT": "ca.crt",
        "SERVER_CERT": "server.crt",
        "SERVER_KEY": "server.key",
        "CLIENT_CERT": "client.crt",
        "CLIENT_KEY": "client.key",
    }
    variables = {"TLS_ENABLED": "true"} | {
        f"TLS_{key}_PATH": f"{FOLDER}/{file}" for key, file in paths.items()
    }
    variables["WSREP_SST_OPT_REMOTE_AUTH"] = f"{cluster}-client:"
    return [{"name": name, "value": value} for name, value in variables.items()]


def volume(cluster: str) -> Object:
    """Build the projected volume of certificates and keys that is mounted at `FOLDER`."""
    sources = [
        {"secret": {"name": f"{cluster}-{secret}", "items": [{"key": key, "path": path}]}}
        for secret, key, path in _FILES
    ]
    return {"name": "pki", "projected": {"sources": sources}}


def of_agent(folder: Path) -> ssl.SSLContext:
    """Return the agent's TLS context, which requires a client certificate from the same CA."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / "server.crt", folder / "server.key")
    context.load_verify_locations(folder / "ca.crt")
    context.verify_mode = ssl.CERT_REQUIRED
    return context


def of_operator(secret: Callable[[str, str], str], cluster: str) -> ssl.SSLContext:
    """Return the operator's TLS context. `secret(name, key)` reads a value of a Secret.

    The operator connects to pods by IP address, so host names are not checked.
    """
    context = ssl.create_default_context(cadata=secret(f"{cluster}-ca-bundle", "ca.crt"))
    context.check_hostname = False
    with tempfile.NamedTemporaryFile("w", suffix=".pem") as file:
        file.write("".join(secret(f"{cluster}-client-cert", key) for key in ("tls.crt", "tls.key")))
        file.flush()
        context.load_cert_chain(file.name)
    return context
