"""The demo of the console: a broken replica, a split brain, an overdue directory, and weeks of backups."""

from __future__ import annotations

import contextlib
import io
import os
import secrets
import shlex
import subprocess
import sys
import threading
import urllib.request
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from unittest import mock

from hasteward.adapters.system import SystemClock
from hasteward.app.world import World
from hasteward.cli.main import main
from hasteward_lab.demo.stage import Stage
from hasteward_lab.lab import Lab
from hasteward_lab.repository import write_repository
from hasteward_lab.scenarios import load, run
from hasteward_lab.state import LabError

FILES = ()
_CONFIG = """\
backups_path = "local"
restic_password_file = "{folder}/password"
scratch_namespace = "prod"

[repositories.local]
backups_path = "{folder}/backups"

[clusters.shop]
engine = "cnpg"
namespace = "prod"
kubeconfig = "{shop}"

[clusters.billing]
engine = "cnpg"
namespace = "db"
cluster = "pg"
kubeconfig = "{billing}"

[clusters.wiki]
engine = "standalone"
namespace = "office"
via = ""
db_type = "files"
path = ["{folder}/wiki"]

[jobs.backup]
schedule = "{schedule}"
"""
_TABLES = """
CREATE TABLE customers (id serial PRIMARY KEY, name text);
CREATE TABLE orders (id serial PRIMARY KEY, total numeric, note text);
CREATE TABLE audit_log (id serial PRIMARY KEY, entry text);
"""
_DAILY_WRITES = """
INSERT INTO customers (name) SELECT 'customer ' || n FROM generate_series(1, 150) n;
INSERT INTO orders (total, note) SELECT n % 97, md5(n::text) FROM generate_series(1, {rows}) n;
INSERT INTO audit_log (entry) SELECT md5(n::text) FROM generate_series(1, 400) n;
ANALYZE;
"""
#: The age in days of the directory's last backup, which makes it overdue.
_WIKI_BACKUP_AGE = 3


@dataclass(frozen=True)
class Fleet:
    """The two labs, and the variables with which commands find them."""

    shop: Lab
    billing: Lab
    environment: dict[str, str]


class _BackdatedClock(SystemClock):
    """A system clock that is set back by a fixed duration."""

    def __init__(self, by: timedelta) -> None:
        self._by = by

    def now(self) -> datetime:
        return super().now() - self._by


def run_backdated(ago: timedelta, *argv: str) -> None:
    """Run a real command with a clock that is set back."""
    printed = io.StringIO()
    with contextlib.redirect_stdout(printed), contextlib.redirect_stderr(printed):
        status = main(argv, World(clock=lambda: _BackdatedClock(ago)))
    if status:
        raise LabError(f"hasteward {' '.join(argv)} ended with {status}: {printed.getvalue()}")


@contextlib.contextmanager
def fleet(folder: Path, name: str, days: Sequence[int], drills: Sequence[int]) -> Iterator[Fleet]:
    """Start the demo's two labs, build a backup history, and give `billing` a split brain.

    `days` lists how many days ago each backup was made. On the days in `drills`, the backup of `shop` is also
    verified.
    """
    scenario = load.scenario("promoted-partitioned-replica")
    begun = datetime.now(UTC) - timedelta(hours=2)
    with (
        Lab.up(name, 2, "prod", "shop") as shop,
        run.start(scenario, f"{name}-split", keep=False, say=lambda _: None) as billing,
    ):
        (folder / "wiki").mkdir()
        (folder / "password").touch(mode=0o600)
        password = secrets.token_hex(16)
        (folder / "password").write_text(password, encoding="ascii")
        # With `restic init`, deriving the key would take most of the demo's time.
        write_repository(folder / "backups", password)
        schedule = f"{begun.minute} {begun.hour} * * *"
        config = _CONFIG.format(
            folder=folder, shop=shop.kubeconfig, billing=billing.kubeconfig, schedule=schedule
        )
        (folder / "config.toml").write_text(config, encoding="utf-8")
        environment = {
            "HASTEWARD_CONFIG": str(folder / "config.toml"),
            "KUBECONFIG": str(shop.kubeconfig),
            "XDG_STATE_HOME": str(folder / "state"),
            "XDG_CACHE_HOME": str(folder / "cache"),
            "TZ": "UTC",
        }
        for lab in (shop, billing):
            lab.psql(lab.primary, _TABLES, "app")
        with mock.patch.dict(os.environ, environment):
            for day in days:
                shop.psql(shop.primary, _DAILY_WRITES.format(rows=400 + 700 * (day % 7)), "app")
                (folder / "wiki" / f"page-{day}.md").write_text(f"# Page {day}\n" * 50, encoding="utf-8")
                billing.psql(billing.primary, _DAILY_WRITES.format(rows=300), "app")
                clusters = ("shop", "billing", "wiki") if day >= _WIKI_BACKUP_AGE else ("shop", "billing")
                for cluster in clusters:
                    run_backdated(timedelta(day, hours=2), "backup", "-c", cluster, "--schedule", schedule)
                if day in drills:
                    run_backdated(timedelta(day, hours=1), "verify", "-c", "shop")
        run.reach(billing, scenario)
        for member, commits in (("pg-1", 40), ("pg-2", 2)):
            billing.psql(member, "INSERT INTO orders (total) VALUES (1);" * commits, "app")
        with _operator_returns_for_a_repair(billing):
            yield Fleet(shop, billing, environment)


