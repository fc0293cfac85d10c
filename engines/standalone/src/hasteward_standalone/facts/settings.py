"""Validates the engine's options. Pure."""

from __future__ import annotations

import itertools
import re
from collections.abc import Mapping
from typing import Self

from pydantic import BaseModel, ConfigDict, Field, ValidationError, field_validator, model_validator

from hasteward import InvalidInput, Value
from hasteward_sql import Address, Tls
from hasteward_standalone.databases import DATABASES, DbType
from hasteward_standalone.facts.members import HOST, PORTS, check_selector, parse_hosts
from hasteward_standalone.facts.patterns import check_patterns
from hasteward_standalone.resources import DEFAULT_USERS, MAX_TABLE_LOCK_SECONDS, db_type, folder_name

#: how Python decodes the bytes of an argument that are not UTF-8
_NOT_UTF_8 = re.compile(r"[\udc80-\udcff]")
#: the members of a MongoDB replica set, as its tools take them: [SET/]HOST[:PORT],...
_MEMBER = r"(?:\w[\w.-]*|\[[0-9a-fA-F:.]+\])(?::\d{1,5})?"
_MEMBERS = re.compile(rf"(?:\w[\w.-]*/|(?=.*,)){_MEMBER}(?:,{_MEMBER})*", re.ASCII)
_FILE_OPTIONS = (
    "path",
    "exclude_path",
    "may_be_empty",
    "include_path",
    "into",
    "ownership_by_name",
    "ownership_by_id",
)
#: these have no point-in-time recovery
WITHOUT_RECOVERY = frozenset(kind for kind, database in DATABASES.items() if not database.layout.recovers)


def _check_absolute(flag: str, path: str) -> None:
    names = path.rstrip("/").split("/")[1:]
    if not path.startswith("/") or not names or {".", "..", ""} & set(names):
        raise ValueError(f"{flag} {path!r} is not an absolute path without . and ..")


