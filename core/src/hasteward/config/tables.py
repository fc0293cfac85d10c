"""The named tables of the configuration file: clusters, repositories, and the jobs that refer to them."""

from __future__ import annotations

import difflib
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from hasteward.config.file import ConfigFile
from hasteward.config.resolve import Origin, Resolved
from hasteward.config.setting import Setting
from hasteward.config.values import from_toml
from hasteward.domain.errors import HastewardError, InvalidInput


@dataclass(frozen=True, slots=True)
class Table:
    """A table such as ``[clusters.shop]``. Without a name, it stands for the settings at the top of the file,
    which apply if there is no table of this kind.

    A cluster's table can come from a plugin instead, with the `source`, `policy` and `problem` of a
    `NamedCluster`.
    """

    file: ConfigFile
    kind: str
    name: str = ""
    values: Mapping[str, object] = field(default_factory=dict)
    source: str = ""
    policy: str = ""
    problem: HastewardError | None = None

    def __str__(self) -> str:
        return f"{self.source} ({self.name})" if self.source else f"[{self.kind}.{self.name}]"

    @property
    def origin(self) -> str:
        """The table and its file, for messages."""
        return str(self) if self.source else f"{self} of {self.file.path}"

    def lacks(self, key: str) -> InvalidInput:
        """Return the error for a setting that the table must have."""
        why = f"{self} has no {key}"
        if not self.name:
            why = f"there is no [{self.kind}.NAME], and no {key} at the top of the file"
        return self.wrong("", why, f'write: {key} = "..."', "setting.missing")

    def wrong(self, key: str, why: str, hint: str, code: str) -> InvalidInput:
        """Return an error that points to the line of `key`, or to the table's header if it lacks the key.

        A table from a plugin has no lines, so the error names its `source`, such as a container.
        """
        if self.source:
            return InvalidInput(f"{self}: {why}", hint="correct its labels or settings", code=code)
        keys = [self.kind, self.name, key] if key in self.values else [self.kind, self.name]
        where = self.file.at(*keys) if self.name else str(self.file.path)
        return InvalidInput(f"{where}: {why}", hint=hint, code=code)

    def resolved(self, known: Mapping[str, Setting], beside: Collection[str] = ()) -> dict[str, Resolved]:
        """Convert the table's values to the types of the `known` settings. An unknown key is InvalidInput.

        `beside` are further keys that are allowed, but are left out of the result.
        """
        values = {}
        for key, raw in self.values.items():
            if key in beside:
                continue
            name = key.replace("-", "_").lower()
            if name not in known:
                close = difflib.get_close_matches(name, [*beside, *known], n=1, cutoff=0.5)
                why = f"{self} has no setting {key!r}" + (f"; did you mean {close[0]!r}?" if close else "")
                hint = f"it can have {', '.join([*beside, *known])}"
                raise self.wrong(key, why, hint, "config.unknown_key")
            try:
                value = from_toml(known[name], raw, key)
            except InvalidInput as error:
                raise self.wrong(key, error.message, error.hint, error.code) from None
            values[name] = Resolved(known[name], value, Origin.TABLE, f"{name} in {self}", self.name)
        return values

    def text(self, key: str, default: str) -> str:
        """Return the value of `key`, or `default`. Raises InvalidInput if the value is not a string."""
        value = self.values.get(key, default)
        if not isinstance(value, str):
            raise self.wrong(key, f"{key} is not text in quotes", f'write: {key} = "..."', "setting.invalid")
        return value

    def named(self, key: str, candidates: Mapping[str, Table]) -> list[Table] | None:
        """Return the tables that this one refers to, as a job does with ``clusters = ["shop", "wiki"]``.

        Returns None if `key` is missing. Each name must be that of one of the `candidates`, or a `policy`
        that some of them share, which selects them all. An unknown name raises InvalidInput.
        """
        names = self.values.get(key)
        if names is None:
            return None
        names = [names] if isinstance(names, str) else names
        if not isinstance(names, list) or not names or not all(isinstance(name, str) for name in names):
            hint = f'write: {key} = ["..."], or remove the line to mean all'
            raise self.wrong(key, f"{key} is not a list of names in quotes", hint, "setting.invalid")
        for name in names:
            if not any(name in {table.name, table.policy or table.name} for table in candidates.values()):
                hint = (
                    f"there are: {', '.join(candidates)}" if candidates else f"add a section [{key}.{name}]"
                )
                raise self.wrong(key, f"there is no [{key}.{name}]", hint, "config.unknown_name")
        selected: dict[str, Table] = {}
        for name in names:
            selected |= {
                table.name: table for table in candidates.values() if name in {table.name, table.policy}
            }
        return list(selected.values())


def tables(file: ConfigFile, kind: str) -> dict[str, Table]:
    """Return all tables of one kind by name, in the order of the file."""
    named = file.tables.get(kind, {})
    if not isinstance(named, dict) or not all(isinstance(table, dict) for table in named.values()):
        raise InvalidInput(
            f"{file.at(kind)}: {kind} must be tables with names",
            hint=f"start each with a line [{kind}.NAME]",
            code="config.unknown_key",
        )
    return {name: Table(file, kind, name, values) for name, values in named.items()}
