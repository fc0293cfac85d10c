# ruff: noqa: S608 - patterns of statements, which nobody runs
"""An in-memory MariaDB that emulates the client and dump programs as the engine uses them.

All members share one state. It accepts the statements that this project writes and those of its own dumps;
anything else is an error.
"""

from __future__ import annotations

import copy
import hashlib
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from hasteward.ports.kubernetes import PodRef
from hasteward_sql.mysql.collect import catalog, client
from hasteward_sql.mysql.dump.schema_splitter import END_MARKER
from hasteward_testing.kubernetes import Result

_NAME = r"`((?:[^`]|``)*)`"
_TWO = rf"{_NAME}\.{_NAME}"
_HEX = r"X'([0-9a-f]*)'"
_KINDS = {"TRIGGER": "triggers", "VIEW": "views", "PROCEDURE": "routines", "EVENT": "events"}
#: the separator between the statements of a query
_NEXT = "; "
_DF = b"Filesystem 1024-blocks Used Available Capacity Mounted\n/dev/x 10000 500 9500 5% /d\n"
#: the kernel's limit on the length of one argument
_LONGEST = 128 * 1024
#: the cluster's state UUID
HISTORY = "5a1e7c5e-0000-11f0-8000-000000000001"
ALIKE = "utf8mb4", "utf8mb4_uca1400_ai_ci"


class SqlError(Exception):
    """An error as the client would report it."""


@dataclass
class Schema:
    """One schema; a short string stands for the content of each table or other object. That of a trigger ends
    with its table.
    """

    tables: dict[str, str] = field(default_factory=dict)
    triggers: dict[str, str] = field(default_factory=dict)
    views: dict[str, str] = field(default_factory=dict)
    routines: dict[str, str] = field(default_factory=dict)
    events: dict[str, str] = field(default_factory=dict)
    #: the rows of hasteward's own tables
    own: dict[str, dict[str, bytes]] = field(default_factory=dict)

    @property
    def marks(self) -> dict[str, bytes] | None:
        """The rows of the marker table."""
        return self.own.get(catalog.MARKER_TABLE)

    @property
    def picture(self) -> Any:
        """A copy of all content, for comparison."""
        return copy.deepcopy([self.tables, self.triggers, self.views, self.routines, self.events])


def shop() -> dict[str, Schema]:
    """Two schemas with some of everything."""
    return {
        "shop": Schema(
            {"item": "three rows", "log": "no row"},
            {"noted": "after insert on item"},
            {"v": "count of item"},
            {"p": "select 1"},
            {"e": "every day"},
        ),
        "other": Schema({"t": "one row"}),
    }


def tables_alone() -> dict[str, Schema]:
    """One schema without programs: what one RENAME swaps as a whole."""
    return {"shop": Schema({"item": "three rows", "log": "no row"})}


def _is_kept(schema: Schema) -> bool:
    stage = (schema.marks or {}).get("stage")
    return stage == b"kept" or (stage is None and bool(set(schema.tables) - {catalog.WAITING}))


def _program(kind: str, name: str, body: str) -> str:
    on = ""
    if kind == "TRIGGER":
        body, _, table = body.rpartition(" ")
        on = f"ON `{table}` FOR EACH ROW "
    return f"CREATE DEFINER=`root`@`%` {kind} `{name}` {on}X'{body.encode().hex()}';;\n"


def _hex(*values: str | None) -> str:
    return "\t".join("NULL" if value is None else value.encode().hex().upper() for value in values)


