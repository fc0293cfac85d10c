"""What a comparison of rows is asked for, and the checks that need neither repository nor cluster."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from hasteward.domain.errors import InvalidInput
from hasteward.domain.option import Value
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.domain.suggestion import Flag, with_flags
from hasteward.pipelines.restore.destination import require_one_database
from hasteward.plugins import Engine
from hasteward_kit.scratch.port import DrillOptions
from hasteward_pitr.port import RecoveryTarget

#: a comparison has a source, and the data that it is compared with
SIDES = 2


@dataclass(frozen=True, slots=True, kw_only=True)
class CompareParameters:
    """The arguments of ``hasteward diff --rows``."""

    #: ids, ``latest`` or ``latest-verified``
    snapshots: tuple[str, ...] = ()
    #: the member whose diverged snapshot is the source
    instance: int | None = None
    #: the past moment to recover, and the set-up of the server that recovers it
    moment: RecoveryTarget | None = None
    scratch: DrillOptions = field(default_factory=DrillOptions)
    #: by default, every database of the cluster that has tables
    databases: tuple[str, ...] = ()
    #: as in `CompareOptions`
    tables: tuple[str, ...] = ()
    changed: tuple[str, ...] = ()
    trusted_keys: tuple[str, ...] = ()
    #: where the script goes; ``-`` is standard output
    file: str = ""
    force: bool = False
    #: what the cluster's backups are known to hold
    selection: Selection = WHOLE

    @property
    def single_database_flag(self) -> str:
        """A given flag that has a meaning only for one database; "" if there is none."""
        given = {
            "-o": self.file,
            "--table": self.tables,
            "--changed": self.changed,
            "--trust-key": self.trusted_keys,
        }
        for flag, value in given.items():
            if value:
                return flag
        return ""

    def command_line(self, command: str) -> str:
        """Return `command` with these arguments appended, for a hint. ``--at`` and its like are left out."""
        return with_flags(
            command,
            *map(Flag, self.snapshots),
            instance=self.instance,
            database=self.databases,
            table=self.tables,
            changed=self.changed,
            trust_key=self.trusted_keys,
            file=self.file or None,
            force=self.force,
        )


def require_valid(engine: Engine, options: Mapping[str, Value], asked: CompareParameters) -> None:
    """Raise InvalidInput for what the engine does not offer, and for arguments that do not go together."""
    if not engine.compares_rows(options):
        kind = f" of {engine.layout(options).file}" if engine.supports("compare_rows") else ""
        raise InvalidInput(
            f"engine {engine.info.name} cannot compare the rows{kind}",
            hint="without --rows, diff compares the sizes or the files of two backups",
            code="engine.unsupported",
        )
    if asked.moment:
        sources = {
            "--at": asked.moment.time or asked.moment.latest,
            "--before": asked.moment.before,
            "-i": asked.instance is not None,
        }
        given = [flag for flag, value in sources.items() if value]
        if len(given) > 1:
            message = f"{given[0]} and {given[1]} exclude each other"
            raise InvalidInput(message, hint="omit one of them", code="setting.conflict")
    require_two_sides(len(asked.snapshots) + bool(asked.moment))
    for column in asked.changed:
        if "." not in column.strip("."):
            raise InvalidInput(f"--changed: {column!r} is not TABLE.COLUMN", code="setting.invalid")
    if asked.databases and asked.single_database_flag:
        require_one_database(asked.single_database_flag, asked.databases)


def require_two_sides(count: int) -> None:
    """Raise InvalidInput if more than two snapshots are asked for."""
    if count > SIDES:
        raise InvalidInput(
            "only two snapshots can be compared",
            hint="--at, --before and -i each count as one",
            code="snapshot.many",
        )
