"""Plays moves on one target, prints them as shell commands, and shows each result to the model."""

from __future__ import annotations

import itertools
import json
import os
import shlex
import subprocess
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from real_restic import PASSWORD

from hasteward_lab.repository import write_repository

from .model import KEEP_LAST, Attempt, Backup, Command, Model, live, require_content
from .runs import PROGRAM, Run, wait_until
from .targets import Directory, Failed, PostgreSQL, Row, Server, State, Target, shell


@dataclass(frozen=True)
class Pause:
    """Where a run stands still, and what happens then.

    `at` counts its commands, from the plan on if it has one: 0 is the moment of the question. It goes on from
    there until the target can be read, and is as `when` wants it.
    """

    at: int = 0
    when: Callable[[State], bool] = lambda _: True
    meanwhile: Callable[[], object] | None = None
    kill: bool = False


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

    def configure(self, cluster: str = 'via = ""', backup: str = "", prune: str = "") -> None:
        """Write the configuration file, with these further lines in its tables."""
        config = f'[clusters.app]\nengine = "standalone"\nnamespace = "here"\n{cluster}\n'
        config += f'[jobs.backup]\nschedule = "0 3 * * *"\n{backup}\n'
        config += f"[jobs.prune]\nkeep_last = {KEEP_LAST}\n{prune}"
        self.world(f"echo '{config}' >{self.folder}/config.toml")

    def ask(self, *words: str) -> subprocess.CompletedProcess[bytes]:
        """Run a command that changes nothing."""
        environment = self._environment | {"HOME": str(self.folder / "home0")}
        return subprocess.run([*self.program, *words], env=environment, capture_output=True, check=False)

    def new_row(self, database: str, table: str) -> Row:
        return Row(database, table, f"row{next(self._numbers):04}")

    def differs(self, state: State) -> bool:
        """Whether live data has changed since the last look."""
        return live(state) != live(self.model.state)

    def world(self, command: str, *written: Row) -> None:
        """Somebody else runs a shell command. If it succeeds, what it has written is acknowledged."""
        print(command)
        try:
            shell(command)
            self.model.acknowledged |= {row.value for row in written}
        except Failed:
            print("# that failed")
        self.model.world_moved(self.target.read())

    def play(self, command: Command, pause: Pause | None = None, *, way: int = 0) -> Attempt:
        """Run a command of ours. Each `way` has its own route to the target, login and HOME."""
        attempt = self._start(command, way)
        run = attempt.run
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
        return attempt

    def _start(self, command: Command, way: int) -> Attempt:
        words = command.text.split() + ["-c", "app"] * (command.verb != "run")
        if command.verb not in {"prune", "copy", "run", "accept"}:
            words += self.target.ways[way]
        if self.paused:  # it may wait for a lock of the run that stands still
            words += ["--stall-timeout", "10"]
        home = self.folder / f"home{way}"
        print(f"HOME={home} hasteward {shlex.join(words)}")
        folder = self.folder / f"run{len(self.model.attempts)}"
        folder.mkdir()
        environment = self._environment | {"HOME": str(home), "TMPDIR": str(self.folder / "tmp")}
        run = Run([*self.target.launcher, *self.program, *words], environment, folder, self.clock)
        attempt = Attempt(command, run, self.model.state, self.model.state, self.paused, bool(self.clock))
        self.model.attempts.append(attempt)
        return attempt

    def _pause(self, attempt: Attempt, pause: Pause, count: int) -> bool:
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
        snapshots = {path.name for path in (self.folder / "repository/snapshots").iterdir()}
        if snapshots - self._listed:
            makers = {past.run.id: past for past in self.model.attempts}
            for entry in self._proven("repository"):
                if entry["id"] in snapshots - self.model.backups.keys():
                    # a job is a run of its own
                    maker = attempt if attempt.command.verb == "run" else makers[entry["run"]]
                    backup = Backup(maker, entry["time"], bool(entry.get("incomplete")))
                    self.model.backups[entry["id"]] = backup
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
                require_content(self.model, backup, backup.made_by.command, Directory(Path(into)).read())

    def _proven(self, repository: str) -> list[dict[str, Any]]:
        listed = self.ask("get", "backups", "--backups-path", f"{self.folder}/{repository}", "--output=json")
        answer = json.loads(listed.stdout)
        assert answer["success"], answer["errors"]
        return [entry for entry in answer["data"]["backups"] if entry["proven"]]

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
            attempt = self.play(Command(text, backup.made_by.command.scope))
            assert attempt.run.status == 0, f"rule 4: backup {name[:8]} does not restore"
            require_content(self.model, backup, attempt.command, attempt.after)
