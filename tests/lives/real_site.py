"""A site with real servers, the command line and real repositories."""

from __future__ import annotations

import itertools
import json
import os
import shutil
import subprocess
import sys
import tempfile
from abc import ABC, abstractmethod
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any

from hasteward_lab.conformance import Hasteward, cheap_repository

from .moves import Variant
from .real_postgresql import PROGRAMS, RealPostgreSQL
from .real_server import RealServer
from .sites import (
    INCOMPLETE,
    NEWER_LOGS,
    NOTES,
    BackupAnswer,
    LogsAnswer,
    Offer,
    Restore,
    RestoreAnswer,
    StatusAnswer,
)
from .suggestions import Numbers, offers_in, restore_of

PROGRAM = os.environ.get("SEQUENCE_PROGRAM") or str(Path(sys.executable).with_name("hasteward"))

_PASSWORD = "of the repository"
_DUMP, _BASE = "backup", "base"
_CLUSTER = ("-c", "db")
_LOG_JOB = ("backup", *_CLUSTER, "--method", "logs", "--restart-chain", "--schedule", "*/5 * * * *")
_KEEP_ONLY_THE_LAST = ("--keep-last=1", "--keep-daily=0", "--keep-weekly=0", "--keep-monthly=0")


@contextmanager
def real_site(variant: Variant, postgresql: int = 15) -> Iterator[BinlogSite | WalSite]:
    with tempfile.TemporaryDirectory(prefix="hsl-", dir="/tmp") as name, ExitStack() as servers:
        if variant is Variant.POSTGRESQL:
            yield WalSite(PROGRAMS[postgresql], Path(name), servers)
        else:
            yield BinlogSite(variant, Path(name), servers)


