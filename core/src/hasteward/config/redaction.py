"""What a backup may save of the configuration. Whoever has the repository's password can read it."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from hasteward.config.file import TABLES
from hasteward.config.setting import Kind, Setting
from hasteward.domain.hosts.command_secrets import secrets_in
from hasteward.domain.text import may_hold_secret, without_passwords

#: where messages and pings go; often with a token
ADDRESSES = frozenset({"notify", "notice_url", "ping_url", "backup_ping_url"})
#: the commands that lead to clusters, without which nothing could be restored
PREFIXES = frozenset({"via", "containers"})
#: the keys of a job that are no settings
JOB_KEYS = frozenset({"command", "clusters", "all_clusters", "repositories", "follow_copies", "timeout"})


def without_secrets(
    document: Mapping[str, Any], known: Mapping[str, Setting], *, hooks: bool
) -> dict[str, Any]:
    """Return a configuration file or table as a backup may save it, with None for each possible secret.

    `known` are the definitions of the settings. `hooks` means that the user wants hook commands and
    notification addresses saved too, although they may hold tokens.
    """
    saved: dict[str, Any] = {}
    for written, value in document.items():
        key = written.replace("-", "_").lower()
        if key in TABLES and isinstance(value, dict):
            tables = {name: table for name, table in value.items() if isinstance(table, dict)}
            saved[key] = {name: without_secrets(table, known, hooks=hooks) for name, table in tables.items()}
        else:
            saved[key] = _safe_value(key, value, known, hooks=hooks)
    return saved


def _safe_value(key: str, value: object, known: Mapping[str, Setting], *, hooks: bool) -> object:
    """Return a setting's value to save in a backup, or None if it may hold a secret or is not `known`.

    Hook commands and notification addresses are saved only with `hooks`. The command prefixes that lead to
    clusters (`PREFIXES`) are needed for a restore, and are saved unless they seem to contain a secret.
    """
    words = value if isinstance(value, list | tuple) else [value]
    if not all(isinstance(word, str | int | float) for word in words):
        return None
    if key in JOB_KEYS or not value:
        return value
    setting = known.get(key)
    text = " ".join(map(str, words))
    if setting is None or (setting.secret and key not in ADDRESSES):
        return None
    if key in ADDRESSES or (setting.kind is Kind.COMMAND and key not in PREFIXES):
        return value if hooks else None
    if may_hold_secret(text) or secrets_in(text):
        return None
    masked = without_passwords(text)
    if masked == text:
        return value
    # an address without its password still tells where a repository is
    return masked if key == "backups_path" else None
