"""Authentication at the agent: by password, or by the operator's service account token."""

from __future__ import annotations

import base64
import hmac
import http.client
import json
import ssl
from pathlib import Path
from typing import Any

from hasteward_lab.api import automount
from hasteward_lab.kubelet.network import GATEWAY

Object = dict[str, Any]

_USER = "mariadb-operator"
#: namespace and name of the operator's service account, which agents trust
OPERATOR = ("mariadb-operator", "mariadb-operator")
_REVIEWS = "/apis/authentication.k8s.io/v1/tokenreviews"
_TIMEOUT = 5.0


def basic(password: str) -> str:
    """Return the `Authorization` header for basic authentication."""
    return "Basic " + base64.b64encode(f"{_USER}:{password}".encode()).decode()


def by_password(given: str, password: str) -> int:
    """Check a basic authentication header; returns the HTTP status."""
    return 200 if hmac.compare_digest(given, basic(password)) else 401


def by_token(given: str, account: Path) -> int:
    """Check a bearer token with a TokenReview made as the pod's own account; returns the HTTP status."""
    scheme, _, token = given.partition(" ")
    if scheme != "Bearer":
        return 401
    context = ssl.create_default_context(cafile=str(account / "ca.crt"))
    api = http.client.HTTPSConnection(GATEWAY, 443, timeout=_TIMEOUT, context=context)
    own_token = (account / "token").read_text(encoding="ascii")
    body = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token}}
    headers = {"Authorization": f"Bearer {own_token}", "Content-Type": "application/json"}
    try:
        api.request("POST", _REVIEWS, json.dumps(body), headers)
        response = api.getresponse()
        review: Object = json.loads(response.read())
    except OSError:
        return 401
    finally:
        api.close()
    status = review.get("status") or {}
    if response.status >= 300 or not status.get("authenticated"):
        return 401
    operator_user = "system:serviceaccount:{}:{}".format(*OPERATOR)
    return 200 if status["user"]["username"] == operator_user else 403


def mount() -> Object:
    """Build the mount of the service account volume, which the operator adds explicitly."""
    return {"name": "serviceaccount", "mountPath": automount.FOLDER}


def volume() -> Object:
    """Build the service account volume."""
    return {"name": "serviceaccount", "projected": automount.sources()}
