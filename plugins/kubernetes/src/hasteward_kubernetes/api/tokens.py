"""Save refreshed tokens in a kubeconfig, and change nothing else.

The text is edited, because a YAML library would write other values: `true` for `on`, and `1.1` for `1.10`.
"""

from __future__ import annotations

import errno
import json
import re
from collections.abc import Mapping
from typing import Any

import yaml

from hasteward.adapters.files import atomic_file
from hasteward_kubernetes.api.kubeconfig import (
    KubeconfigEntry,
    kubeconfig_error,
    parse_kubeconfig,
    read_text,
)

#: tokens that need neither quotes nor escapes
_PLAIN = re.compile(r"[A-Za-z][\w.~+/=-]*", re.ASCII)
#: the file is a mount of its own, or its folder or owner is not ours
_NOT_REPLACEABLE = frozenset({errno.EBUSY, errno.EROFS, errno.EACCES, errno.EPERM})


def save(user: KubeconfigEntry, tokens: Mapping[str, str]) -> None:
    """Write `tokens` into the user's auth-provider in its kubeconfig. Raises InvalidInput or OSError.

    The file is replaced atomically if possible, and otherwise overwritten in place.
    """
    text = read_text(user.file)
    try:
        for key, token in tokens.items():
            text = _with_token(text, user.name, key, token)
    except yaml.YAMLError, LookupError:
        # the library's message would quote the file
        raise kubeconfig_error(user.file, f"the refreshed tokens of {user} cannot be saved in it") from None
    parse_kubeconfig(user.file, text)  # never write what cannot be read
    file = user.file.resolve()
    data = text.encode()
    try:
        with atomic_file(file, like=file) as new:
            new.write(data)
    except OSError as error:
        if error.errno not in _NOT_REPLACEABLE:
            raise
        file.write_bytes(data)


def _with_token(text: str, name: str, key: str, token: str) -> str:
    """Return the kubeconfig text with the auth-provider value `key` of user `name` replaced by `token`."""
    # JSON may be indented with tabs, which YAML does not allow
    root = yaml.compose(text.replace("\t", " "), yaml.SafeLoader)
    users = {_child(row, "name").value: row for row in _child(root, "users").value}
    node = _child(users[name], "user", "auth-provider", "config", key)
    start, end = node.start_mark.index, node.end_mark.index
    old = text[start:end].rstrip()
    if node.value and node.value in old and _PLAIN.fullmatch(token):
        # Keep what surrounds the old value, such as its quotes.
        before, _, after = old.rpartition(node.value)
        new = before + token + after
    else:
        new = json.dumps(token)
    return text[:start] + new + text[start + len(old) :]


def _child(node: Any, *keys: str) -> Any:
    """Return the YAML node at this path of mapping keys. Raise KeyError if a key is missing."""
    for key in keys:
        yaml.constructor.SafeConstructor().flatten_mapping(node)  # for `<<`
        node = {name.value: value for name, value in node.value}[key]
    return node