class StandaloneSettings(BaseModel):
    """The engine's validated options: what to save and how to log in. They never hold the password itself."""

    model_config = ConfigDict(frozen=True, extra="ignore")

    db_type: DbType
    pod: str = ""
    container: str = ""
    secret_name: str = ""
    secret_key: str = "password"  # noqa: S105 - the name of a key
    secret_file: str = ""
    container_login: bool = False
    db_user: str = ""
    auth_database: str = ""
    db_host: str = ""
    db_port: int | None = None
    db_tls: Tls | None = None
    db_ca: str = ""
    db_cert: str = ""
    db_key: str = ""
    path: tuple[str, ...] = ()
    exclude_path: tuple[str, ...] = ()
    may_be_empty: tuple[str, ...] = ()
    include_path: tuple[str, ...] = ()
    into: str | None = None
    ownership_by_name: bool = False
    ownership_by_id: bool = False
    selector: str = ""
    primary_only: bool = False
    binlog_lock: bool = False
    table_lock_seconds: int | None = Field(default=None, ge=0, le=MAX_TABLE_LOCK_SECONDS)

    @field_validator("path", "exclude_path", "may_be_empty", "include_path")
    @classmethod
    def _strip_trailing_slashes(cls, paths: tuple[str, ...]) -> tuple[str, ...]:
        return tuple(map(folder_name, paths))

    @model_validator(mode="after")
    def _check_combination(self) -> Self:
        """Raise ValueError if options contradict each other, or do not apply to this ``--db-type``."""
        if self.secret_name and self.secret_file:
            raise ValueError("--secret-name and --secret-file exclude each other")
        if self.ownership_by_name and self.ownership_by_id:
            raise ValueError("--ownership-by-name and --ownership-by-id exclude each other")
        if self.container_login and (self.db_host or self.secret_name):
            raise ValueError("--container-login excludes --db-host and --secret-name")
        if self.auth_database and self.db_type not in {DbType.MONGO, DbType.POSTGRES}:
            raise ValueError("--auth-database is for --db-type mongo or postgres")
        if self.binlog_lock and self.db_type not in {DbType.MYSQL, DbType.MARIADB}:
            raise ValueError("--binlog-lock is for --db-type mysql")
        self._check_address()
        self._check_members()
        for member in self.each_host():
            member._check_tls()  # noqa: SLF001  of the same class
        if self.db_type is DbType.FILES:
            self._check_paths()
            return self
        given = [name for name in _FILE_OPTIONS if getattr(self, name)]
        if self.into and self.db_type is DbType.POSTGRES:
            _check_absolute("--into", self.into)
            given.remove("into")
        if given:
            raise ValueError(f"--{given[0].replace('_', '-')} is for --db-type files")
        return self

    def _check_address(self) -> None:
        """Raise ValueError unless ``--db-host`` and ``--db-port`` have a form that this database accepts."""
        address = self.address
        if self.db_type is DbType.FILES and address != Address():
            raise ValueError("--db-host, --db-port and the options of TLS are not for --db-type files")
        if self.db_type is DbType.MONGO and not address.socket and {",", "/"} & set(self.db_host):
            if self.db_port or not _MEMBERS.fullmatch(self.db_host):
                raise ValueError("--db-host takes members as [SET/]HOST:PORT,...: no URL, user or --db-port")
        elif "," in self.db_host:
            if not self.has_host_list:
                raise ValueError(
                    f"--db-host takes one host for {self.db_type}: name the server that is written to"
                )
        elif self.db_host and not HOST.fullmatch(self.db_host):
            # the value is not repeated: a URL may hold a password
            raise ValueError("--db-host takes a name, an IP address or a socket's path: no URL, user or port")
        if self.db_port is not None and self.db_port not in PORTS:
            raise ValueError(f"--db-port {self.db_port} is not between 1 and 65535")
        if address.socket and self.db_port and self.db_type is not DbType.POSTGRES:
            raise ValueError("--db-port does not apply to a socket")

    def _check_members(self) -> None:
        """Raise ValueError if ``--selector`` or ``--primary-only`` is invalid or conflicts with an option."""
        if self.selector:
            check_selector(self.selector)
            if self.pod or self.db_host:
                raise ValueError(
                    "--selector excludes --pod and --db-host; to name one member, add --selector ''"
                )
        if self.primary_only and self.db_type is not DbType.POSTGRES:
            raise ValueError("--primary-only is for --db-type postgres")

    def _check_tls(self) -> None:
        """Raise ValueError if the TLS options contradict each other, or there is no network host."""
        address = self.address
        if self.db_key and not self.db_cert:
            raise ValueError("--db-key needs --db-cert")
        if self.db_cert and address.tls is Tls.DISABLE:
            raise ValueError("--db-cert and --db-tls disable exclude each other")
        if self.db_ca and address.tls is not Tls.VERIFY:
            raise ValueError(f"--db-ca and --db-tls {self.db_tls} exclude each other")
        if (address.tls or address.cert) and (not address.host or address.socket):
            raise ValueError("--db-tls, --db-ca and --db-cert need a --db-host that is not a socket")

    def _check_paths(self) -> None:
        """Raise unless the directories are absolute and not nested, and ``--include-path`` is valid."""
        if not self.path:
            raise ValueError("--db-type files needs at least one --path")
        places = [("--path", path) for path in self.path]
        if self.into is not None:
            places.append(("--into", self.into))
        for flag, path in places:
            _check_absolute(flag, path)
        for path in self.path:
            if _NOT_UTF_8.search(path):  # a manifest could not name it
                raise ValueError(f"--path {path!r} is not UTF-8; name a directory above it, or rename it")
        folders = sorted(path.rstrip("/") + "/" for path in self.path)
        for outer, inner in itertools.pairwise(folders):
            if inner.startswith(outer):
                raise ValueError(f"--path {inner!r} is inside {outer!r}")
        check_patterns("--include-path", self.include_path, self.path)

    @property
    def has_host_list(self) -> bool:
        """Whether ``--db-host`` lists the members of a PostgreSQL cluster."""
        return self.db_type is DbType.POSTGRES and "," in self.db_host

    def each_host(self) -> list[Self]:
        """Return a copy of the options for each host in ``--db-host``; without a list, only these options."""
        if not self.has_host_list:
            return [self]
        endpoints = parse_hosts(self.db_host, self.db_port)
        return [self.model_copy(update={"db_host": host, "db_port": port}) for host, port in endpoints]

    @property
    def targets(self) -> dict[str, str]:
        """The destination of each saved directory in a restore.

        A single directory goes to ``--into`` itself. Several go below it, each with its full path.
        """
        into = folder_name(self.into or "")
        is_single = bool(into) and len(self.path) == 1
        return {path: into if is_single else into + path for path in self.path}

    @property
    def address(self) -> Address:
        """Where the client programs find the server."""
        tls = self.db_tls or (Tls.VERIFY if self.db_ca else None)
        return Address(self.db_host, self.db_port or 0, tls, self.db_ca, self.db_cert, self.db_key)

    @property
    def user(self) -> str:
        """The database user to log in as."""
        return self.db_user or DEFAULT_USERS[self.db_type]


def check_superuser(wanted: StandaloneSettings, *, as_superuser: bool) -> None:
    """Raise InvalidInput for --as-superuser with a database that does not support it."""
    if as_superuser and wanted.db_type is not DbType.POSTGRES:
        raise InvalidInput(
            f"--as-superuser does not apply to {wanted.db_type}", hint="omit it", code="option.ignored"
        )


def parse_settings(options: Mapping[str, Value], *, some_paths: bool = False) -> StandaloneSettings:
    """Parse the options. Raise InvalidInput with every error.

    `some_paths` is for commands such as restore, whose ``--path`` may name only some of the saved
    directories. An ``--exclude-path`` may then lie outside of them, and is not checked here.
    """
    # This call is only a check: it gives a missing --db-type its own error.
    db_type(options)
    given = {name: value for name, value in options.items() if value is not None}
    try:
        wanted = StandaloneSettings.model_validate(given)
    except ValidationError as error:
        reasons = "; ".join(str(problem["msg"]).removeprefix("Value error, ") for problem in error.errors())
        raise InvalidInput(reasons, code="option.invalid") from None
    if not some_paths:
        check_patterns("--exclude-path", wanted.exclude_path, wanted.path)
    return wanted