@dataclass
class Database:
    """The shared state. `apart` are members that report different checksums; `argvs` are the commands run."""

    schemas: dict[str, Schema] = field(default_factory=shop)
    accounts: dict[str, str] = field(default_factory=lambda: {"clerk": "SELECT ON shop.*"})
    apart: set[str] = field(default_factory=set)
    #: how many more waits for a member's queue time out
    sync_timeouts: int = 0
    table_bytes: int = 16384
    argvs: list[Sequence[str]] = field(default_factory=list)
    datadir: str = "/var/lib/mysql/"
    galera: bool = True
    #: the replication filters of each member, as SHOW VARIABLES prints them
    filters: dict[str, list[str]] = field(default_factory=dict)

    @property
    def live(self) -> Any:
        """The content that clients see, without a restore's working schemas."""
        found = {name: one.picture for name, one in self.schemas.items() if not catalog.is_ours(name)}
        return [found, dict(self.accounts)]

    @property
    def residue(self) -> list[str]:
        """Leftover schemas, apart from those that a restore keeps on purpose."""
        return sorted(
            name
            for name, one in self.schemas.items()
            if name.startswith(catalog.NEW_PREFIX)
            or (name.startswith(catalog.OLD_PREFIX) and not _is_kept(one))
        )

    def damage(self) -> None:
        """Damage the data so that it needs a restore."""
        self.schemas["shop"].tables = {"item": "nothing", "stray": "a row"}
        if "other" in self.schemas:
            self.schemas["shop"].triggers.clear()
            self.schemas["shop"].routines["p"] = "select 2"
            self.schemas["other"].tables["t"] = "another row"

    def __call__(self, pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result | None:
        """Run a database program; None for any other command."""
        self.argvs.append(argv)
        if list(argv[1:3]) == ["-c", client.FIND_PROGRAMS]:
            return Result(f"mariadb mariadb-dump\n\n@@\n{self._client(pod, argv[3:], '')}@@\n".encode())
        if list(argv[1:3]) == ["-c", client.WITH_HEARTBEAT]:
            argv = [*argv[6:], "-e", argv[5]]
        try:
            if max(map(len, argv)) >= _LONGEST:
                raise SqlError("Argument list too long")
            match argv[0]:
                case "df":
                    return Result(_DF)
                case "mariadb-dump":
                    return Result(self._dump(argv))
                case "mariadb":
                    return Result(self._client(pod, argv, stdin.decode()).encode())
        except (SqlError, ValueError) as error:  # ValueError: a literal was corrupted in transit
            return Result(b"", str(error).encode(), 1)
        return None

    def _client(self, pod: PodRef, argv: Sequence[str], text: str) -> str:
        if "-e" in argv:
            return self._ask(pod, argv[argv.index("-e") + 1])
        self._load(text, next((word[11:] for word in argv if word.startswith("--database=")), ""))
        return ""

    # --- the dump program -----------------------------------------------------------------------------

    def _dump(self, argv: Sequence[str]) -> bytes:
        names = list(argv[argv.index("--") + 1 :])
        schema = self.schemas[names[0]]
        if "--triggers" in argv:
            kinds = {"TRIGGER": schema.triggers, "PROCEDURE": schema.routines, "EVENT": schema.events}
            rows = [(kind, name, body) for kind, found in kinds.items() for name, body in found.items()]
            return "".join(_program(*row) for row in rows).encode() + END_MARKER + b"\n"
        text = ""
        for name in names:
            text += f"\n--\n-- Current Database: `{name}`\n--\n\nUSE `{name}`;\n"
            for table, body in self.schemas[name].tables.items():
                text += f"\n--\n-- Table structure for table `{table}`\n--\n\n"
                text += f"CREATE TABLE `{table}` X'{body.encode().hex()}';\n"
        text += "/*!40103 SET TIME_ZONE=@OLD_TIME_ZONE */;\n"
        return text.encode() + END_MARKER + b"\n"

    # --- the client: queries ---

    def _ask(self, pod: PodRef, asked: str) -> str:
        if " stamp FROM " in asked:  # nobody migrates
            return ""
        if asked.endswith("SHOW ALL SLAVES STATUS"):
            return "".join(f"{line}\n" for line in self._look(pod))
        if "information_schema.SCHEMATA" in asked:
            return "".join(f"{line}\n" for line in self._inventory())
        return "".join(f"{line}\n" for each in asked.split(_NEXT) for line in self._answer(pod, each))

    def _answer(self, pod: PodRef, asked: str) -> list[str]:
        for pattern, answer in self._questions(pod):
            if found := re.search(pattern, asked, re.DOTALL):
                return answer(found)
        raise SqlError(f"ERROR 1064 (42000): near {asked[:60]!r}")

    def _questions(self, pod: PodRef) -> list[tuple[str, Callable[[re.Match[str]], list[str]]]]:
        """Query patterns and their handlers; the first match wins."""
        galera = [f"wsrep_on\t{'ON' if self.galera else 'OFF'}"]
        return [
            (r"VERSION\(\)", lambda _: [_hex("11.8.2-MariaDB-log", "0", "18446744073709551615", "SYSTEM")]),
            (r"^SHOW SESSION VARIABLES|^SHOW GRANTS FOR PUBLIC|^USE ", lambda _: []),
            (r"^SHOW PLUGINS", lambda _: ["InnoDB\tACTIVE\tSTORAGE ENGINE\tNULL\tGPL"]),
            (r"^SHOW GRANTS$", lambda _: ["GRANT ALL PRIVILEGES ON *.* TO `root`@`%`"]),
            (r"information_schema\.COLUMNS|FROM mysql\.(procs_priv|servers)", lambda _: []),
            (r"TABLE_CONSTRAINTS|TABLES WHERE TABLE_SCHEMA = 'mysql'", lambda _: []),
            (rf"^SELECT HEX\('(\d+)'\).*EVENT_OBJECT_SCHEMA = CONVERT\({_HEX}", self._barriers),
            (rf"^SHOW CREATE VIEW {_TWO}", self._show_view),
            (r"^SHOW GLOBAL VARIABLES LIKE 'wsrep_on'", lambda _: galera),
            (r"^SHOW GLOBAL VARIABLES WHERE.*'replicate_do_db'", lambda _: self.filters.get(pod.name, [])),
            (r"^SHOW GLOBAL VARIABLES WHERE", lambda _: ["read_only\tOFF", *galera]),
            # in use, so that a restore takes one session, and its calls come in the same order each time
            (r"@@max_connections", lambda _: [_hex("151", "0", "0", "1", "10.0.0.1:5", "/tmp", "16384")]),
            (r"^SHOW GLOBAL STATUS LIKE 'Threads_connected'", lambda _: ["Threads_connected\t1"]),
            (r"^SHOW GLOBAL STATUS LIKE '(Innodb_buffer_pool_pages_free)'", lambda found: [f"{found[1]}\t0"]),
            (r"information_schema\.(PROCESSLIST|EVENTS|KEY_COLUMN_USAGE)|VIEW_DEFINITION LIKE", lambda _: []),
            (r"@@datadir", lambda _: [_hex(self.datadir)]),
            (rf"^SELECT 1 FROM {_TWO} LIMIT 1$", self._has_row),
            (
                rf"^SELECT COUNT\(\*\) FROM \(SELECT 1 FROM {_TWO}",
                lambda found: self._has_row(found) or ["0"],
            ),
            (r"UPDATE_TIME.*CREATE_TIME", lambda _: self._change_times()),
            (r"^XA RECOVER|REFERENTIAL_CONSTRAINTS|^SET ", lambda _: []),
            (r"INTO @applied", lambda _: self._wait_for_queue()),
            (r"^SHOW PROCESSLIST", lambda _: ["7\troot\tlocalhost\tshop\tQuery\t0\tx\tSHOW PROCESSLIST"]),
            (r"FROM mysql\.user", lambda _: [_hex(name, "%", "N") for name in self.accounts]),
            (r"^SELECT '(hasteward \w+)'", lambda found: [found[1]]),
            (rf"^SHOW CREATE USER {_NAME}", lambda found: [f"CREATE USER `{found[1]}`"]),
            (
                rf"^SHOW GRANTS FOR {_NAME}",
                lambda found: [f"GRANT {self.accounts[found[1]]} TO `{found[1]}`"],
            ),
            (rf"^SELECT (\d+) FROM .*TABLE_SCHEMA = CONVERT\({_HEX}", self._has_mark),
            (rf"^SELECT (\d+), HEX\(part\), .* FROM {_TWO}", self._read_numbered_marks),
            (rf"^SELECT HEX\(part\), HEX\(body\) FROM {_TWO}", self._read_marks),
            (r"^CHECKSUM TABLE (.*)", lambda found: self._checksums(pod, found[1])),
        ]

    def _look(self, pod: PodRef) -> list[str]:
        """A writable server without GTIDs, which replicates from nobody."""
        variables = {"server_id": "1", "hostname": pod.name, "datadir": self.datadir, "socket": "/run/s"}
        variables |= dict.fromkeys(("gtid_current_pos", "gtid_binlog_state", "gtid_slave_pos"), "")
        lines = [f"@@{name}\t{_hex(value)}" for name, value in variables.items()]
        marked = [name for name, schema in self.schemas.items() if catalog.MARKER_TABLE in schema.own]
        lines += [f"marked\t{_hex(name)}" for name in marked]
        return [
            *lines,
            "log_slave_updates\tOFF",
            f"wsrep_cluster_state_uuid\t{HISTORY}",
            "channels",
            "channels",
        ]

    def _inventory(self) -> list[str]:
        lines = [_hex("schema", name, *ALIKE, "", None, None) for name in self.schemas]
        for name, schema in self.schemas.items():
            size, tables = str(self.table_bytes), dict(schema.tables)
            tables |= dict.fromkeys(schema.own, "")
            lines += [_hex("table", name, table, "BASE TABLE", "InnoDB", size, None, "") for table in tables]
            lines += [_hex("table", name, view, "VIEW", None, "0", None, "") for view in schema.views]
            rows = [("events", one) for one in schema.events]
            rows += [("PROCEDURE", one) for one in schema.routines]
            lines += [_hex("program", name, kind, one, None) for kind, one in rows]
            lines += [
                _hex("program", name, "triggers", trigger, body.split()[-1])
                for trigger, body in schema.triggers.items()
            ]
        return lines

    def _change_times(self) -> list[str]:
        """As after a restart, when InnoDB knows only when a table was created."""
        return [
            _hex(name, table, None, "2026-01-02 03:04:05")
            for name, schema in self.schemas.items()
            for table in (*schema.tables, *schema.own)
        ]

    def _barriers(self, found: re.Match[str]) -> list[str]:
        triggers = self._schema(bytes.fromhex(found[2]).decode()).triggers
        return [_hex(found[1], name, None) for name in triggers if name.startswith(catalog.BARRIER_PREFIX)]

    def _has_row(self, found: re.Match[str]) -> list[str]:
        return ["1"] if self._schema(found[1]).tables[found[2]] != "no row" else []

    def _show_view(self, found: re.Match[str]) -> list[str]:
        body = self._schema(found[1]).views[found[2]].encode().hex()
        return ["\t".join([found[2], f"CREATE SQL SECURITY DEFINER VIEW `{found[2]}` AS X'{body}'", *ALIKE])]

    def _has_mark(self, found: re.Match[str]) -> list[str]:
        schema = self.schemas.get(bytes.fromhex(found[2]).decode())
        return [] if schema is None or schema.marks is None else [found[1]]

    def _read_numbered_marks(self, found: re.Match[str]) -> list[str]:
        marks = self._schema(found[2]).own[found[3]]
        return [f"{found[1]}\t{part.encode().hex()}\t{body.hex()}" for part, body in marks.items()]

    def _read_marks(self, found: re.Match[str]) -> list[str]:
        marks = self._schema(found[1]).own[found[2]]
        return [f"{part.encode().hex()}\t{body.hex()}" for part, body in marks.items()]

    def _wait_for_queue(self) -> list[str]:
        if self.sync_timeouts:
            self.sync_timeouts -= 1
            raise SqlError("ERROR 1205 (HY000) at line 1: Lock wait timeout exceeded")
        return []

    def _checksums(self, pod: PodRef, tables: str) -> list[str]:
        self._wait_for_queue()
        lines = []
        for schema, table in re.findall(_TWO, tables):
            body = self._schema(schema).tables[table] + ("!" if pod.name in self.apart else "")
            lines.append(f"{schema}.{table}\t{hashlib.sha256(body.encode()).hexdigest()[:10]}")
        return lines

    # --- the client: loading ---

    def _load(self, text: str, schema: str) -> None:
        """Run statements until the first error; like the real client, also an unterminated last one."""
        text = "".join(line for line in text.splitlines(keepends=True) if not line.startswith("--"))
        for statement in re.split(r";\n", text):
            if selected := re.fullmatch(rf"USE {_NAME}", statement.strip()):
                schema = selected[1]
            elif statement.strip():
                self._execute(statement.strip().removesuffix(";"), schema)

    def _execute(self, statement: str, schema: str) -> None:
        for pattern, act in self._acts(schema):
            if found := re.fullmatch(pattern, statement):
                act(found)
                return
        raise SqlError(f"ERROR 1064 (42000): near {statement[:60]!r}")

    def _acts(self, schema: str) -> list[tuple[str, Callable[[re.Match[str]], Any]]]:
        kinds = "|".join(_KINDS)
        return [
            (r"SET .*|BEGIN|COMMIT|DO 0|.*VIEW \S+`hasteward_definer`.*", lambda _: None),
            (
                rf"CREATE TRIGGER {_NAME} BEFORE \w+ ON {_NAME} FOR EACH ROW SIGNAL .*",
                lambda found: self._make(schema, "triggers", found[1], f"closes {found[2]}".encode().hex()),
            ),
            (r"DROP TABLE (IF EXISTS )?(.*)", self._drop_tables),
            (
                rf"CREATE (OR REPLACE )?DEFINER=\S+ TRIGGER {_NAME} ON {_NAME} FOR EACH ROW {_HEX}",
                lambda found: self._make_trigger(schema, found),
            ),
            (
                rf"CREATE OR REPLACE SQL SECURITY DEFINER VIEW {_NAME} AS {_HEX}",
                lambda found: self._replace_view(schema, found[1], found[2]),
            ),
            (
                rf"CREATE DATABASE (IF NOT EXISTS )?{_NAME}( CHARACTER SET \S+ COLLATE \S+)?",
                self._make_schema,
            ),
            (rf"DROP DATABASE (IF EXISTS )?{_NAME}", self._drop_schema),
            (rf"CREATE TABLE {_TWO} \(part .*\) ENGINE=InnoDB", self._make_marks),
            (rf"CREATE TABLE {_TWO} \(n .*\) ENGINE=InnoDB", self._make_witness),
            (rf"REPLACE INTO {_TWO} VALUES ((?:\({_HEX}, {_HEX}\)(?:, )?)+)", self._mark),
            (r"RENAME TABLE (.*)", self._rename),
            (rf"DROP ({kinds}) IF EXISTS (?:/\* \w+ \*/ )?{_TWO}", self._drop),
            (rf"CREATE TABLE {_NAME} {_HEX}", lambda found: self._make(schema, "tables", found[1], found[2])),
            (
                rf"CREATE DEFINER=\S+ ({kinds}) {_NAME} {_HEX}",
                lambda found: self._make(schema, _KINDS[found[1]], found[2], found[3]),
            ),
            (
                rf"CREATE USER IF NOT EXISTS {_NAME}",
                lambda found: self.accounts.setdefault(found[1], "USAGE ON *.*"),
            ),
            (rf"DROP USER IF EXISTS {_NAME}@{_NAME}", lambda found: self.accounts.pop(found[1], None)),
            (rf"GRANT (.*) TO {_NAME}", self._grant),
        ]

    def _schema(self, name: str) -> Schema:
        if name not in self.schemas:
            raise SqlError(f"ERROR 1049 (42000): Unknown database '{name}'")
        return self.schemas[name]

    def _make_schema(self, found: re.Match[str]) -> None:
        if found[2] in self.schemas and not found[1]:
            raise SqlError(f"ERROR 1007 (HY000): Can't create database '{found[2]}'; database exists")
        self.schemas.setdefault(found[2], Schema())

    def _drop_schema(self, found: re.Match[str]) -> None:
        if not found[1]:
            self._schema(found[2])
        self.schemas.pop(found[2], None)

    def _make_marks(self, found: re.Match[str]) -> None:
        schema = self._schema(found[1])
        if schema.marks is not None:
            raise SqlError(f"ERROR 1050 (42S01): Table '{found[2]}' already exists")
        schema.own[catalog.MARKER_TABLE] = {}

    def _make_witness(self, found: re.Match[str]) -> None:
        self._schema(found[1])
        self._make(found[1], "tables", found[2], "")

    def _drop_tables(self, found: re.Match[str]) -> None:
        for name, table in re.findall(_TWO, found[2]):
            self._schema(name).own.pop(table, None)
            if self._schema(name).tables.pop(table, None) is None and not found[1]:
                raise SqlError(f"ERROR 1051 (42S02): Unknown table '{name}.{table}'")

    def _make_trigger(self, schema: str, found: re.Match[str]) -> None:
        if found[1]:
            self._schema(schema).triggers.pop(found[2], None)
        self._make(schema, "triggers", found[2], found[4] + f" {found[3]}".encode().hex())

    def _replace_view(self, schema: str, name: str, body: str) -> None:
        self._schema(schema).views[name] = bytes.fromhex(body).decode()

    def _mark(self, found: re.Match[str]) -> None:
        marks = self._schema(found[1]).marks
        if marks is None:
            raise SqlError(f"ERROR 1146 (42S02): Table '{found[1]}.{found[2]}' doesn't exist")
        for part, body in re.findall(f"{_HEX}, {_HEX}", found[3]):
            marks[bytes.fromhex(part).decode()] = bytes.fromhex(body)

    def _rename(self, found: re.Match[str]) -> None:
        """An atomic RENAME; a table with triggers cannot move to another schema."""
        after = copy.deepcopy(self.schemas)
        for source, table, target, new in re.findall(rf"{_TWO} TO {_TWO}", found[1]):
            if source in after and target in after and table in after[source].own:
                after[target].own[new] = after[source].own.pop(table)
                continue
            if source not in after or target not in after or table not in after[source].tables:
                raise SqlError(f"ERROR 1146 (42S02): Table '{source}.{table}' doesn't exist")
            for name, body in after[source].triggers.items():
                if body.split()[-1] == table:
                    if source != target:
                        raise SqlError("ERROR 1435 (HY000): Trigger in wrong schema")
                    after[source].triggers[name] = body.removesuffix(table) + new
            if new in after[target].tables:
                raise SqlError(f"ERROR 1050 (42S01): Table '{new}' already exists")
            after[target].tables[new] = after[source].tables.pop(table)
        self.schemas = after

    def _drop(self, found: re.Match[str]) -> None:
        getattr(self._schema(found[2]), _KINDS[found[1]]).pop(found[3], None)

    def _make(self, schema: str, kind: str, name: str, body: str) -> None:
        there = getattr(self._schema(schema), kind)
        if name in there:
            raise SqlError(f"ERROR 1050 (42S01): '{name}' already exists")
        there[name] = bytes.fromhex(body).decode()

    def _grant(self, found: re.Match[str]) -> None:
        if found[2] not in self.accounts:
            raise SqlError(f"ERROR 1133 (28000): no account {found[2]}")
        self.accounts[found[2]] = found[1]


__all__ = ["Database", "Schema", "SqlError", "shop", "tables_alone"]
