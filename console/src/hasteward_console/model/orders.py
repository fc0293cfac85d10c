"""What a request may ask for. The fields come from the declarations of the commands."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pkgutil import resolve_name
from typing import Annotated, Any

from pydantic import BaseModel, ConfigDict, Field, StringConstraints, create_model
from pydantic.alias_generators import to_camel

import hasteward as hw
from hasteward_console.model.overview import Cluster

_SOURCES = ("snapshot", "from_cluster", "at", "zone", "before")
_CHOICES = ("skip_broken", "original_is_gone")
#: The commands that become runs, and all that a request can set of each. None of these is a path, a URL,
#: a prefix or a program, and none overrides a safety check. `entry` is only looked up in the snapshot.
ACTS: dict[str, tuple[str, ...]] = {
    "backup": ("cluster", "repository"),
    "verify": ("cluster", "repository", "snapshot"),
    "restore": ("cluster", "repository", *_SOURCES, "database", "table", "as", "entry", *_CHOICES),
    "undo": ("cluster", "run"),
    "repair": ("cluster", "repository"),
    "accept": ("cluster", "repository", "gap"),
    "discard": ("cluster", "name"),
    # It changes no data, but dumps the live database, which neither a viewer nor a GET may start.
    "compare": ("cluster", "repository", "snapshot", "at", "zone", "before", "database", "table"),
}
#: the acts that are a command with a flag
FLAGGED = {"compare": ("diff", "--rows")}
#: as `ACTS`, for the commands that only read
READS: dict[str, tuple[str, ...]] = {
    "triage": ("cluster",),
    "get backups": ("cluster", "repository"),
    "diff": ("cluster", "repository"),
    "ls": ("cluster", "repository", "snapshot", "entry", "match", "offset"),
    "stats": ("repository",),
    "get locks": ("repository",),
    "get kept": ("cluster",),
}
#: the console does without these if their plugins are switched off
OPTIONAL = frozenset({"accept", "discard", "get kept", "ls"})
_DESCRIPTIONS = {
    "cluster": "The key of a cluster, from `/api/v1/overview`.",
    "repository": "The name of a repository, from `/api/v1/overview`. Default: the cluster's first.",
    "from_cluster": "Restore a backup of the cluster with this key.",
    "zone": "The time zone of an `at` that names none, such as Europe/Berlin. Default: UTC.",
    "before": "Restore the moment just before this transaction of `hasteward get changes`.",
    "name": "A name or a run, from `/api/v1/kept`. Default: all pre-restore copies.",
    "entry": "A database, table, directory or file of the snapshot: the words of its `place` in `/api/v1/ls`,"
    " each percent-encoded, joined by commas. For example `shop,public.orders` or `/srv/www/a%2Cb.txt`.",
    "run": "The id of the run to undo. Default: the last restore.",
}
_COMPARE_DESCRIPTIONS = {
    "snapshot": "The id of a backup or a diverged snapshot, `latest` (the default) or `latest-verified`.",
    "at": "Compare a past moment, such as 14:31, instead of a snapshot.",
    "before": "Compare the moment just before this transaction of `hasteward get changes`.",
    "database": "The databases to compare. Default: all that have tables.",
    "table": "Only this table and its children.",
}
_PATTERNS = {
    "gap": r"^[0-9a-f]{1,64}$",
    # it is an argument, which must not be taken for a flag
    "name": r"^[^-\x00-\x1f\x7f][^\x00-\x1f\x7f]*$",
    "snapshot": r"^(latest|latest-verified|[0-9a-f]{8,64})$",
    "run": r"^[0-9a-f]{16}$",
}
#: the longest path, percent-encoded
_ENTRY_LENGTH = 3 * 4096
_TEXT_PATTERN = r"^[^\x00-\x1f\x7f]+$"


@dataclass(frozen=True, slots=True)
class Order:
    """A validated request for an action. `values` are keyed by the names of the command's settings.

    `names` are the files, databases or tables that were picked from a backup for a restore. `copyable` are
    the ``ls`` entries to offer as copies if an alert's restore finds live data in their place.
    """

    command: str
    cluster: Cluster
    repository: str
    values: Mapping[str, Any]
    names: tuple[str, ...] = ()
    copyable: tuple[hw.Json, ...] = ()


def _imported(target: Any) -> Any:
    """Import `target` if it is a ``module:name`` string, otherwise return it unchanged."""
    return resolve_name(target) if isinstance(target, str) else target


class Declarations:
    """The commands that the console offers, as their plugins declare them."""

    def __init__(self, specs: Iterable[hw.CommandSpec]) -> None:
        """Load those of the installed commands (`specs`) that the console offers, and build their request
        models.
        """
        self.specs = {
            declared.name: declared for declared in specs if declared.name in ACTS or declared.name in READS
        }
        self._commands: dict[str, hw.Command] = {}
        for name, spec in self.specs.items():
            command = _imported(spec.target)
            # `plain` is a command's form without its special flag, such as `diff` without --rows
            self._commands[name] = command.plain.command if command.plain else command
        for act, (name, _flag) in FLAGGED.items():
            self.specs[act] = self.specs[name]
            self._commands[act] = _imported(self.specs[name].target)
        self.requests = {name: self._request_model(name, (ACTS | READS)[name]) for name in self.specs}

    def settings(self, command: str) -> dict[str, hw.Setting]:
        """Return the settings of a command, by name."""
        return {setting.name: setting for setting in self._commands[command].settings}

    def details(self, command: str) -> str:
        """Return the description from the command's ``--help``."""
        return f"{self.specs[command].help} {self._commands[command].details}"

    def result(self, command: str) -> Any:
        """Return the type of `data` in the command's JSON answer."""
        return _imported(self._commands[command].data)

    def _request_model(self, command: str, names: Iterable[str]) -> type[BaseModel]:
        """Build the model that validates a request for `command`. It accepts only the fields in `names`."""
        settings = self.settings(command)
        descriptions = _DESCRIPTIONS | _COMPARE_DESCRIPTIONS if command == "compare" else _DESCRIPTIONS
        fields: dict[str, Any] = {}
        for name in names:
            description = descriptions.get(name) or settings[name].help
            # the subject is required: the cluster, or the repository if the command takes no cluster
            is_required = name == "cluster" or "cluster" not in names
            field = Field(... if is_required else None, description=description)
            fields[name] = (_field_type(name, settings.get(name)), field)
        config = ConfigDict(extra="forbid", alias_generator=to_camel)
        last_word = command.rsplit(maxsplit=1)[-1]
        return create_model(f"{last_word.title()}Request", __config__=config, **fields)


def _field_type(name: str, setting: hw.Setting | None) -> Any:
    """Return the type of a request's field, with its limits. `setting` is None if the command has none."""
    if setting and setting.kind is hw.Kind.BOOLEAN:
        return bool
    max_length = _ENTRY_LENGTH if name == "entry" else 512
    scalar: Any = Annotated[
        str, StringConstraints(pattern=_PATTERNS.get(name, _TEXT_PATTERN), max_length=max_length)
    ]
    if name == "offset":
        scalar = Annotated[int, Field(ge=0, lt=2**31)]
    if setting and setting.kind is hw.Kind.LIST:
        return Annotated[list[scalar], Field(max_length=100)]
    return scalar
