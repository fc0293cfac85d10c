"""What a pod takes from other objects: its environment, and volumes made of Secrets and ConfigMaps."""

from __future__ import annotations

import base64
import re
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from hasteward_lab.api.resources import CONFIG_MAPS, SECRETS
from hasteward_lab.kubelet.network import GATEWAY

if TYPE_CHECKING:
    from hasteward_lab.api.store import Store

Object = dict[str, Any]
# Issues a service account token, given namespace and name.
Issue = Callable[[str, str], str]

_API_ENV = {"KUBERNETES_SERVICE_HOST": GATEWAY, "KUBERNETES_SERVICE_PORT": "443"}
_API_ENV |= {"KUBERNETES_SERVICE_PORT_HTTPS": "443", "KUBERNETES_PORT": f"tcp://{GATEWAY}:443"}


def expanded(text: str, env: Mapping[str, str]) -> str:
    """Expand ``$(NAME)`` references as Kubernetes does: ``$$`` escapes ``$``, and unknown names stay."""

    def substitute(reference: re.Match[str]) -> str:
        name = reference[1]
        if not name:
            return "$"
        return env.get(name, reference[0])

    return re.sub(r"\$(?:\$|\(([^()]+)\))", substitute, text)


class MissingError(Exception):
    """The pod needs an object or a key that is not there; the message is the kubelet's."""


def environment(store: Store, pod: Object, row: Object, address: str) -> dict[str, str]:
    """Return the environment of the container with the spec `row`; `address` is the pod's IP.

    Raises MissingError if a required Secret, ConfigMap or key does not exist.
    """
    namespace = pod["metadata"]["namespace"]
    env = dict(_API_ENV)
    for source in row.get("envFrom", []):
        prefix = source.get("prefix", "")
        for key, content in _env_from(store, namespace, source).items():
            env[prefix + key] = content.decode(errors="replace")
    for variable in row.get("env", []):
        value: str | None = expanded(variable.get("value") or "", env)
        if "valueFrom" in variable:
            value = _value_from(store, namespace, variable["valueFrom"], pod, address)
        if value is not None:
            env[variable["name"]] = value
    return env


def _env_from(store: Store, namespace: str, source: Object) -> dict[str, bytes]:
    """Return all data of the Secret or ConfigMap that an `envFrom` entry names."""
    for field, resource in (("secretRef", SECRETS), ("configMapRef", CONFIG_MAPS)):
        reference = source.get(field)
        if reference:
            return _read_data(store, resource, namespace, reference["name"], bool(reference.get("optional")))
    return {}


def _value_from(store: Store, namespace: str, source: Object, pod: Object, address: str) -> str | None:
    """Resolve a variable's `valueFrom`; return None if it names an optional key that is missing."""
    for field, resource in (("secretKeyRef", SECRETS), ("configMapKeyRef", CONFIG_MAPS)):
        reference = source.get(field)
        if reference:
            optional = bool(reference.get("optional"))
            data = _read_data(store, resource, namespace, reference["name"], optional)
            if reference["key"] not in data:
                if optional:
                    return None
                kind = resource.kind
                raise MissingError(
                    f"couldn't find key {reference['key']} in {kind} {namespace}/{reference['name']}"
                )
            return data[reference["key"]].decode(errors="replace")
    return _pod_field(pod, source.get("fieldRef", {}).get("fieldPath", ""), address)


def _pod_field(pod: Object, path: str, address: str) -> str:
    """Return the pod field that a downward API `fieldPath` names; "" if the lab does not support it."""
    values = {
        "metadata.name": pod["metadata"]["name"],
        "metadata.namespace": pod["metadata"]["namespace"],
        "metadata.uid": pod["metadata"].get("uid", ""),
        "spec.nodeName": pod["spec"].get("nodeName", ""),
        "spec.serviceAccountName": pod["spec"].get("serviceAccountName", ""),
        "status.podIP": address,
    }
    return str(values.get(path, ""))


def _read_data(store: Store, resource: Any, namespace: str, name: str, optional: bool) -> dict[str, bytes]:
    """Return the decoded data of a Secret or ConfigMap. If it is missing, raise unless it is `optional`."""
    item = store.find(resource, namespace, name)
    if item is None:
        if optional:
            return {}
        raise MissingError(f'{resource.singular} "{name}" not found')
    texts = item.get("data") or {}
    if resource == SECRETS:
        return {key: base64.b64decode(value) for key, value in texts.items()}
    binary = {key: base64.b64decode(value) for key, value in (item.get("binaryData") or {}).items()}
    return {**{key: value.encode() for key, value in texts.items()}, **binary}


def fill(store: Store, pod: Object, volume: Object, folder: Path, issue: Issue) -> None:
    """Write the files of a Secret, ConfigMap or projected volume; MissingError if a source is missing."""
    for source in volume.get("projected", {}).get("sources", [volume]):
        _write_key_files(store, pod["metadata"]["namespace"], source, folder)
        token = source.get("serviceAccountToken")
        if token:
            account = pod["spec"].get("serviceAccountName") or "default"
            folder.mkdir(parents=True, exist_ok=True)
            text = issue(pod["metadata"]["namespace"], account)
            (folder / token["path"]).write_text(text, encoding="ascii")
        for row in source.get("downwardAPI", {}).get("items", []):
            folder.mkdir(parents=True, exist_ok=True)
            text = str(_pod_field(pod, row["fieldRef"]["fieldPath"], ""))
            (folder / row["path"]).write_text(text, encoding="utf-8")


def _write_key_files(store: Store, namespace: str, volume: Object, folder: Path) -> None:
    """Write the keys of a Secret or ConfigMap volume as files into `folder`; ignore other volume types."""
    for field, resource, name_field in (
        ("secret", SECRETS, "secretName"),
        ("configMap", CONFIG_MAPS, "name"),
    ):
        source = volume.get(field)
        if source is None:
            continue
        object_name = source[name_field] if name_field in source else source["name"]
        data = _read_data(store, resource, namespace, object_name, bool(source.get("optional")))
        items = source.get("items")
        files = {item["path"]: data.get(item["key"]) for item in items} if items else data
        modes = {item["path"]: item["mode"] for item in items or [] if "mode" in item}
        folder.mkdir(parents=True, exist_ok=True)
        for path, content in files.items():
            if content is None:
                raise MissingError(f"references non-existent {resource.singular} key: {path}")
            (folder / path).parent.mkdir(parents=True, exist_ok=True)
            (folder / path).write_bytes(content)
            (folder / path).chmod(modes.get(path, source.get("defaultMode", 0o644)))
