"""A backup and a restore by each tool: what the comparisons for PostgreSQL and MariaDB share."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import mariadb_server
import postgresql_server
from measure import Taken, hasteward, pipe
from trial import OURS, Comparison, Trial, Way

PIPE = "the pipe"
Server = postgresql_server.Server | mariadb_server.Server


@dataclass(frozen=True, slots=True)
class Tool:
    """Both functions take environment variables as keywords."""

    name: str
    back_up: Callable[..., Taken]
    restore: Callable[..., Taken]


def shell_tool(name: str, back_up: str, restore: str) -> Tool:
    return Tool(name, partial(pipe, back_up), partial(pipe, restore))


def files_of(server: Server) -> Path:
    """The folder for a tool that dumps into files. It is removed before each run."""
    return server.stored.folder / "files"


def the_pipe(server: Server) -> Tool:
    return shell_tool(
        PIPE, f"{server.dump} | restic backup -q --stdin", f"restic dump latest /stdin | {server.load}"
    )


def round_trip(trial: Trial, server: Server, data: str, *peers: Tool) -> Iterator[Comparison]:
    """Each tool backs up into a repository of its own, and restores after the databases were dropped.

    The pipe is always among the peers. The repositories stay, under the names of the tools.
    """
    content = server.content()

    def environment(repository: str) -> dict[str, str]:
        return server.stored.at(repository) | server.variables

    def before_backup(repository: str) -> None:
        shutil.rmtree(files_of(server), ignore_errors=True)
        server.stored.fresh(repository)
        server.settle()

    def before_restore() -> None:
        shutil.rmtree(files_of(server), ignore_errors=True)
        server.drop()

    def restore(tool: Tool) -> Taken:
        taken = tool.restore(**environment(tool.name))
        assert server.content() == content, f"{tool.name} has not restored the data"
        return taken

    our_tool = Tool(
        OURS, partial(hasteward, "backup", *server.where), partial(hasteward, *server.restore_arguments())
    )
    backups, restores = {}, {}
    for tool in (our_tool, the_pipe(server), *peers):
        back_up = partial(tool.back_up, **environment(tool.name))
        backups[tool.name] = Way(back_up, partial(before_backup, tool.name))
        restores[tool.name] = Way(partial(restore, tool), before_restore)
    yield from trial.compare(f"backup, {data}", backups)
    yield from trial.compare(f"restore, {data}", restores)


def ours(server: Server, *argv: str) -> Callable[[], Taken]:
    """A command of ours, on the repository that `round_trip` has left."""
    return partial(hasteward, *argv, **server.stored.at(OURS), **server.variables)


def by_hand(server: Server, line: str) -> Callable[[], Taken]:
    """A shell command, on the pipe's repository that `round_trip` has left."""
    return partial(pipe, line, **server.stored.at(PIPE), **server.variables)
