"""What a replay needs to know about the server, beyond the logs and the backup's manifest.

It is read from the live server, and saved with each piece of the logs for the day when that server is gone.
"""

from __future__ import annotations

import hashlib
import re
import zoneinfo
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from hasteward import EngineContext
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.server_setup import has_time_zones

#: they change what a statement does, and neither the log nor the manifest has them
_UNLOGGED = (
    "block_encryption_mode",
    "cte_max_recursion_depth",
    "default_storage_engine",
    "explicit_defaults_for_timestamp",
    "group_concat_max_len",
    "max_recursive_iterations",
    "max_sp_recursion_depth",
)
_FORMAT = "binlog_format"
_OFFSETS = (
    "SET time_zone = SYSTEM /*M! , max_recursive_iterations = 9999 */"
    " /*!80000 , cte_max_recursion_depth = 9999 */; WITH RECURSIVE days (t) AS (SELECT 2145000000"
    " UNION ALL SELECT t - 500000 FROM days WHERE t > 500000)"
    " SELECT t, TIMESTAMPDIFF(SECOND, '1970-01-01', FROM_UNIXTIME(t)) - t FROM days"
)
#: Somebody else may have written a tag, and these values become options of the scratch server.
_SAFE_VALUE = re.compile(r"[\w+-]+(/[\w+-]+)*", re.ASCII)


@dataclass(frozen=True, slots=True)
class ReplaySettings:
    """The settings of the server that wrote the logs.

    `variables` are those that the log does not record. The log says only SYSTEM where NOW() or a TIMESTAMP
    depended on the zone of the host: `offsets` is a digest of that zone's offsets, and `host_zone` a value
    for TZ that has them, or "". `has_zones` is whether the time zone tables are filled.
    """

    version: str
    log_format: str
    variables: Mapping[str, str]
    offsets: str
    host_zone: str
    has_zones: bool

    @property
    def details(self) -> dict[str, str]:
        """The settings as `hasteward.LogRange.details`."""
        return {
            "version": self.version,
            _FORMAT: self.log_format,
            "offsets": self.offsets,
            "tz": self.host_zone,
            "zones": str(int(self.has_zones)),
            **self.variables,
        }

    @classmethod
    def of(cls, details: Mapping[str, str]) -> ReplaySettings:
        """Reverse `details`, without the values that are not harmless."""
        harmless = {name: value for name, value in details.items() if _SAFE_VALUE.fullmatch(value)}
        return cls(
            version=details.get("version", ""),
            log_format=harmless.get(_FORMAT, ""),
            variables={name: harmless[name] for name in _UNLOGGED if name in harmless},
            offsets=harmless.get("offsets", ""),
            host_zone=harmless.get("tz", ""),
            has_zones=harmless.get("zones") == "1",
        )


def read_replay_settings(context: EngineContext, server: Server) -> ReplaySettings:
    """Read the settings from a live server."""
    names = ", ".join(f"'{name}'" for name in (*_UNLOGGED, _FORMAT))
    rows = server.table(context, f"SHOW GLOBAL VARIABLES WHERE Variable_name IN ({names})")
    variables = {row[0]: row[1] for row in rows}
    offsets = server.table(context, _OFFSETS)
    return ReplaySettings(
        version=server.version,
        log_format=variables.pop(_FORMAT),
        variables=variables,
        offsets=_digest(offsets),
        host_zone=_zone_with(offsets),
        has_zones=has_time_zones(context, server),
    )


def has_zones_of(context: EngineContext, server: Server, settings: ReplaySettings) -> bool:
    """Return whether `server` converts times as the server with these settings did."""
    if _digest(server.table(context, _OFFSETS)) != settings.offsets:
        return False
    return not settings.has_zones or has_time_zones(context, server)


def _digest(offsets: Sequence[Sequence[str]]) -> str:
    text = " ".join(offset for _, offset in offsets)
    return hashlib.sha256(text.encode()).hexdigest()[:12]


def _zone_with(offsets: Sequence[Sequence[str]]) -> str:
    """Return a value for TZ that matches all these pairs of Unix time and UTC offset, or "" if none does."""
    if all(offset == "0" for _, offset in offsets):
        return "UTC0"
    for zone in map(zoneinfo.ZoneInfo, sorted(zoneinfo.available_timezones() - {"localtime"})):
        if all(
            datetime.fromtimestamp(int(at), zone).utcoffset() == timedelta(0, int(by)) for at, by in offsets
        ):
            return zone.key
    return ""
