"""What an engine supports."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from hasteward.domain.option import Value
    from hasteward.domain.snapshots.manifest import Manifest
    from hasteward.domain.snapshots.selection import Selection


class Capability(StrEnum):
    """What an engine can do. It has a capability if it implements the hook of that name."""

    TRIAGE = "triage"
    PLAN = "plan"
    HEAL = "heal"
    DUMP = "dump"
    RESTORE = "restore"
    NATIVE = "native"
    EXTRACT = "extract"
    DISCOVER = "discover"
    CHECKS = "checks"
    DRILL = "drill"
    RECOVER = "recover"


#: capabilities that many engines lack
OCCASIONAL = frozenset(map(Capability, ("native", "extract", "discover", "checks", "drill", "recover")))


class Feature(StrEnum):
    """Options that only some engines offer. Core refuses those that an engine does not declare."""

    #: `RestoreOptions.from_cluster`
    FROM_CLUSTER = "from-cluster"
    #: `RestoreOptions.rename`
    RENAME = "rename"
    #: `RestoreOptions.table`
    TABLE = "table"
    #: `DumpOptions.selection`
    SELECTION = "selection"
    #: `ExportOptions`
    EXPORT = "export"


@dataclass(frozen=True, slots=True)
class Supported:
    """The engine implements the hook. It need not declare this."""


@dataclass(frozen=True, slots=True)
class Unsupported:
    """The hook is not to be called, even if the engine has it. `reason` is shown to the user."""

    reason: str


@dataclass(frozen=True, slots=True)
class Right:
    """A permission in the Kubernetes API, as in an RBAC rule.

    If `always` is False, only some runs need it. It is not checked before a run, and the engine has to check
    it before it changes anything.
    """

    verb: str
    group: str
    resource: str
    subresource: str = ""
    always: bool = field(default=True, compare=False)

    def __str__(self) -> str:
        name = f"{self.resource}.{self.group}" if self.group else self.resource
        if self.subresource:
            name += f"/{self.subresource}"
        return f"{self.verb} {name}"


@dataclass(frozen=True, slots=True)
class DumpLayout:
    """The last part of a dump's path in the repository, and a stable name for its format.

    `selection` names what the dump holds if that is not the whole cluster, such as directories. The same data
    MUST always have the same name. Retention counts the backups of each selection separately, and ``latest``
    is the newest backup that holds everything selected. `excluded` names what the dump leaves out, and is
    part of the selection.

    `tree_format` is the format if `dump` uses `DumpOptions.trees`. `features` are the options that the engine
    offers for such dumps.

    `recovers` are the fields of `RecoveryTarget` that the console offers for this data, provided that the
    engine has the recovery hooks. For data in a pod they are offered only if `recovers_in_pods` is set.
    `saves_logs` means that the hook `logs` serves this data. With `has_base_backups`, these logs are replayed
    onto base backups instead of dumps, and its result is a `BaseBackupSource`.
    """

    file: str
    format: str
    selection: tuple[str, ...] = ()
    excluded: tuple[str, ...] = ()
    tree_format: str = ""
    features: frozenset[Feature] = frozenset()
    recovers: tuple[str, ...] = ("time", "before")
    recovers_in_pods: bool = True
    saves_logs: bool = False
    has_base_backups: bool = False

    def tag(self, selected: Selection) -> str:
        """Return the `selection` tag of a backup: this layout's selection combined with `selected`."""
        from hasteward.domain.snapshots.tags import selection_tag

        return selection_tag(self.selection + selected.included, self.excluded + selected.excluded)

    def reads(self, stored_format: str) -> bool:
        """Return whether a snapshot of `stored_format` can be restored with this layout."""
        return stored_format in {self.format, self.tree_format or self.format}


