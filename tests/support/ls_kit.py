"""`ls` on the repository of a `Steward`, and the restore that an entry names."""

from __future__ import annotations

from typing import Any

from hasteward import Item
from hasteward.app.front import PasswordText, RepositoryRequest, World, run
from hasteward_commands.ls.request import LsData, LsRequest


def ls(steward: Any, *place: str, **options: Any) -> LsData:
    request = LsRequest(RepositoryRequest("memory", PasswordText("none")), place=place, **options)
    data: LsData = run(request, world=World(repository=lambda *_: steward.repository)).result()
    return data


def entries_by_name(steward: Any, *place: str, **options: Any) -> dict[str, Item]:
    """Return the entries that `ls` lists, by name."""
    return {item.name: item for item in ls(steward, *place, **options).entries}


def restore_entry(steward: Any, item: Any, **options: Any) -> None:
    """Restore an entry with the settings that `ls` gives for it."""
    settings = dict(item.restore)
    databases = settings.pop("database", ())
    steward.restore(*databases, **settings, **options)