class RealSite[Server: (RealServer, RealPostgreSQL)](ABC):
    """Implements `Site`. It prints each command and its messages, which a failed test then shows."""

    def __init__(self, variant: Variant, folder: Path, servers: ExitStack) -> None:
        self.variant = variant
        self._folder = folder
        self._servers = servers
        self._names = (f"server{number}" for number in itertools.count(1))
        self._tool = Hasteward.at(folder, password=_PASSWORD, TZ="UTC")
        self._repository = folder / "repository"
        self._copy = folder / "copy"
        for repository in (self._repository, self._copy):
            cheap_repository(repository, _PASSWORD)
        # for the user of the scratch server
        folder.chmod(0o755)
        (folder / "tmp").chmod(0o1777)
        #: the run and the type of each backup, oldest first; unlike ids, they are the same in the copy
        self._backup_runs: list[tuple[str, str]] = []
        self._moments: list[str] = []
        self._exclusion: tuple[str, ...] = ()
        self.primary = self._new_server()
        self._standby: Server | None = None

    def now(self) -> datetime:
        return datetime.now(UTC)

    def wait(self, period: timedelta) -> None:
        raise NotImplementedError("the clock of a real server cannot be set")

    def swap_servers(self) -> None:
        assert self._standby
        self.primary, self._standby = self._standby, self.primary

    def replace_servers(self) -> None:
        """What hasteward has noted on the host is lost too."""
        self._servers.close()
        shutil.rmtree(self._folder / "home")
        (self._folder / "home").mkdir()
        self._standby = None
        self.primary = self._new_server()

    def exclude_notes(self) -> None:
        self._exclusion = ("--exclude-table-data", f"shop.{NOTES}")

    def back_up(self, databases: tuple[str, ...] = (), job: str = "") -> BackupAnswer:
        selection = _each("--database", databases) or self._exclusion
        answer = self._run("backup", *_CLUSTER, *selection, *_each("--schedule-name", (job,) if job else ()))
        data = answer["data"] or {}
        if not data.get("snapshot"):
            return BackupAnswer(is_saved=False)
        self._backup_runs.append((answer["runId"], _DUMP))
        return BackupAnswer(is_saved=True, reports_fork=any("fork" in gap["code"] for gap in data["gaps"]))

    def save_logs(self) -> LogsAnswer:
        allowed = ("--logs-may-contain", f"shop.{NOTES}") if self._exclusion else ()
        answer = self._run(*_LOG_JOB, *self._exclusion, *allowed)
        logs = (answer["data"] or {}).get("logs")
        if not logs:
            return LogsAnswer(is_saved=False, is_refused=True)
        listed = self._runs_by_id(self._repository).values() if logs["backup"] else ()
        made = [kind for kind in (_DUMP, _BASE) if (answer["runId"], kind) in listed]
        self._backup_runs += [(answer["runId"], kind) for kind in made]
        return LogsAnswer(
            is_saved=logs["until"] is not None,
            reports_break=any(error["code"] == "logs.broken" for error in answer["errors"]),
            has_backed_up=_DUMP in made,
            has_base_backup=_BASE in made,
            offers=self._offers_in(answer["errors"], self._repository),
        )

    def restore(self, restore: Restore) -> RestoreAnswer:
        repository = self._copy if restore.from_copy else self._repository
        command = ("restore", *_CLUSTER, *self._flags_of(restore, repository))
        dry_run = None if restore.snapshot or restore.moment else self._run(*command, "--dry-run")
        answer = self._run(*command, "--yes")
        is_restored = bool((answer["data"] or {}).get("restored"))
        if dry_run and is_restored:
            assert _passed_over_commands(dry_run) == _passed_over_commands(answer)
        return RestoreAnswer(
            commits=self.primary.commits(),
            has_notes=self.primary.has_notes(),
            is_refused=not is_restored,
            is_incomplete=is_restored and answer["exitCode"] == INCOMPLETE,
            must_choose=any(error["code"] == NEWER_LOGS for error in answer["errors"]),
            passed_over=tuple(self._passed_over(answer, repository)) if is_restored else (),
            advice=self._offers_in(answer["errors"], repository),
            error="; ".join(error["message"] for error in answer["errors"]),
        )

    def undo(self) -> None:
        assert self._run("undo", *_CLUSTER, "--yes")["success"]

    def status(self) -> StatusAnswer:
        data = self._run("get", "status", *_CLUSTER)["data"]
        for reason in data["reasons"]:
            print(f"  {reason['code']}: {reason['message']}; {reason['next']}; {reason['hint']}")
        alerts = tuple(reason["code"] for reason in data["reasons"])
        return StatusAnswer(alerts, self._offers_in(data["reasons"], self._repository))

    def copy(self) -> None:
        assert self._run("copy", "--to", str(self._copy))["success"]

    def use_copy(self) -> None:
        shutil.rmtree(self._repository)
        self._copy.rename(self._repository)
        cheap_repository(self._copy, _PASSWORD)

    def prune(self) -> None:
        assert self._run("prune", *_CLUSTER, *_KEEP_ONLY_THE_LAST, "--yes")["success"]

    @contextmanager
    def trial(self) -> Iterator[None]:
        backup_runs = list(self._backup_runs)
        folders = (self._repository, self._folder / "home")
        for folder in folders:
            shutil.copytree(folder, folder.with_suffix(".before"))
        yield
        for folder in folders:
            shutil.rmtree(folder)
            folder.with_suffix(".before").rename(folder)
        self._backup_runs = backup_runs

    @abstractmethod
    def _new_server(self) -> Server:
        """Start an empty server."""

    def _run(self, *argv: str) -> Any:
        """Run a command on the primary, and return its JSON document."""
        command = [PROGRAM, *argv, "--config", str(self._write_config()), "--output", "json"]
        done = subprocess.run(
            command,
            env=self._tool.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
            timeout=self._tool.patience,
        )
        assert done.stdout, done.stderr
        answer = json.loads(done.stdout)
        print(f"$ hasteward {' '.join(argv)}  # status {done.returncode}")
        for message in (*answer["warnings"], *answer["errors"]):
            print(f"  {message['code']}: {message['message']} {message.get('hint', '')}")
        assert all(error["code"] != "internal" for error in answer["errors"]), done.stderr
        return answer

    def _write_config(self) -> Path:
        settings = {"engine": "standalone", "namespace": "here", **self.primary.settings}
        file = self._folder / "config.toml"
        lines = [f"{name} = {json.dumps(value)}\n" for name, value in settings.items()]
        file.write_text("".join(["[clusters.db]\n", *lines]))
        return file

    def _passed_over(self, answer: Any, repository: Path) -> Iterator[Offer]:
        """Yield the lines of `passedOver`, which must stand in the plan, and unless routine in a warning."""
        notes = "\n".join(answer["data"]["plan"]["notes"])
        warnings = "\n".join(warning["message"] for warning in answer["warnings"])
        if "passedOver" not in answer["data"]:
            # Releases before 0.2.3 have only sentences.
            for warning in answer["warnings"]:
                for offer in self._offers_in([warning], repository):
                    yield replace(offer, is_routine=warning["code"] == "snapshot.newer_logs")
            return
        for line in answer["data"]["passedOver"]:
            print(f"  passed over: {line}")
            assert line["command"] in notes
            assert line["routine"] or line["command"] in warnings
            restore = restore_of(line["command"], self._numbers(repository))
            yield Offer(restore, line["routine"], datetime.fromisoformat(line["time"]), line["reason"])
        forks = [warning for warning in answer["warnings"] if warning["code"] == "recovery.fork"]
        of_engine = [warning for warning in forks if "--keep-server" in warning["message"]]
        yield from self._offers_in(of_engine, repository)

    def _offers_in(self, messages: Any, repository: Path) -> tuple[Offer, ...]:
        """Return the restores that errors, warnings or the reasons of a status suggest."""
        texts = [message.get(field) or "" for message in messages for field in ("message", "next", "hint")]
        return offers_in(texts, self._numbers(repository))

    def _numbers(self, repository: Path) -> Numbers:
        return Numbers(partial(self._number_of, repository), self._moments)

    def _number_of(self, repository: Path, short_id: str) -> int:
        return self._backup_runs.index(self._runs_by_id(repository)[short_id]) + 1

    def _flags_of(self, restore: Restore, repository: Path) -> list[str]:
        flags = ["--backups-path", str(repository), *_each("--database", restore.databases)]
        if restore.at_latest:
            flags += ["--at", "latest"]
        if restore.moment:
            flags += ["--at", self._moments[restore.moment - 1]]
        if restore.snapshot:
            ids = {run: short_id for short_id, run in self._runs_by_id(repository).items()}
            flags += ["--snapshot", ids[self._backup_runs[restore.snapshot - 1]]]
        if restore.table:
            flags += ["--table", restore.table, "--replace-table"]
        if restore.force:
            flags.append("--force")
        return flags

    def _runs_by_id(self, repository: Path) -> dict[str, tuple[str, str]]:
        """Return the run and the type of each backup in a repository, by the backup's short id."""
        types = [f"--tag=type={kind}" for kind in (_DUMP, _BASE)]
        command = ["restic", "-r", str(repository), "snapshots", "--json", "--no-lock", *types]
        done = subprocess.run(command, env=self._tool.environment, capture_output=True, check=True)
        runs = {}
        for snapshot in json.loads(done.stdout):
            tags = dict(tag.partition("=")[::2] for tag in snapshot["tags"])
            runs[snapshot["short_id"]] = (tags["run"], tags["type"])
        return runs