@dataclass(frozen=True, slots=True)
class EngineInfo:
    """An engine's description of itself.

    Capabilities follow from the hooks; `capabilities` only gives the reason why a capability is
    `Unsupported`. `rights` are the Kubernetes permissions that the hooks need for each capability; core
    checks them before the run begins. `features` is as in `DumpLayout`, for an engine without the hook
    `layout`. `ignores` names settings of core that have no meaning for the engine (``as_superuser``); they
    are refused on the command line. `kind` is what people call the engine's clusters (``PostgreSQL``), or a
    function that derives this name from the options, or else from the format of a backup.

    Backups: `dump_file` is the last part of the snapshot's path (``pgdumpall.sql``) and `dump_format` a
    stable name for the format; both are empty if the engine does not dump. `capture` is the layout of a
    member's captured files, if the engine captures them. `selections` is for backups made before the engine
    declared a selection: it maps a format to a function that finds the selection in the manifest.
    `options_of` reverses the hook `layout`, so that a snapshot's id implies the options that the snapshot was
    made with.

    Without Kubernetes: `via` means that the engine also works on a host (``--via``), where a repair keeps its
    journal in hasteward's state folder. `local` decides from the engine's options whether a run without
    ``--via`` is meant for this machine instead of Kubernetes. `remote` decides whether the options may name a
    server on another machine. `locks` means that the engine locks its target itself, so that a run need not
    lock the whole host against runs for other clusters. `services` are the systemd units of the engine's
    servers, which the timer waits for at boot.

    Restores: `dropped_tables` means that the engine accepts `RestoreOptions.table` without `rename`. It is
    not a `Feature`, because engines that declare all features would get it unintentionally.
    `assigns_owner` decides from the engine's options whether it accepts `RestoreOptions.owner`.
    `new_host_restores` is called with the configuration table and the last backup of a cluster on a lost
    host. It returns the engine's options for each restore that ``config init`` prints; the default is one
    restore without options. `shares` means that `put_back` and `kept` stay within `EngineContext.share`; for
    other engines, core filters by `KeptData.database`. `prefers_dump` applies if a repair saved both a dump
    and the files of a member: ``export -i`` and ``restore -i`` then use the dump, which needs no scratch
    server.

    Point-in-time recovery: its loss needs attention if one of two functions of the options is true.
    `archives` says that the server has the logs only if somebody has set them up for a recovery, as with a
    WAL archive. `expects_recovery` says that an option is set which serves nothing else.
    """

    name: str
    title: str
    dump_file: str = ""
    dump_format: str = ""
    capabilities: Mapping[Capability, Supported | Unsupported] = field(default_factory=dict)
    rights: Mapping[Capability, tuple[Right, ...]] = field(default_factory=dict)
    via: bool = False
    capture: DumpLayout | None = None
    ignores: frozenset[str] = frozenset()
    selections: Mapping[str, Callable[[Manifest], tuple[str, ...]]] = field(default_factory=dict)
    features: frozenset[Feature] = frozenset()
    local: Callable[[Mapping[str, Value]], bool] | None = None
    locks: bool = False
    dropped_tables: bool = False
    services: tuple[str, ...] = ()
    kind: str | Callable[[Mapping[str, Value], str], str] = ""
    remote: Callable[[Mapping[str, Value]], bool] | None = None
    options_of: Callable[[DumpLayout], Mapping[str, Value]] | None = None
    new_host_restores: Callable[[Mapping[str, Value], Manifest], Sequence[Mapping[str, Value]]] | None = None
    shares: bool = False
    prefers_dump: bool = False
    assigns_owner: Callable[[Mapping[str, Value]], bool] | None = None
    archives: Callable[[Mapping[str, Value]], bool] | None = None
    expects_recovery: Callable[[Mapping[str, Value]], bool] | None = None

    def capability(self, wanted: Capability) -> Supported | Unsupported:
        """Return whether the engine supports `wanted`, according to `capabilities`.

        When core loads an engine, it adds the capabilities that follow from the engine's hooks.
        """
        return self.capabilities.get(wanted, Unsupported("the engine does not declare it"))
