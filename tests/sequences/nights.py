"""A game in which days pass and a job makes the backups. ``get status`` is asked after each of our moves."""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path

from earlier import EarlierClock
from real_restic import PASSWORD

from . import moves
from .game import Game, Pause
from .model import DATABASES, Command, within
from .protection import BULK, Protection
from .runs import PROGRAM
from .targets import Directory, Row, Target


class ScheduledGame(Game):
    def __init__(self, target: Target, folder: Path) -> None:
        super().__init__(target, folder)
        self._environment["TZ"] = "UTC"
        self.protection, self.time = Protection(), EarlierClock(timedelta(days=100))
        #: the database that the job cannot read
        self.hidden = ""
        #: a hidden folder is unmounted or moved behind a symlink, instead of made unreadable
        self.hides_by_moving = False
        self.statuses: list[int] = []
        self.schedule(DATABASES)

    @property
    def program(self) -> list[str]:
        return self.time.program(str(Path(PROGRAM).with_name("python")))

    @property
    def neighbours(self) -> list[str]:
        """None, because the job would back them up too."""
        return []

    def now(self) -> datetime:
        return self.time.now()

    def hide(self) -> str:
        """Keep the next run from reading `hidden`. Returns that database, or "" if nothing was hidden."""
        if Row(self.hidden, "notes") not in self.model.state:
            return ""
        if self.hides_by_moving and isinstance(self.target, Directory):
            if not self.protection.would_miss(self.hidden):
                return ""
            hide, show = self.target.move_away(self.hidden, self.hidden)
        else:
            hide, show = self.target.hide(self.hidden)
        self.troubles.callback(self.world, show)
        self.world(hide)
        return self.hidden

    def schedule(self, scope: tuple[str, ...]) -> None:
        """The job takes the first way, and excludes all other databases."""
        self.protection.scope = scope
        excluded = json.dumps([name for name in DATABASES if name not in scope])
        option = "exclude_path" if self.model.of_files else "exclude_database"
        self.configure(self.first_way(), f"{option} = {excluded}", 'schedule = "never"')

    def wait_until(self, hour: int) -> None:
        now = self.time.now()
        then = datetime(now.year, now.month, now.day, hour, tzinfo=UTC) + timedelta(days=hour <= now.hour)
        print(f"# it is {then:%F %R}")
        self.time.set(then)

    def ask_status(self) -> None:
        done = self.ask("get", "status", "--output=json")
        codes = [reason["code"] for reason in json.loads(done.stdout)["data"]["reasons"]]
        print("hasteward get status  # exit", done.returncode, *codes)
        self.statuses.append(done.returncode)
        if done.returncode == 0:
            self.protection.require_protected(self._exported)

    def _exported(self, backup: str) -> set[str]:
        done = self.ask("export", "-c", "app", "--snapshot", backup, "-o", "-")
        assert done.returncode == 0, f"rule 5: {done.stderr.decode()}"
        return set(re.findall(r"row\d{4}", done.stdout.decode("latin1")))


Move = Callable[[ScheduledGame], None]


def night(game: ScheduledGame, pause: Pause | None = None, *, has_timer: bool = True) -> None:
    """A backup is due, and there are rows that no earlier one has."""
    protection, known = game.protection, set(game.model.backups)
    moves.write(game)
    game.wait_until(3)
    protection.due = within(game.model.state, protection.scope)
    hidden = game.hide()
    if has_timer:
        game.play(Command("run --due", protection.scope, hidden=hidden), pause)
    game.troubles.close()
    for name in game.model.backups.keys() - known:
        protection.saved(name, game.model.state, hidden)
    game.wait_until(9)
    game.ask_status()


def night_without_key(game: ScheduledGame) -> None:
    key = f"{game.folder}/repository/keys"
    game.troubles.callback(game.world, f"mv {key}.away {key}")
    game.world(f"mv {key} {key}.away")
    night(game)


def skip_days(game: ScheduledGame, days: int) -> None:
    print(f"# the machine is off for {days} days")
    game.time.set(game.now() + timedelta(days=days))


def wipe(game: ScheduledGame) -> None:
    game.world(game.target.drop_table(BULK.database, BULK.table))


def forget(game: ScheduledGame) -> None:
    """Somebody removes the job's newest backup with restic."""
    name, _ = game.protection.backups.popitem()
    forgotten = game.model.backups.pop(name)
    for backup in game.model.backups.values():
        if backup.loss_seen_by is forgotten.made_by:
            backup.loss_seen_by = None
    game.world(f"RESTIC_PASSWORD='{PASSWORD}' restic -r {game.folder}/repository --no-cache forget {name}")
    assert not (game.folder / "repository/snapshots" / name).exists()
    game.ask_status()


def accept(game: ScheduledGame) -> None:
    run = game.play(Command("accept --yes")).run
    if run.status == 0:
        game.protection.accepted(" ".join(run.plan.get("givesUp", ())))
    if run.status == 0 and game.statuses[-1] != 0:
        # the model does not say which losses raise an alert, so any of them may have been accepted
        for backup in game.model.backups.values():
            backup.loss_seen_by = None
    game.ask_status()


def exclude_or_include(game: ScheduledGame) -> None:
    game.schedule(("shop", "spare") if game.protection.scope == DATABASES else DATABASES)
    game.ask_status()


def prune(game: ScheduledGame) -> None:
    game.play(moves.PRUNE_TO_ONE)
    game.protection.pruned(game.model.backups)
    game.ask_status()


def back_up_a_part(game: ScheduledGame) -> None:
    """By hand. It does not stand in for the job's."""
    option = "--exclude-path" if game.model.of_files else "--exclude-database"
    game.play(Command(f"backup {option} shop", ("blog", "spare")))
    game.ask_status()


def opening(game: ScheduledGame) -> None:
    moves.mount(game, "spare")
    moves.load_by_hand(game, "shop")
    moves.load_by_hand(game, "blog")
    row = game.new_row(BULK.database, BULK.table)
    game.world(f"{game.target.load(row)}\n{game.target.pad(row)}", row)
    night(game)
    assert game.statuses == [0]


def turn(game: ScheduledGame, pick: moves.Pick) -> None:
    """The world may move, a night passes, and a person may act."""
    game.hidden = pick([game.hidden] * 3 + ["", "", "", "blog", pick(["shop", "spare"])])
    if change := pick([None, None, None, moves.load_by_hand, moves.load_by_hand, moves.drop, moves.shrink]):
        change(game, pick(["blog", "spare"]))
    if BULK in game.model.state and pick(range(10)) == 1:
        wipe(game)
    killed = partial(night, pause=Pause(pick(range(moves.COMMANDS[game.target.kind]["backup"])), kill=True))
    by_night: dict[Move, int] = {
        night: 12,
        killed: 2,
        partial(night, has_timer=False): 1,
        night_without_key: 1,
    }
    pick(moves.weighted(by_night))(game)
    has_gap = any(not loss.accepted for loss in game.protection.losses.values())
    has_last_copy = any(backup.loss_seen_by for backup in game.model.backups.values())
    by_day: dict[Move | None, int] = {
        None: 0 if has_gap else 6,
        forget: 2 if game.protection.backups else 0,
        accept: 6 if has_gap else 1,
        exclude_or_include: 2,
        prune: 5 if has_gap or has_last_copy else 1,
        back_up_a_part: 2 if game.statuses[-1] else 0,
    }
    if move := pick(moves.weighted(by_day)):
        move(game)


def ending(game: ScheduledGame) -> None:
    """Whatever has happened, there is a way back to 0."""
    game.hidden = ""
    night(game)
    accept(game)
    assert game.statuses[-1] == 0