@contextlib.contextmanager
def _operator_returns_for_a_repair(lab: Lab) -> Iterator[None]:
    """End the outage behind the split brain once a repair has taken a member's volumes.

    Until then, the operator would rewind a branch by itself, and leave nothing to decide.
    """
    over = threading.Event()

    def wait_for_a_repair() -> None:
        while not over.wait(0.5):
            if any(pod["metadata"]["name"].startswith("hasteward-heal-") for pod in lab.get("pods")):
                lab.chaos.heal()
                lab.operator_up()
                return

    watcher = threading.Thread(target=wait_for_a_repair, name="operator")
    watcher.start()
    try:
        yield
    finally:
        over.set()
        watcher.join()


def lose_a_replica(lab: Lab) -> None:
    """Delete the files of a replica, which only a repair brings back."""
    member = min(pod for pod in lab.pods if pod != lab.primary)
    lab.operator_idle()
    lab.stop(member)
    lab.chaos.lose(member, "./")
    lab.start(member)
    lab.operator_up()


#: three weeks, in which one night was missed
WEEKS = [day for day in range(21, -1, -1) if day != 10]
#: how many days ago the restore tests ran
DRILLS = (15, 8, 1)


def tell(stage: Stage, name: str) -> None:
    """Run the demo, until Ctrl-C if there is a terminal."""
    stage.say(
        "Two PostgreSQL clusters and a directory, with three weeks of real backups. This takes a minute."
    )
    with fleet(stage.folder, name, WEEKS, DRILLS) as labs:
        lose_a_replica(labs.shop)
        stage.export(labs.environment)
        stage.run("hasteward", "get", "status", "--fleet", expect=(20,))
        argv = ["hasteward", "console", "--listen", "127.0.0.1:0"]
        stage.show(" ".join(argv))
        with subprocess.Popen(argv, env=stage.environment, stdout=subprocess.PIPE, text=True) as console:
            try:
                _present(stage, console)
            finally:
                console.terminate()


def _present(stage: Stage, console: subprocess.Popen[str]) -> None:
    """Print the console's address and wait for Ctrl-C; without a terminal, only check that it answers."""
    address = console.stdout.readline().strip() if console.stdout else ""
    if not address:
        raise LabError("the console has not started")
    if not sys.stdin.isatty():
        urllib.request.urlopen(address, timeout=60).close()  # noqa: S310  our own address
        stage.say("The console answers. Run this in a terminal to look at it.")
        return
    stage.say(
        f"Open {address}\n"
        "# shop has lost a replica, and the backup of wiki is overdue: a button fixes each.\n"
        "# billing has a split brain: paste one of the commands on its page into another terminal, after\n"
        f'# the export lines above and: export PATH={shlex.quote(str(Path(sys.executable).parent))}:"$PATH"\n'
        "# Then try a restore of shop, and undo it. Ctrl-C ends the demo."
    )
    with contextlib.suppress(KeyboardInterrupt):
        console.wait()
