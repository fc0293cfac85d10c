"""A backup and a restore by each tool: what the comparisons for PostgreSQL and MariaDB share."""

from __future__ import annotations

import argparse
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import mariadb_server
import postgresql_server
from measure import Taken, hasteward, pipe
from page import Row, parsed, parser_for, report, table
from peers import HEADS, OURS, Way, compared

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


def _our_tools(server: Server, other_python: str | None) -> Iterator[Tool]:
    pythons = {OURS: sys.executable}
    if other_python:
        code = "import hasteward; print('hasteward', hasteward.__version__)"
        pythons[subprocess.check_output([other_python, "-c", code], text=True).strip()] = other_python
    for name, python in pythons.items():
        back_up = partial(hasteward, "backup", *server.where, python=python)
        yield Tool(name, back_up, partial(hasteward, *server.restore_arguments(), python=python))


def round_trip(
    server: Server, data: str, peers: Sequence[Tool], options: argparse.Namespace
) -> Iterator[Row]:
    """Each tool backs up into a new repository, and restores from there after the databases were dropped."""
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

    def restore(tool: Tool, repository: str) -> Taken:
        taken = tool.restore(**environment(repository))
        assert server.content() == content, f"{tool.name} has not restored the data"
        return taken

    backups, restores = {}, {}
    for number, tool in enumerate([*_our_tools(server, options.also), *peers]):
        repository = f"repository-{number}"
        back_up = partial(tool.back_up, **environment(repository))
        backups[tool.name] = Way(back_up, partial(before_backup, repository))
        restores[tool.name] = Way(partial(restore, tool, repository), before_restore)
    yield from compared(f"backup, {data}", backups, options)
    yield from compared(f"restore, {data}", restores, options)


def main(
    description: str | None,
    rows: Callable[[str, Sequence[str], argparse.Namespace], Iterator[Row]],
    shapes_by_place: Mapping[str, Sequence[str]],
    *,
    megabytes: int,
) -> None:
    """Print a table for each place. `rows` gets the place, the shapes of data, and the options."""
    parser = parser_for(description, megabytes=megabytes)
    parser.add_argument("--place", action="append", choices=shapes_by_place, help="only there")
    all_shapes = ("large", "one table", "10 databases", "50 databases", "2,000 tables", "1 MB")
    parser.add_argument("--shape", action="append", choices=all_shapes, help="this data instead of the usual")
    parser.add_argument("--also", metavar="PYTHON", help="also compare with this interpreter's hasteward")
    options = parsed(parser)
    for place in options.place or shapes_by_place:
        print(f"\n{place}:")
        shapes = options.shape or shapes_by_place[place]
        report(table(HEADS, rows(place, shapes, options)), options, part=place)
