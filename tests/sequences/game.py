"""Plays moves on one target, prints them as shell commands, and shows each result to the model."""

from __future__ import annotations

import itertools
import json
import os
import re
import shlex
import subprocess
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from real_restic import PASSWORD

from hasteward_lab.repository import write_repository

from .application import FOREIGN_KEY, TRIGGER
from .model import CLUSTERS, DATABASES, KEEP_LAST, Attempt, Backup, Command, Model, live, require_content
from .runs import PROGRAM, Run, wait_until
from .targets import Directory, Failed, PostgreSQL, Row, Server, State, Target, shell


@dataclass(frozen=True)
class Pause:
    """Where a run stands still, and what happens then.

    `at` counts its commands, from the plan on if it has one: 0 is the moment of the question. It goes on from
    there until the target can be read, and is as `when` wants it. With `in_dump`, it goes on until a dump
    is between two tables.
    """

    at: int = 0
    when: Callable[[State], bool] = lambda _: True
    meanwhile: Callable[[], object] | None = None
    kill: bool = False
    in_dump: bool = False


class Game:
    def __init__(self, target: Target, folder: Path) -> None:
        self.target, self.folder = target, folder
        self.model = Model(of_files=target.kind == "files", of_one_moment=target.kind == "mariadb")
        #: ends what lasts for one move of ours: a transaction, a revoked right, a wrong clock
        self.troubles = ExitStack()
        self.clock = ""
        self.in_transaction = False
        self.paused: Attempt | None = None
        self._numbers = itertools.count(1)
        self._listed: set[str] = set()
        settings = {
            "RESTIC_PASSWORD": PASSWORD,
            "HASTEWARD_BACKUPS_PATH": f"{folder}/repository",
            "HASTEWARD_CONFIG": f"{folder}/config.toml",
            "HASTEWARD_ENGINE": "standalone",
            "HASTEWARD_NAMESPACE": "here",
            "HASTEWARD_DB_TYPE": target.kind,
        }
        self._environment = settings | {"PATH": f"{os.environ['PATH']}:/usr/sbin", "LC_ALL": "C.UTF-8"}
        if isinstance(target, PostgreSQL):
            self._environment["PATH"] = f"{target.server.programs}:{os.environ['PATH']}"
        print("export", *(f"{name}={shlex.quote(value)}" for name, value in settings.items()))
        target.wipe()
        self.world(f"mkdir -pm 1777 {folder}/tmp")
        self.configure()
        for name in ("repository", "offsite"):
            print(f"hasteward init --backups-path {folder / name}")
            write_repository(folder / name, PASSWORD)

    @property
    def program(self) -> list[str]:
        return [PROGRAM]

    @property
    def neighbours(self) -> list[str]:
        """The clusters beside `app`, which each select a database of the same server."""
        return ["shop", "blog"] if isinstance(self.target, Server) else []

    def now(self) -> datetime:
        return datetime.now(UTC)

    def first_way(self) -> str:
        """The target's first way as lines of a cluster's table."""
        way = self.target.ways[0]
        lines = [f'db_type = "{self.target.kind}"']
        for flag, value in zip(way[::2], way[1::2], strict=True):
            key = flag.removeprefix("--").replace("-", "_")
            lines.append(f"{key} = {json.dumps([value] if key == 'path' else value)}")
        return "\n".join(lines)

    def configure(self, cluster: str = 'via = ""', backup: str = "", prune: str = "") -> None:
        """Write the configuration file, with these further lines in its tables."""
        config = f'[clusters.app]\nengine = "standalone"\nnamespace = "here"\n{cluster}\n'
        for name in self.neighbours:
            config += f'[clusters.{name}]\nengine = "standalone"\nnamespace = "here"\n{self.first_way()}\n'
            config += f"database = {json.dumps(CLUSTERS[name])}\n"
        config += f'[jobs.backup]\nschedule = "0 3 * * *"\n{backup}\n'
        config += f"[jobs.prune]\nkeep_last = {KEEP_LAST}\n{prune}"
        self.world(f"echo '{config}' >{self.folder}/config.toml")

    def ask(self, *words: str) -> subprocess.CompletedProcess[bytes]:
        """Run a command that changes nothing."""
        environment = self._environment | {"HOME": str(self.folder / "home0")}
        return subprocess.run([*self.program, *words], env=environment, capture_output=True, check=False)

    def new_name(self, prefix: str) -> str:
        return f"{prefix}{next(self._numbers):04}"

    def new_row(self, database: str, table: str) -> Row:
        return Row(database, table, self.new_name("row"))

    def differs(self, state: State) -> bool:
        """Whether live data has changed since the last look."""
        return live(state) != live(self.model.state)

    def world(self, command: str, *written: Row) -> None:
        """Somebody else runs a shell command. If it succeeds, what it has written is acknowledged."""
        print(command)
        try:
            shell(command)
            self.model.acknowledged |= {row.value for row in written}
        except Failed as error:
            print("# that failed")
            if self.paused and self.paused.run.is_in_dump:
                is_blocked = re.search("lock (wait )?timeout", str(error), re.IGNORECASE)
                assert not is_blocked, "rule 7: a backup keeps the application from writing"
        self.model.world_moved(self.target.read())

    def play(self, command: Command, pause: Pause | None = None, *, way: int = 0) -> Attempt:
        """Run a command of ours. Each `way` has its own route to the target, login and HOME."""
        attempt = self._start(command, way)
        run = attempt.run
        if pause and pause.in_dump:
            run.stop_in_dump()
        has_plan = command.verb in {"restore", "undo", "discard"}
        count = 0
        try:
            for _ in run.commands(self._cancel_waiters):
                if run.plan or not has_plan:
                    if pause and count >= pause.at and self._pause(attempt, pause, count):
                        pause = None
                    count += 1
        finally:
            run.kill()
        print(f"# run {run.id}, {count} commands: exit {run.status}", run.error["code"], end=" ")
        print(*run.error["message"].split())
        wait_until(run.gone, "its processes have ended")
        if not self.paused:
            wait_until(self._idle, "its sessions have ended")
        self._judge(attempt, self.target.read())
        if not self.paused:
            self.troubles.close()
            if has_plan and run.status == 0:
                self._require_working_application()
        return attempt

    def _require_working_application(self) -> None:
        """Rule 7. Whether its trigger and its foreign key should be there is for rules 2 to 4."""
        for database in DATABASES:
            if self.model.is_half_filled(database):
                continue  # it is meant to reject writes
            definitions = {Row(database, "invoices", TRIGGER), Row(database, "postings", FOREIGN_KEY)}
            if isinstance(self.target, Server) and definitions <= self.model.state:
                posted = self.target.try_application(database)
                assert posted == ["trial"], f"rule 7: a new invoice of {database} is not the last one posted"

    def _start(self, command: Command, way: int) -> Attempt:
        words = command.text.split() + ["-c", command.cluster] * (command.verb not in {"run", "check"})
        # with another route than its table has, a neighbour would be a namesake without a selection
        needs_server = command.verb not in {"prune", "check", "copy", "run", "accept"}
        if needs_server and command.cluster not in self.neighbours:
            words += self.target.ways[way]
        if self.paused:  # it may wait for a lock of the run that stands still
            words += ["--stall-timeout", "10"]
        home = self.folder / f"home{way}"
        print(f"HOME={home} hasteward {shlex.join(words)}")
        folder = self.folder / f"run{len(self.model.attempts)}"
        folder.mkdir()
        environment = self._environment | {"HOME": str(home), "TMPDIR": str(self.folder / "tmp")}
        run = Run([*self.target.launcher, *self.program, *words], environment, folder, self.clock)
        attempt = Attempt(
            command,
            run,
            before=self.model.state,
            after=self.model.state,
            beside=self.paused,
            wrong_clock=bool(self.clock),
            started=self.now(),
            places=self.model.places_of(command),
        )
        self.model.attempts.append(attempt)
        return attempt

    def _pause(self, attempt: Attempt, pause: Pause, count: int) -> bool:
        if pause.in_dump and not attempt.run.is_in_dump:
            return False
        try:
            state = self.target.read()
        except Failed:
            return False
        if not pause.when(state):
            return False
        last = attempt.run.lines[-1].get("message", "its plan") if attempt.run.lines else "its start"
        print(f"# it stands still before command {count}, after: {last}")
        if pause.meanwhile:
            self._judge(attempt, state)
            attempt.disturbed, self.paused = True, attempt
            pause.meanwhile()
            self.paused = None
        print("# it gets kill -9" if pause.kill else "# it goes on")
        if pause.kill:
            attempt.run.kill()
        return True

    def _cancel_waiters(self) -> None:
        """A statement that waits for a lock fails now, instead of at its timeout."""
        if isinstance(self.target, Server) and (self.in_transaction or self.paused):
            self.target.cancel_waiters()

    def _idle(self) -> bool:
        self._cancel_waiters()
        return isinstance(self.target, Directory) or self.target.idle()

    def _judge(self, attempt: Attempt, state: State) -> None:
        attempt.after = state  # a new backup may hold what a second command has restored meanwhile
        snapshots = {path.name for path in (self.folder / "repository/snapshots").iterdir()}
        if snapshots - self._listed:
            makers = {past.run.id: past for past in self.model.attempts}
            for entry in self._proven("repository"):
                if entry["id"] in snapshots - self.model.backups.keys():
                    # a job is a run of its own
                    maker = attempt if attempt.command.verb == "run" else makers[entry["run"]]
                    backup = Backup(maker, entry["time"], bool(entry.get("incomplete")))
                    self.model.add_backup(entry["id"], backup)
        if self._listed - snapshots:  # their data may have been repacked
            for backup in self.model.backups.values():
                backup.restored = False
        self._listed = snapshots
        if attempt.command.verb == "backup" and attempt.run.status == 0 and not attempt.disturbed:
            assert attempt.run.data["snapshot"] in self.model.backups, "rule 4: it is not listed as proven"
        self.model.we_moved(attempt, state, snapshots)
        if (into := attempt.command.after("--into")) and attempt.run.status == 0:
            backup = self.model.backups.get(attempt.run.data["snapshot"])
            if backup and attempt.confirmed and not attempt.beside:
                require_content(
                    self.model, backup.versions, backup.made_by.command, Directory(Path(into)).read()
                )

    def _proven(self, repository: str) -> list[dict[str, Any]]:
        listed = self.ask("get", "backups", "--backups-path", f"{self.folder}/{repository}", "--output=json")
        answer = json.loads(listed.stdout)
        assert answer["success"], answer["errors"]
        return [
            entry for entry in answer["data"]["backups"] if entry["proven"] and entry["type"] != "recovered"
        ]

    def restore_every_backup(self) -> None:
        """The second half of rule 4, for the backups that no move has restored, and for the copies."""
        self.troubles.close()
        makers = {past.run.id: past for past in self.model.attempts}
        due = [("repository", *item) for item in self.model.backups.items() if not item[1].restored]
        for entry in self._proven("offsite"):
            due += [("offsite", entry["id"], Backup(makers[entry["run"]], entry["time"], incomplete=False))]
        for repository, name, backup in due:
            if not all(backup.versions):
                continue  # there was nothing to save
            print("# everything is removed from the target")
            self.target.wipe()
            self.model.world_moved(self.target.read())
            text = f"restore --snapshot {name[:8]} --backups-path {self.folder / repository} --yes"
            attempt = self.play(replace(backup.made_by.command, text=text))
            assert attempt.run.status == 0, f"rule 4: backup {name[:8]} does not restore"
            require_content(self.model, backup.versions, attempt.command, attempt.after)
