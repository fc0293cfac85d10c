"""The custom resource StandaloneDatabase, and the command-line options it stands for."""

from __future__ import annotations

from typing import Any

from pydantic import BaseModel, ConfigDict, Field, ValidationError

from hasteward import InvalidInput, Value
from hasteward_sql import Tls
from hasteward_standalone.databases import DbType
from hasteward_standalone.resources import MAX_TABLE_LOCK_SECONDS


class SecretRef(BaseModel):
    """The Secret with the database password."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    name: str = Field(min_length=1)
    key: str = Field("password", description="The key that holds the password.")


class StandaloneDatabaseSpec(BaseModel):
    """Which pod the database is in, what runs there, and how to log in."""

    model_config = ConfigDict(frozen=True, extra="forbid", populate_by_name=True)

    db_type: DbType = Field(alias="dbType", description="The type of database.")
    target: str = Field(
        "",
        description="A pod's name or app label; the name of this object if not given.",
    )
    selector: str = Field(
        default="",
        description="Labels of the pods instead of a target, such as application=spilo,cluster-name=shop."
        " For postgres the primary among them is used.",
    )
    container: str = Field("", description="Container in the pod, if it has several.")
    secret_ref: SecretRef | None = Field(
        default=None,
        alias="secretRef",
        description="The Secret with the database password; without one the local login is used.",
    )
    db_user: str = Field(
        default="", alias="dbUser", description="Database user; postgres or root if not given."
    )
    auth_database: str = Field(
        default="",
        alias="authDatabase",
        description="Database to log in to: for mongo that of dbUser (admin), for postgres any (postgres).",
    )
    host: str = Field(
        "",
        description="Host of a database elsewhere; target is then a pod with its client programs."
        " For postgres also the members: HOST[:PORT],HOST[:PORT].",
    )
    port: int | None = Field(default=None, ge=1, le=65535, description="Port of the database.")
    tls: Tls | None = Field(
        default=None, description="TLS to the host: require encrypts, verify also checks the certificate."
    )
    ca_file: str = Field(
        default="", alias="caFile", description="File in that pod with the CA of the server's certificate."
    )
    cert_file: str = Field(
        default="", alias="certFile", description="File in that pod with the client's certificate."
    )
    key_file: str = Field(
        default="",
        alias="keyFile",
        description="File in that pod with the client's key, if that is not in certFile.",
    )
    paths: tuple[str, ...] = Field((), description="Directories to save, for files.")
    exclude_paths: tuple[str, ...] = Field(
        default=(), alias="excludePaths", description="Patterns of the files to exclude."
    )
    may_be_empty: tuple[str, ...] = Field(
        default=(),
        alias="mayBeEmpty",
        description="Paths that are saved even if they have become empty.",
    )
    binlog_lock: bool = Field(
        default=False,
        alias="binlogLock",
        description="For a busy MySQL: let writes wait for at most 2 seconds, if a backup cannot otherwise"
        " find its position in the binary log.",
    )
    table_lock_seconds: int | None = Field(
        default=None,
        alias="tableLockSeconds",
        ge=0,
        le=MAX_TABLE_LOCK_SECONDS,
        description="For MariaDB and MySQL: how long writes to MyISAM, Aria and MEMORY tables may wait for a"
        " backup. Default: 10. 0 takes no lock.",
    )

    def options(self) -> dict[str, Value]:
        """Return the equivalent command-line options."""
        secret = self.secret_ref
        return {
            "db_type": self.db_type.value,
            "pod": None,
            "selector": self.selector or None,
            "primary_only": False,
            "container": self.container or None,
            "secret_name": secret.name if secret else None,
            "secret_key": secret.key if secret else "password",
            "secret_file": None,
            "container_login": False,
            "db_user": self.db_user or None,
            "auth_database": self.auth_database or None,
            "db_host": self.host or None,
            "db_port": self.port,
            "db_tls": self.tls.value if self.tls else None,
            "db_ca": self.ca_file or None,
            "db_cert": self.cert_file or None,
            "db_key": self.key_file or None,
            "path": self.paths,
            "exclude_path": self.exclude_paths,
            "may_be_empty": self.may_be_empty,
            "binlog_lock": self.binlog_lock,
            "table_lock_seconds": self.table_lock_seconds,
        }


def parse_spec(body: dict[str, Any]) -> StandaloneDatabaseSpec:
    """Parse the spec of an API object. Raise InvalidInput with every invalid field."""
    name = body.get("metadata", {}).get("name", "")
    try:
        spec = StandaloneDatabaseSpec.model_validate(body.get("spec"))
    except ValidationError as error:
        problems = []
        for problem in error.errors():
            location = ".".join(map(str, problem["loc"]))
            problems.append(f"spec.{location}: {problem['msg']}")
        fields = "; ".join(problems)
        raise InvalidInput(
            f"StandaloneDatabase {name} cannot be used: {fields}", code="resource.invalid"
        ) from None
    if spec.selector and (spec.target or spec.host):
        raise InvalidInput(
            f"StandaloneDatabase {name} cannot be used: spec.selector excludes spec.target and spec.host",
            code="resource.invalid",
        )
    return spec
