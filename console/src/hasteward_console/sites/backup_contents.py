"""What a backup holds, as ``hasteward ls`` answers it, and the restore of one of its entries."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import quote, unquote_to_bytes

import hasteward as hw
from hasteward_console.model.overview import Backup, Cluster, full_name
from hasteward_console.model.problem import Problem, refused, unknown
from hasteward_console.sites.base import Site
from hasteward_console.sites.processes import Answer, Words, flag

PAGE_SIZE = 100
#: the only settings of a restore that a backup's listing may supply
_SELECTION_SETTINGS = {"database", "table", "path", "include_path"}


def entry_name(place: Iterable[str]) -> str:
    """Encode the `place` of an entry for a request, for example as ``shop,public.orders``.

    Each part is percent-encoded, because a form or a URL would alter newlines and bytes that are not UTF-8.
    """
    return ",".join(quote(os.fsencode(word)) for word in place)


def place_of(name: str) -> Words:
    """Decode a name like ``shop,public.orders`` into the arguments of ``ls``. Reverses `entry_name`."""
    return tuple(os.fsdecode(unquote_to_bytes(word)) for word in name.split(","))


def restorable(entry: dict[str, Any]) -> bool:
    """Whether the console can restore this entry of ``ls`` on its own.

    ``entry["restore"]`` holds the restore settings for it, or None. They come from a backup, so they may only
    select data.
    """
    return entry["restore"] is not None and entry["restore"].keys() <= _SELECTION_SETTINGS


@dataclass(frozen=True, slots=True)
class Contents:
    """A query for one page of ``ls``: what `entry` holds in a backup of `source`, or its top level for ""."""

    site: Site
    source: Cluster
    repository: str = ""
    snapshot: str = "latest"
    entry: str = ""
    match: str = ""
    offset: int = 0

    def words(self, *paging: str) -> Words:
        """Return the arguments of the ``ls`` command that lists this entry, with the `paging` flags."""
        if "%00" in self.entry:  # an argument cannot contain a NUL byte
            raise unknown("entry", self.entry)
        words = self.site.words("ls", self.source, self.repository) + flag("snapshot", self.snapshot)
        if self.match:
            words += flag("match", self.match)
        words += paging
        if self.entry:
            words += ("--", *place_of(self.entry))
        return words

    async def read(self, *, anew: bool = False) -> Answer:
        """Return the answer of ``ls`` for this page. A recent answer is reused, unless `anew` is set.

        If the snapshot belongs to another cluster, the answer has a problem and no data.
        """
        processes = self.site.processes
        if "ls" not in self.site.reads:
            message = "this console cannot browse backups"
            raise refused("console.no_listing", message, processes.line(self.words()))
        words = self.words(*flag("offset", self.offset), *flag("limit", PAGE_SIZE))
        answer = await asyncio.shield(processes.start(words) if anew else processes.recent(words))
        if not answer.data:
            return answer
        owner = full_name(answer.data["cluster"])
        if owner != self.source.full_name:
            message = f"snapshot {self.snapshot} is a backup of {owner}, not of {self.source.full_name}"
            return replace(answer, data=None, problem=Problem("console.other_cluster", message))
        return answer

    async def series(self) -> list[Backup]:
        """Return the proven backups of the cluster in the same repository, newest first."""
        if self.repository and "get backups" in self.site.reads:
            await self.site.read("get backups", self.source, self.repository)
        proven = (backup for backup in self.site.backups(self.source).backups if backup.state != "unproven")
        return [backup for backup in proven if backup.repository == self.repository]

    async def restore_into(self, target: Cluster) -> dict[str, Any]:
        """Return the settings that restore exactly this entry into `target`, or raise Denied.

        All values come from the backup's listing, none from the HTTP request.
        """
        answer = await self.read(anew=self.snapshot.startswith("latest"))
        if answer.problem:
            raise refused(answer.problem.code, answer.problem.message, answer.problem.hint)
        entry = answer.data["entry"]
        if not restorable(entry):
            message = f"{entry['name']!r} cannot be restored alone"
            raise refused("console.not_alone", message, entry["note"])
        return self.limited_to(target, {**entry["restore"], "snapshot": answer.data["snapshot"]})

    def limited_to(self, target: Cluster, settings: dict[str, Any]) -> dict[str, Any]:
        """Return a restore's settings with only the directories of `target`. Raise Denied if none is left."""
        values = dict(settings)
        if saved_paths := values.get("path"):
            # Keep only the target's configured directories: --path would override the configuration,
            # and a backup must not choose where files are written.
            layout = self.site.layout(target)
            values["path"] = [path for path in saved_paths if layout and path in layout.selection]
            if not values["path"]:
                message = (
                    f"the configuration file has no directory {' or '.join(saved_paths)} for {target.title}"
                )
                hint = hw.Hint("to get the restore command, run:\n", self.site.processes.line(self.words()))
                raise refused("console.other_directory", message, hint)
        return values
