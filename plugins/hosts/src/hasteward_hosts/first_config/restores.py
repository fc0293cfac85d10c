"""The restores that a cluster of the recovered configuration needs, after a look at its server."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from itertools import chain
from typing import TYPE_CHECKING, cast

from hasteward.domain.backups.sizes import sizes_of
from hasteward.domain.errors import HastewardError
from hasteward.domain.recovery.survival import Fate, Survival
from hasteward.domain.snapshots.descriptions import describe_snapshot
from hasteward.domain.suggestion import Hint, Placeholder, Suggestion
from hasteward.domain.text import without_passwords
from hasteward.domain.units import some_of
from hasteward_commands.inference.snapshots import snapshot_options
from hasteward_hosts.first_config.live_losses import PartialRestore, part_of, partial_restores
from hasteward_hosts.first_config.survivors import Look, gone_since_saved_logs, look_at
from hasteward_pitr.queries import LogAccess

if TYPE_CHECKING:
    from hasteward.domain.option import Value
    from hasteward.domain.snapshots.lost_data import LostData
    from hasteward.ports.request import ClusterRequest
    from hasteward_hosts.first_config.former_config import LastBackup
    from hasteward_hosts.first_config.recovery import Recovery

_BESIDE = Look(Survival(Fate.EMPTY, "it is restored beside this machine's files"), is_whole=True)
_UNREAD = Look(Survival(Fate.UNREAD, "it could not be read"), is_whole=True)


@dataclass(slots=True)
class Advice:
    """The `commands` that bring a cluster's data back, with the time that each `reaches`.

    `looks` are the findings that they follow from. With `replaces`, they also replace data that is there.
    """

    commands: list[str] = field(default_factory=list)
    reaches: list[datetime] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    looks: list[Look] = field(default_factory=list)
    replaces: bool = False


class ClusterRestores:
    """Chooses the restores of the cluster `name`. `request` is None if its server cannot be looked at."""

    def __init__(
        self, recovery: Recovery, name: str, backup: LastBackup, request: ClusterRequest | None
    ) -> None:
        self._recovery = recovery
        self._name = name
        self._main = backup
        self._request = request
        self._advice = Advice()
        #: the databases and tables, or files, that have their restore
        self._offered: set[tuple[str, str]] = set()

    def advice(self) -> Advice:
        """Compare the server with the last backup of each current series, and return what to do."""
        main = self._main
        for backup, losses in main.before_gaps:
            for options in self._options(backup):
                look = self._look(backup, options, only=losses)
                if look.losses and not look.is_whole and "into" not in options:
                    self._add(backup, options, look)
        series = (main, *main.others)
        # A restore of one database has to follow that of the whole server, which has older data.
        for backup in (main, *reversed(main.others)):
            newer = [other for other in series if other.snapshot.time > backup.snapshot.time]
            restores = self._options(backup)
            looks = [self._look(backup, options, newer=newer) for options in restores]
            is_replacement = any(look.is_whole for look in looks)
            for options, look in zip(restores, looks, strict=True):
                # A restore into another place gives up nothing, so there is no choice to make.
                is_beside = "into" in options and (is_replacement or bool(look.losses))
                self._add(backup, options, _BESIDE if is_beside else look, newer)
        if all(look.survival.is_original and not look.is_whole for look in self._advice.looks):
            self._add_only_logged()
        return self._advice

    def unseen(self) -> Iterator[Suggestion]:
        """Yield the restores of the main backup, for a server that cannot even be named yet."""
        command = self._command(is_whole=True).with_flags(at="latest" if self._main.has_logs else None)
        return (command.with_flags(**options) for options in self._options(self._main))

    def _options(self, backup: LastBackup) -> list[Mapping[str, Value]]:
        """Return the engine's options for each restore that a backup needs on a new host.

        Some directories need a restore of their own. A container has no ``[clusters.NAME]`` table.
        """
        former = self._recovery.former
        run = self._recovery.run
        engine = run.plugins.engine(backup.cluster.engine)
        own: dict[str, Value] = {}
        if self._request and engine.layout(self._request.options).selection and self._main.others:
            # Each series of directories has its own paths.
            saved = snapshot_options(run, backup.snapshot).items()
            own = {key: value for key, value in saved if value and value != self._request.options.get(key)}
        restores = engine.info.new_host_restores
        if restores is None or self._name not in former.tables:
            return [own]
        settings = former.document | former.tables[self._name] | own
        return [{**own, **options} for options in restores(settings, backup.manifest)] or [own]

    def _look(
        self,
        backup: LastBackup,
        options: Mapping[str, Value],
        *,
        newer: Sequence[LastBackup] = (),
        only: Sequence[LostData] = (),
    ) -> Look:
        """Look at the data that the restore with these `options` is about.

        What a `newer` backup has is left to that. With `only`, nothing counts but the parts named there.
        """
        if self._request is None:
            return _UNREAD
        newer_sizes = [(other, sizes_of(other.manifest)) for other in newer]
        named = set(map(part_of, only))

        def counts(loss: LostData) -> bool:
            part = part_of(loss)
            if not self._offered.isdisjoint({(loss.container, loss.name), (loss.container, "")}):
                return False
            if only:
                return not named.isdisjoint({part, part.owner, ("", "")})
            return not any(
                other.selects(loss.container) and not (loss.name and other.excludes and not sizes.size(part))
                for other, sizes in newer_sizes
            )

        in_place = {name: value for name, value in options.items() if name != "into"}
        request = replace(self._request, options={**self._request.options, **in_place})
        return look_at(self._recovery, request, backup, counts=counts, may_shrink=self._may_shrink())

    def _may_shrink(self) -> list[str]:
        """Return the patterns of ``may_shrink`` that the file or one of its jobs has for the cluster."""
        former = self._recovery.former
        settings = former.document | former.tables.get(self._name, {})
        patterns: list[str] = []
        for values in (settings, *former.document.get("jobs", {}).values()):
            own = values.get("may_shrink") or ()
            patterns += [own] if isinstance(own, str) else own
        return patterns

    def _add(
        self, backup: LastBackup, options: Mapping[str, Value], look: Look, newer: Sequence[LastBackup] = ()
    ) -> None:
        advice = self._advice
        if look.is_whole:
            if backup is self._main:
                self._add_main(options, look)
            elif not self._add_other(backup, options, look, newer):
                return
            advice.replaces |= "into" not in options
            if "into" in options:
                place = options["into"]
                advice.notes.append(
                    f"this machine keeps its system directory; copy what you need from {place}"
                )
        advice.looks.append(look)
        # Each database has its own moment in the logs.
        groups: dict[str, list[LostData]] = defaultdict(list)
        for loss in look.losses:
            groups[loss.container if self._main.has_logs else ""].append(loss)
        for restore in chain.from_iterable(map(partial_restores, groups.values())):
            self._add_partial(backup, options, restore)

    def _add_main(self, options: Mapping[str, Value], look: Look) -> None:
        """Add the restore of all that the main backup has. A plain restore would leave saved logs unused."""
        backup = self._main
        # ``latest`` might choose an older backup that has more. A server with other data would refuse it,
        # and the original would replay its own log, with the loss.
        is_named = backup.fuller or look.survival.fate is Fate.DOUBTFUL or look.survival.is_original
        has_rivals = any(other.snapshot.selection != backup.snapshot.selection for other in backup.others)
        is_named = is_named or backup.has_namesake or (has_rivals and not backup.has_logs)
        command = self._command(is_whole=True).with_flags(
            at="latest" if backup.has_logs else None, snapshot=backup.taken.short_id if is_named else None
        )
        self._advice.commands.append(command.with_flags(**{**options, **look.narrowing}))
        self._advice.reaches.append(backup.reach)
        if backup.logs_chain and backup.logs_chain.base_backups:
            whole = command.with_flags(into=Placeholder("DIR"))
            self._advice.notes.append(
                Hint("faster, as a new data directory, with no server running: ", whole)
            )
        if backup.other_archive:
            self._advice.notes.append(
                f"the server also archived its log to {backup.other_archive}, which may have newer data; if"
                " that has survived, see where it ends before you restore"
            )
        if backup.fuller:
            missing = ", ".join(backup.lacks(backup.fuller))
            last = describe_snapshot(backup.fuller)
            self._advice.notes.append(
                f"the newest backup leaves out {missing}; the last one with more is {last}"
            )

    def _add_other(
        self, backup: LastBackup, options: Mapping[str, Value], look: Look, newer: Sequence[LastBackup]
    ) -> bool:
        """Add the restore of what another series has in a newer state than the main one, if there is any."""
        main = self._main
        sizes = sizes_of(backup.manifest)
        # Rows that a series excludes would replace those that the main restore has brought back.
        leaves_to_main = (
            main.logs_until or backup.excludes or backup.snapshot.selection == main.snapshot.selection
        )
        rivals = [*newer, main] if leaves_to_main else newer
        own = [part.container for part in sizes.containers]
        needed = tuple(name for name in own if not any(rival.selects(name) for rival in rivals))
        settings = {**options, **look.narrowing}
        if sizes.databases:
            settings["database"] = needed
        else:
            paths = cast("Sequence[str]", settings.get("path") or own)
            needed = tuple(path for path in needed if path in paths)
            settings["path"] = needed
        if needed:
            logs = backup.later_logs
            named = logs.end.entry.snapshot if logs else backup.snapshot
            command = self._command(is_whole=True).with_flags(at="latest" if logs else None)
            self._advice.commands.append(command.with_flags(snapshot=named.short_id, **settings))
            self._advice.reaches.append(logs.end.time if logs else backup.snapshot.time)
        return bool(needed)

    def _add_partial(self, backup: LastBackup, options: Mapping[str, Value], restore: PartialRestore) -> None:
        """Add a restore of single losses. It never replays the logs to their end, which may hold the loss."""
        accident = self._accident(backup, restore.losses)
        command = self._command(is_whole=False).with_flags(**{**options, **restore.settings})
        dump = backup.snapshot.short_id
        self._advice.commands.append(
            command.with_flags(before=accident) if accident else command.with_flags(snapshot=dump)
        )
        if accident:
            note = f"if the logs cannot be replayed, give --snapshot {dump} in place of --before {accident}"
            self._advice.notes.append(note)
        self._advice.reaches.append(backup.snapshot.time)
        self._offered.update((loss.container, loss.name) for loss in restore.losses)
        if copy := restore.settings.get("as"):
            lost = some_of([loss.label for loss in restore.losses])
            note = f"{lost} comes back in {copy}, beside the newer data; take what you need from there"
            if table := restore.settings.get("table"):
                database = restore.settings["database"]
                snapshot = [backup.snapshot.short_id]
                merge = Suggestion("diff", arguments=snapshot, rows=True, cluster=self._name)
                note = Hint(f"{note}, or merge the rows: ", merge.with_flags(database=database, table=table))
            self._advice.notes.append(note)

    def _add_only_logged(self) -> None:
        """Add the restore of the databases that a survivor has lost, and that only the saved logs have."""
        main = self._main
        if not (self._request and main.logs_base):
            return
        dumped = {name for backup in (main, *main.others) for name in sizes_of(backup.manifest).databases}
        gone = gone_since_saved_logs(self._recovery, self._request, main)
        if lost := tuple(name for name in gone if main.selects(name) and name not in dumped):
            reason = f"it is the original, but lacks database {some_of(lost)}"
            self._advice.looks.append(Look(Survival(Fate.DOUBTFUL, reason, is_original=True)))
            # The snapshot keeps the replay to the saved logs. The server's own may hold the loss.
            command = self._command(is_whole=False).with_flags(at="latest", snapshot=main.logs_base.short_id)
            self._advice.commands.append(command.with_flags(database=lost))
            self._advice.reaches.append(main.reach)

    def _accident(self, backup: LastBackup, losses: Sequence[LostData]) -> str:
        """Return the id of the first transaction after the backup that dropped or emptied the lost data.

        Returns "" if no logs are saved, or if they do not show one.
        """
        request = self._request
        if not (request and self._main.has_logs):
            return ""
        sizes = sizes_of(backup.manifest)
        names = {loss.container for loss in losses}
        tables = [part_of(loss) for loss in losses if loss.name]
        tables = tables or [part for part in sizes.by_part if part.member and part.container in names]
        halves = {f"{table.container}.{table.member}": (sizes.row_count(table) or 0) // 2 for table in tables}
        run = self._recovery.run
        with suppress(HastewardError):  # the backup itself is still there
            changes = run.engine(request).hooks.changes(
                context=run.context(request),
                cluster=request.cluster,
                since=backup.snapshot.time,
                rows=max(1, min(halves.values(), default=1)),
                options=LogAccess(run, request, self._recovery.source).options,
            )
            for change in changes:
                is_removal = change.action.startswith(("DROP", "TRUNCATE", "DELETE"))
                is_large = change.rows is None or change.rows >= halves.get(change.subject, 0)
                if is_removal and is_large and change.subject in {*names, *halves}:
                    # One from the time of the dump may be in it already.
                    is_later = change.time >= datetime.fromisoformat(backup.manifest.finished)
                    return change.id if is_later else ""
        return ""

    def _command(self, *, is_whole: bool) -> Suggestion:
        """Return how each restore of the cluster begins."""
        recovery = self._recovery
        backup = self._main
        # In a directory, nothing runs. Where a part is restored, the original is still there.
        is_gone = is_whole and recovery.gone and bool(backup.manifest.server_version)
        command = Suggestion("restore", cluster=self._name, original_is_gone=is_gone)
        former = recovery.former.tables.get(self._name, {}) if recovery.gone else {}
        namespace = former.get("namespace") or recovery.document.get("namespace") or recovery.namespace
        if (self._request.cluster.namespace if self._request else namespace) != backup.cluster.namespace:
            command = command.with_flags(from_cluster=backup.snapshot.cluster)
        if recovery.repository and without_passwords(recovery.repository) == recovery.repository:
            command = command.with_flags(backups_path=recovery.repository)
        return command
