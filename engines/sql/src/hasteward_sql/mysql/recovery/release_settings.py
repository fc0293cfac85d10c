"""The variables with which each part of the logs is replayed: those of the release that wrote it.

The scratch server may be newer than the logs. After an upgrade in place, the logs are of two releases.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace

from hasteward import Manifest
from hasteward_sql.mysql.collect.client import Flavour, release
from hasteward_sql.mysql.facts.manifest import catalog_of
from hasteward_sql.mysql.facts.quoting import encoded, quoted
from hasteward_sql.mysql.recovery.account_statements import FORGET_ROUTINES
from hasteward_sql.mysql.recovery.binlog.log_events import FORMAT, LogEvent
from hasteward_sql.mysql.recovery.binlog.reader import LogReader
from hasteward_sql.mysql.recovery.replay_settings import ReplaySettings

_COLLATIONS = "character_set_collations"
#: The releases of MariaDB that have changed a default. MySQL logs every variable whose default has changed,
#: or the scratch server has it in its most lenient state.
_UTF8_IS_A_MODE = (10, 6)
_EXPLICIT_DEFAULTS = (10, 10)
_UCA_1400 = (11, 5)
_UCA_1400_COLLATIONS = ",".join(
    f"{charset}={charset}_uca1400_ai_ci" for charset in ("utf8mb3", "ucs2", "utf8mb4", "utf16", "utf32")
)
#: the variables that MariaDB 11.2 has added, with the values at which it behaves as before
_ADDED_IN = (11, 2)
_ADDED = {_COLLATIONS: "", "block_encryption_mode": "aes-128-ecb"}


def first_settings(logs: LogReader, base: Manifest) -> ReplaySettings:
    """Return the settings with which the scratch server loads the backup `base`, and begins the replay."""
    return replace(logs.replay_settings(), variables=_variables(logs, base, base.server_version))


def with_settings(events: Iterable[LogEvent], logs: LogReader, base: Manifest) -> Iterator[LogEvent]:
    """Yield the events after the backup `base`, and set the variables that differ after an upgrade."""
    current = _variables(logs, base, base.server_version)
    for event in events:
        yield event
        if event.kind == FORMAT:
            wanted = _variables(logs, base, event.server_version)
            yield from (event.as_query(encoded(sql)) for sql in _switch(current, wanted))
            current = wanted


def _switch(current: Mapping[str, str], wanted: Mapping[str, str]) -> Iterator[str]:
    changed = {name: value for name, value in wanted.items() if current.get(name) != value}
    for name, value in changed.items():
        yield f"SET SESSION {name} = {value if value.isdigit() else quoted(value)}"
    if _COLLATIONS in changed:
        # Triggers and routines keep the collations with which they were parsed, and the server had restarted.
        yield "FLUSH TABLES"
        yield FORGET_ROUTINES


def _variables(logs: LogReader, base: Manifest, version: str) -> dict[str, str]:
    """Return the variables for what a server of `version` has logged, beyond those in the manifest `base`.

    A piece has the settings of the server that saved it, which may be newer than its file. If no server of
    that release was ever asked, the latest settings stand in: an upgrade usually keeps the configuration.
    """
    writing, replaying = release(version), release(logs.scratch_version)
    recorded = [known for known in logs.known_settings() if release(known.version)[:2] == writing[:2]]
    variables = dict((recorded[-1] if recorded else logs.replay_settings()).variables)
    if logs.flavour is Flavour.MYSQL:
        return variables
    dumping = release(base.server_version)
    setup = (catalog_of(base).get("setup") or {}).get("variables", {})
    if writing < _EXPLICIT_DEFAULTS <= replaying and not recorded:
        variables["explicit_defaults_for_timestamp"] = "OFF"
    if dumping < _UTF8_IS_A_MODE <= replaying:
        modes = re.findall(r"\w+", str(setup.get("old_mode", "")), re.ASCII)
        variables["old_mode"] = ",".join([*modes, "UTF8_IS_UTF8MB3"])
    if writing < _ADDED_IN <= replaying:
        variables |= _ADDED
    elif dumping < _UCA_1400 <= writing and not setup.get(_COLLATIONS):
        # The log has this variable for a statement that uses it, but not for a program that was cached.
        variables[_COLLATIONS] = _UCA_1400_COLLATIONS
    return variables
