"""Records the server settings that loading a dump depends on, and turns them into scratch server options.

Somebody else may have written a manifest, so only the variables and plugins that are listed here are taken
from it. None of them names a file, runs a command or opens a connection.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from hasteward import EngineContext, InvalidInput
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.facts.manifest import Catalog, Setup, may_have_events

#: these are fixed when the data directory is created
DATADIR_VARIABLES: Final = ("lower_case_table_names", "innodb_page_size", "aria_block_size")
_VARIABLES: Final = (
    *DATADIR_VARIABLES,
    "character_set_collations",
    "character_set_server",
    "collation_server",
    "default_regex_flags",
    "default_week_format",
    "div_precision_increment",
    "innodb_default_row_format",
    "innodb_file_per_table",
    "lc_time_names",
    "max_sort_length",
    "myisam_data_pointer_size",
    "mysql56_temporal_format",
    "old_mode",
    "partial_revokes",
)
_SAFE_VALUE = re.compile(r"[\w,=]{0,2000}", re.ASCII)
#: libraries that accounts and tables may need
_PLUGINS: Final = (
    "auth_ed25519",
    "auth_mysql_sha2",
    "auth_parsec",
    "auth_socket",
    "mysql_no_login",
    "provider_bzip2",
    "provider_lz4",
    "provider_lzma",
    "provider_lzo",
    "provider_snappy",
    "type_mysql_json",
)
#: the libraries of storage engines; MySQL has the first two built in
_ENGINES: Final = {
    "archive": "ha_archive",
    "blackhole": "ha_blackhole",
    "mroonga": "ha_mroonga",
    "oqgraph": "ha_oqgraph",
    "rocksdb": "ha_rocksdb",
}
#: Limits are lifted, because a source holds what was allowed at any time, or in any session.
_DEFAULTS: Final = {
    "innodb_buffer_pool_size": "256M",
    "innodb_flush_log_at_trx_commit": "0",
    "max_allowed_packet": "1G",
    "max_heap_table_size": "16G",
    "mysql_native_password": "ON",
    "restrict_fk_on_non_standard_key": "OFF",
}
#: The options that isolate the scratch server, and that the user therefore cannot set.
_RESERVED_OPTIONS: Final = re.compile(
    r"datadir|tmpdir|socket|pid_file|port|bind_address|skip_networking|event_scheduler"
)
#: The index of "Library" in a row of SHOW PLUGINS.
_LIBRARY_COLUMN = 3


def read_setup(context: EngineContext, server: Server) -> Setup:
    """Read the variables and plugins that a manifest records, to set up a scratch server like this one."""
    names = ", ".join(f"'{name}'" for name in (*_VARIABLES, "event_scheduler"))
    rows = server.table(context, f"SHOW GLOBAL VARIABLES WHERE Variable_name IN ({names}); SHOW PLUGINS")
    # A variable is (name, value). A plugin is (name, status, type, library, licence).
    variables = [tuple(row) for row in rows if len(row) <= _LIBRARY_COLUMN]
    plugins = [row for row in rows if len(row) > _LIBRARY_COLUMN]
    libraries = {row[_LIBRARY_COLUMN].partition(".")[0] for row in plugins if row[1] == "ACTIVE"}
    return {
        "variables": {row[0]: row[1] for row in variables if row[0] in _VARIABLES},
        "plugins": [name for name in _PLUGINS if name in libraries],
        "scheduler": ("event_scheduler", "ON") in variables,
    }


def storage_engines(catalog: Catalog) -> dict[str, str]:
    """Return the storage engines that a snapshot uses, each with one of its tables as an example."""
    examples = {}
    for schema, entry in catalog.get("schemas", {}).items():
        for table, engine in entry["tables"].items():
            if engine:
                examples[str(engine)] = f"{schema}.{table}"
    return examples


def server_options(catalog: Catalog, settings: Iterable[tuple[str, str]]) -> list[str]:
    """Return the command-line options for a scratch server that is set up like the source in `catalog`.

    The user's `settings` override the recorded values. Raise InvalidInput for a setting that would break
    the server's isolation.
    """
    given = [(name.lower().replace("-", "_"), value) for name, value in settings]
    reserved = [name for name, _ in given if _RESERVED_OPTIONS.fullmatch(name.removeprefix("loose_"))]
    if reserved:
        raise InvalidInput(
            f"--scratch-setting cannot change {reserved[0]}: it keeps the scratch server apart from others",
            hint="leave it out",
            code="setting.invalid",
        )
    setup = catalog.get("setup") or {}
    # Older manifests record only this variable, and outside of "setup".
    lower_case = catalog.get("lower_case_table_names") or 0
    recorded = {"lower_case_table_names": lower_case, **setup.get("variables", {})}
    # Somebody else may have written the manifest, so only known variables with harmless values are taken.
    values = dict(_DEFAULTS)
    for name, value in recorded.items():
        if name in _VARIABLES and _SAFE_VALUE.fullmatch(str(value)):
            values[name] = str(value)
    plugins = [name for name in _PLUGINS if name in setup.get("plugins", ())]
    plugins += [_ENGINES[name] for name in map(str.lower, storage_engines(catalog)) if name in _ENGINES]
    # "loose" ignores an unknown variable: the two products, and their builds, do not have the same variables.
    options = [f"--loose_{name}={value}" for name, value in values.items() if name not in dict(given)]
    options += [f"--plugin_load_add={name}.so" for name in plugins]
    options += [f"--{name}={value}" for name, value in given]
    return options


def has_time_zones(context: EngineContext, server: Server) -> bool:
    """Return whether the server's time zone tables are filled."""
    return server.lines(context, "SELECT CONVERT_TZ('2020-01-01', 'UTC', 'Europe/Paris') IS NULL") == ["0"]


def needs_time_zones(catalog: Catalog) -> bool:
    """Return whether a scratch server needs its time zone tables filled to load this snapshot.

    A named zone (``Europe/Berlin``) needs them, and an offset (``+01:00``) does not. The catalog has the zone
    of the source server. Each event has a zone of its own, so any event may need them.
    """
    has_events = any(map(may_have_events, catalog.get("schemas", {}).values()))
    return has_events or str(catalog.get("time_zone") or "")[:1].isalpha()
