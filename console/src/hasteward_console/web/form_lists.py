"""The snapshots, databases and tables that a form offers to pick from."""

import asyncio
import contextlib
from dataclasses import dataclass, field, replace

from pydantic import ValidationError

import hasteward as hw
from hasteward_console.model.orders import Declarations
from hasteward_console.model.overview import Backup, Cluster
from hasteward_console.model.problem import Denied
from hasteward_console.sites.backup_contents import Contents, entry_name
from hasteward_console.sites.base import Site
from hasteward_console.web.browse_page import requested_contents

#: seconds after which the form is sent without its lists
_TIMEOUT = 30


@dataclass(slots=True)
class FormLists:
    """The backups in `repository`, the answer of ``ls`` for the chosen backup, and its database's tables."""

    repository: str
    series: list[Backup] = field(default_factory=list)
    listed: hw.Json | None = None
    tables: list[hw.Json] = field(default_factory=list)


async def read_form_lists(
    site: Site, declarations: Declarations, source: Cluster, fields: dict[str, str]
) -> FormLists:
    """Return the backups, databases and tables for a form's pickers. What fails or is slow stays empty."""
    lists = FormLists(fields.get("repository", ""))
    # names can be typed too, and the plan tells what is wrong with them
    with contextlib.suppress(Denied, ValidationError, TimeoutError):
        contents = requested_contents(site, declarations, source.key, fields)
        lists.repository = contents.repository
        async with asyncio.timeout(_TIMEOUT):
            await _fill_lists(lists, contents, fields.get("database", ""))
    return lists


async def _fill_lists(lists: FormLists, contents: Contents, database: str) -> None:
    """Read the backups, the chosen backup's listing, and the tables of the named or only database.

    `lists` is filled in place, so that a failure or timeout keeps what was read until then.
    """
    lists.series = await contents.series()
    if not contents.repository:  # no repository has a backup of the cluster
        return
    lists.listed = listed = (await contents.read()).data
    if listed and listed["kind"] == "databases" and not contents.entry:
        chosen = [entry for entry in listed["entries"] if database in {"", entry["name"]}]
        if len(chosen) == 1:
            tables = (await replace(contents, entry=entry_name(chosen[0]["place"])).read()).data
            lists.tables = tables["entries"] if tables else []
