"""The daily work on a repository with years of MariaDB's dumps and logs, against restic's own listing."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from host_setup import configured, console
from machine import metered
from mariadb_server import Server, started
from measure import Taken, hasteward, run
from shapes import MARIADB, ORDERS, application
from trial import OURS, Comparison, Trial, Way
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


def after_log_job(server: Server, environment: dict[str, str]) -> None:
    """Leave the machine as its timer does: the status was checked, and a piece of the log saved since."""
    hasteward("get", "status", "--fleet", **environment)
    server.ask(f"UPDATE {ORDERS} SET price = price + 1 WHERE id = 1")
    hasteward("backup", "-c", "shop", "--method=logs", **environment)


def forget_listing(environment: dict[str, str]) -> None:
    """Remove our cached listing. There is none after a prune, or of a remote repository."""
    shutil.rmtree(Path(environment["XDG_CACHE_HOME"], "hasteward", "listings"), ignore_errors=True)


def console_page(environment: dict[str, str], *, with_start: bool) -> Taken:
    """Wait for all of a cluster's page. A console keeps what it has read, so each run starts a new one."""
    with ExitStack() as running:
        with metered() as start:
            served = running.enter_context(console(environment, "shop"))
            if not with_start:
                served.wait_until_read()
        with metered() as usage:
            page = served.page("/cluster?name=shop")
    for shown in ('class="card rows backups"', "Show more (", 'class="time-line"', 'class="saved"'):
        assert shown in page, f"the page lacks {shown}"
    if with_start:
        return Taken(start.wall + usage.wall, start.cpu + usage.cpu, start.processes + usage.processes)
    return Taken(usage.wall, usage.cpu, usage.processes)


def comparisons(trial: Trial) -> Iterator[Comparison]:
    snapshots = trial.amount(small=200, usual=20_000)
    with started("host", 0, "--log-bin=log", "--binlog-format=ROW") as server:
        server.fill(application(trial.random(), MARIADB, 1))

        def compare(work: str, ours: Callable[[], Taken], *, is_cached: bool = True) -> Iterator[Comparison]:
            prepare = partial(after_log_job, server) if is_cached else forget_listing
            ways = {OURS: Way(ours, partial(prepare, environment)), LISTING: Way(partial(listing, server))}
            return trial.compare(f"{work}, {snapshots:,} snapshots", ways)

        def status(work: str, *flags: str) -> Iterator[Comparison]:
            ours = partial(hasteward, "get", "status", *flags, **environment)
            yield from compare(work, ours)
            yield from compare(f"{work}, no cached listing", ours, is_cached=False)

        environment = saved(trial, server, snapshots, clusters=1)
        yield from status("`get status`")
        commands = {
            "`get backups`": ("get", "backups"),
            "log job, nothing new": ("backup", "-c", "shop", "--method=logs"),
            "`prune --dry-run`": ("prune", "--dry-run"),
            "`export`, 1 MB": ("export", "-c", "shop", "--force", "-o", str(server.stored.folder / "export")),
            "backup, 1 MB": ("backup", "-c", "shop"),
        }
        for work, argv in commands.items():
            yield from compare(work, partial(hasteward, *argv, **environment), is_cached=False)
        yield from compare("a console's page", partial(console_page, environment, with_start=False))
        yield from compare("a console's start and page", partial(console_page, environment, with_start=True))

        clusters = trial.amount(small=2, usual=100)
        environment = saved(trial, server, snapshots, clusters)
        yield from status(f"`get status --fleet`, {clusters:,} clusters", "--fleet")
