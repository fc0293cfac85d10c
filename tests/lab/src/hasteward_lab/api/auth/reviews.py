"""Access reviews, answered by the same authorizer that checks requests."""

from __future__ import annotations

import datetime as dt
from typing import TYPE_CHECKING, Any

from hasteward_lab.api.auth.identity import ISSUER, User, audiences, named
from hasteward_lab.api.auth.rbac import Attributes
from hasteward_lab.api.errors import ApiError
from hasteward_lab.api.resources import (
    ACCESS_REVIEWS,
    ACCOUNTS,
    LOCAL_REVIEWS,
    OTHERS_REVIEWS,
    RULES_REVIEWS,
    SELF_REVIEWS,
    Resource,
)
from hasteward_lab.faults import Call

if TYPE_CHECKING:
    from hasteward_lab.api.context import ApiContext

Object = dict[str, Any]

_MIN_TOKEN_SECONDS = 600
_DEFAULT_TOKEN_SECONDS = 3600


def answer(resource: Resource, body: Object, context: ApiContext, user: User) -> Object:
    """Return the review with its status filled in."""
    spec = body.get("spec") or {}
    if resource == ACCESS_REVIEWS:
        status = _review_access(spec, context, user)
    elif resource in {OTHERS_REVIEWS, LOCAL_REVIEWS}:
        status = _review_access(spec, context, named(spec.get("user", ""), tuple(spec.get("groups") or ())))
    elif resource == RULES_REVIEWS:
        if not spec.get("namespace"):
            raise ApiError(400, "no namespace on request")
        status = _review_rules(spec["namespace"], context, user)
    elif resource == SELF_REVIEWS:
        status = {"userInfo": {"username": user.name, "groups": list(user.all_groups)}}
    else:
        status = _review_token(spec, context)
    kind = {"kind": resource.kind, "apiVersion": resource.api_version}
    return {**kind, "metadata": {"creationTimestamp": None}, "spec": spec, "status": status}


def allows(context: ApiContext, wanted: Attributes) -> tuple[bool, str]:
    """Check a request against RBAC and the active faults; returns (allowed, reason)."""
    call = Call(
        user=wanted.user.name,
        verb=wanted.verb,
        resource=wanted.resource,
        subresource=wanted.subresource,
        namespace=wanted.namespace,
        name=wanted.name,
    )
    if wanted.resource and context.faults.forbids(call):
        return False, ""
    decision = context.authorizer.decide(wanted)
    return decision.allowed, decision.reason


def _review_access(spec: Object, context: ApiContext, user: User) -> Object:
    """Return the status of an access review: whether `user` may make the request that `spec` describes."""
    resource, non_resource = spec.get("resourceAttributes"), spec.get("nonResourceAttributes")
    if (resource is None) is (non_resource is None):
        raise ApiError(
            422,
            "spec.resourceAttributes: Invalid value: exactly one of nonResourceAttributes or "
            "resourceAttributes must be specified",
        )
    if non_resource is not None:
        wanted = Attributes(user, non_resource.get("verb", ""), path=non_resource.get("path", ""))
    else:
        keys = ("verb", "group", "resource", "subresource", "namespace", "name")
        wanted = Attributes(user, **{key: (resource or {}).get(key) or "" for key in keys})
    allowed, reason = allows(context, wanted)
    status: Object = {"allowed": allowed}
    if reason:
        status["reason"] = reason
    return status


def _review_rules(namespace: str, context: ApiContext, user: User) -> Object:
    """Return the status of a SelfSubjectRulesReview: everything that the user may do in the namespace."""
    rules = context.authorizer.rules(user, namespace)
    fields = ("verbs", "apiGroups", "resources", "resourceNames")
    resources = [
        {key: rule[key] for key in fields if rule.get(key)} for rule in rules if rule.get("resources")
    ]
    paths = [
        {key: rule[key] for key in ("verbs", "nonResourceURLs")}
        for rule in rules
        if rule.get("nonResourceURLs")
    ]
    return {"resourceRules": resources, "nonResourceRules": paths, "incomplete": False}


def _review_token(spec: Object, context: ApiContext) -> Object:
    """Return the status of a TokenReview: the token's user, if it is valid for a requested audience."""
    user = context.authenticator.by_token(spec.get("token", ""))
    requested = list(spec.get("audiences") or [ISSUER])
    token_audiences = audiences(spec.get("token", ""))
    shared = [audience for audience in requested if token_audiences is None or audience in token_audiences]
    if user is None or not shared:
        return {"user": {}, "error": "[invalid bearer token, token lookup failed]"}
    user_info: Object = {"username": user.name, "groups": list(user.all_groups)}
    # A service account's user name is system:serviceaccount:NAMESPACE:NAME.
    prefix, _, name = user.name.rpartition(":")
    _, _, namespace = prefix.rpartition(":")
    account = context.store.find(ACCOUNTS, namespace, name)
    if account is not None:
        user_info["uid"] = account["metadata"]["uid"]
    return {"authenticated": True, "user": user_info, "audiences": shared}


def token_request(body: Object, context: ApiContext, namespace: str, name: str) -> Object:
    """Issue a token for a service account, and return it as a TokenRequest object."""
    spec = body.get("spec") or {}
    seconds = int(spec.get("expirationSeconds") or _DEFAULT_TOKEN_SECONDS)
    if seconds < _MIN_TOKEN_SECONDS:
        raise ApiError(
            422,
            f"spec.expirationSeconds: Invalid value: {seconds}: may not specify a duration less than "
            "10 minutes",
        )
    audiences = list(spec.get("audiences") or [])
    token, expires_at = context.authenticator.issue(namespace, name, seconds, audiences)
    expiry_timestamp = dt.datetime.fromtimestamp(expires_at, dt.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    return {
        "kind": "TokenRequest",
        "apiVersion": "authentication.k8s.io/v1",
        "metadata": {"name": name, "namespace": namespace, "creationTimestamp": None},
        "spec": {**spec, "expirationSeconds": seconds},
        "status": {"token": token, "expirationTimestamp": expiry_timestamp},
    }