class BinlogSite(RealSite[RealServer]):
    """MariaDB or MySQL. The standby goes on running."""

    def fail_over(self, *, is_behind: bool = False) -> None:
        assert not is_behind
        server_ids = [server.server_id for server in (self.primary, self._standby) if server]
        if self._standby:
            self._standby.destroy()
        self._standby = self._new_server(server_id=max(server_ids) + 1)
        self._standby.load_from(self.primary)
        self.primary.step_down_for(self._standby)
        self.swap_servers()

    def fail_back(self) -> None:
        assert self._standby
        self._standby.catch_up_with(self.primary)
        self.primary.step_down_for(self._standby)
        self.swap_servers()

    def _new_server(self, *, server_id: int = 1) -> RealServer:
        folder = self._folder / next(self._names)
        server = RealServer(self.variant, folder, server_id=server_id, template=self._folder / "template")
        self._servers.callback(server.destroy)
        server.create()
        return server


class WalSite(RealSite[RealPostgreSQL]):
    """PostgreSQL. The standby is stopped until it is needed."""

    def __init__(self, programs: Path, folder: Path, servers: ExitStack) -> None:
        self._programs = programs
        super().__init__(Variant.POSTGRESQL, folder, servers)

    def fail_over(self, *, is_behind: bool = False) -> None:
        if self._standby:
            self._standby.destroy()
        self.primary, self._standby = self.primary.promote_replica(is_behind=is_behind), self.primary
        self._servers.callback(self.primary.destroy)

    def fail_back(self) -> None:
        assert self._standby
        self._standby.take_over_from(self.primary)
        super().swap_servers()

    def swap_servers(self) -> None:
        self.primary.stop()
        super().swap_servers()
        self.primary.start()

    def _new_server(self) -> RealPostgreSQL:
        server = RealPostgreSQL(self._programs, self._folder / next(self._names))
        self._servers.callback(server.destroy)
        server.create()
        return server


def _passed_over_commands(answer: Any) -> list[str]:
    return [line["command"] for line in answer["data"].get("passedOver", ())]


def _each(flag: str, values: tuple[str, ...]) -> list[str]:
    return [word for value in values for word in (flag, value)]
