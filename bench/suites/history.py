"""The daily work on a repository with years of MariaDB's dumps and logs, against restic's own listing."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial

from host_setup import configured, console
from machine import metered
from mariadb_server import Server, started
from measure import Taken, hasteward, run
from shapes import MARIADB, ORDERS, application
from trial import OURS, Comparison, Trial
from years import grow

SECTIONS = """
[clusters.shop]
engine = "standalone"
namespace = "bench"
db_type = "mariadb"
via = "{via}"
"""
LISTING = "`restic snapshots`"


def saved(trial: Trial, server: Server, snapshots: int, clusters: int) -> dict[str, str]:
    """Fill the repository anew, and return the environment of a machine that is configured for it."""
    stored = server.stored
    environment = configured(stored.folder, stored.fresh(OURS), SECTIONS.format(via=server.client))
    hasteward("backup", "-c", "shop", **environment)
    server.ask(f"UPDATE {ORDERS} SET price = price + 1 WHERE id = 1")
    hasteward("backup", "-c", "shop", "--method=logs", **environment)
    grow(stored.folder / OURS, snapshots, seed=trial.seed, clusters=clusters)
    listing(server)  # A machine that has made the backups has restic's cache.
    return environment


def listing(server: Server) -> Taken:
    return run(["restic", "snapshots", "--json", "--no-lock"], **server.stored.at(OURS))


def console_page(environment: dict[str, str]) -> Taken:
    """A console keeps what it has read, so each run starts a new one, and includes its first reading."""
    with ExitStack() as running, metered() as usage:
        running.enter_context(console(environment, "shop")).call("/cluster?name=shop")
    return Taken(usage.wall, usage.cpu, usage.processes)


def comparisons(trial: Trial) -> Iterator[Comparison]:
    snapshots = trial.amount(small=200, usual=20_000)
    with started("host", 0, "--log-bin=log", "--binlog-format=ROW") as server:
        server.fill(application(trial.random(), MARIADB, 1))
        plain = partial(listing, server)
        environment = saved(trial, server, snapshots, clusters=1)
        commands = {
            "`get status`": ("get", "status"),
            "`get backups`": ("get", "backups"),
            "log job, nothing new": ("backup", "-c", "shop", "--method=logs"),
            "`prune --dry-run`": ("prune", "--dry-run"),
            "`export`, 1 MB": ("export", "-c", "shop", "--force", "-o", str(server.stored.folder / "export")),
            "backup, 1 MB": ("backup", "-c", "shop"),
        }
        for work, argv in commands.items():
            ours = partial(hasteward, *argv, **environment)
            yield from trial.against(f"{work}, {snapshots:,} snapshots", ours, LISTING, plain)
        page = partial(console_page, environment)
        yield from trial.against(f"a console's first page, {snapshots:,} snapshots", page, LISTING, plain)

        clusters = trial.amount(small=2, usual=100)
        fleet = partial(hasteward, "get", "status", "--fleet", **saved(trial, server, snapshots, clusters))
        work = f"`get status --fleet`, {clusters:,} clusters, {snapshots:,} snapshots"
        yield from trial.against(work, fleet, LISTING, plain)
