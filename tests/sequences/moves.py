"""The moves, and how often each is played. A new move is a function here and a weight in a table."""

from __future__ import annotations

import re
import subprocess
from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Protocol

from .game import Game, Pause
from .model import CLUSTERS, DATABASES, Attempt, Command, is_kept, within
from .targets import PADDING, Directory, MariaDB, Row, Server, State


class Pick(Protocol):
    def __call__[T](self, options: Sequence[T], /) -> T: ...


def weighted[T](weights: dict[T, int]) -> list[T]:
    return [option for option, weight in weights.items() for _ in range(weight)]


# -- the world's moves -------------------------------------------------------------------------------------


def write(game: Game, _database: str = "") -> None:
    """A new row in every small table, so that no two states are alike.

    That is one transaction in MariaDB, and one for each database in PostgreSQL.
    """
    transactions: dict[str, list[Row]] = defaultdict(list)
    for table in sorted(within(game.model.state, DATABASES)):
        if _takes_rows(table, game.model.state):
            key = "" if isinstance(game.target, MariaDB) else table.database
            transactions[key].append(game.new_row(table.database, table.table))
    for rows in transactions.values():
        game.world(game.target.write_together(rows), *rows)


def _takes_rows(table: Row, state: State) -> bool:
    if table.value or table.table in {"", "postings", *PADDING}:
        return False
    return table.table != "invoices" or Row(table.database, "postings") in state


def migrate(game: Game, database: str) -> None:
    """A table is rewritten, which hides its rows from older snapshots, and one is added."""
    if isinstance(game.target, Server):
        game.world(game.target.rewrite(database))
    row = game.new_row(database, f"added{len(game.model.attempts):03}")
    game.world(game.target.load(row), row)


def create(game: Game, database: str) -> None:
    if Row(database) not in game.model.state:
        game.world(game.target.create(database))


def drop(game: Game, database: str) -> None:
    game.world(game.target.drop(database))


def load_by_hand(game: Game, database: str) -> None:
    """As a dump does it: into the database that is there, replacing only its own tables."""
    create(game, database)
    rows = [game.new_row(database, table) for table in ("orders", "notes", "letters")]
    commands = [*map(game.target.load, rows), game.target.pad(rows[-1])]
    if isinstance(game.target, Server):
        rows.append(game.new_row(database, "invoices"))
        commands += [game.target.install_application(database), game.target.write_together(rows[-1:])]
    game.world("\n".join(commands), *rows)


def shrink(game: Game, database: str) -> None:
    game.world(game.target.drop_table(database, "letters"))


def mount(game: Game, database: str) -> None:
    if isinstance(game.target, Directory):
        game.world(game.target.mount(database))


def move_behind_link(game: Game, database: str) -> None:
    """The folder moves to another disk, where no command of ours may change it."""
    target = game.target
    is_folder = Row(database, "notes") in game.model.state
    if isinstance(target, Directory) and is_folder and database not in target.volumes:
        away, _ = target.move_away(database, game.new_name(database))
        game.world(away)


def hold_transaction(game: Game, database: str) -> None:
    """It has written a row, and commits after our next move."""
    if game.in_transaction or Row(database, "orders") not in game.model.state:
        return
    row = game.new_row(database, "orders")
    begin = f"BEGIN; INSERT INTO orders VALUES ('{row.value}'); SELECT 'begun';"  # noqa: S608 - our own value
    client = game.target.client(database)
    print(f'exec 3> >({client}); echo "{begin}" >&3')
    pipe = subprocess.PIPE
    session = subprocess.Popen(["sh", "-c", client], stdin=pipe, stdout=pipe, stderr=pipe, bufsize=0)
    assert session.stdin
    assert session.stdout
    with suppress(BrokenPipeError):
        session.stdin.write(f"{begin}\n".encode())
    game.in_transaction = b"begun\n" in session.stdout
    begun = len(game.model.attempts) - bool(game.paused)

    def commit() -> None:
        print("echo 'COMMIT;' >&3; exec 3>&-")
        session.communicate(b"COMMIT;\n")
        game.in_transaction = False
        game.model.world_moved(game.target.read())
        # SQLite commits to the file that it has open, also if that was moved aside or rightly deleted
        meanwhile = game.model.attempts[begun:] if game.model.of_files else []
        for attempt in meanwhile:
            attempt.unsure.add(row)
        deleted = any(attempt.destroys for attempt in meanwhile)
        if session.returncode == 0 and not deleted:
            game.model.acknowledged.add(row.value)
        if meanwhile and all(attempt.run.status == 0 for attempt in meanwhile):
            kept_rows = filter(is_kept, game.model.state)
            game.model.written_late |= {kept_row for kept_row in kept_rows if kept_row.value == row.value}

    game.troubles.callback(commit)


def revoke(game: Game, right: str) -> None:
    game.troubles.callback(game.world, game.target.grant())
    game.world(game.target.revoke(right))


def restart(game: Game, _database: str = "") -> None:
    if isinstance(game.target, Server):
        print("# the server is restarted")
        game.target.restart()


def set_clock(game: Game, offset: str) -> None:
    print(f"# the next run dates its snapshots {offset}")
    game.clock = offset
    game.troubles.callback(setattr, game, "clock", "")


WORLD: dict[Callable[[Game, str], None], int] = {
    write: 3,
    migrate: 2,
    create: 1,
    drop: 4,
    load_by_hand: 4,
    hold_transaction: 2,
    revoke: 2,
    shrink: 2,
}


def world_move(game: Game, pick: Pick) -> None:
    """Mostly on the database that our last command was about."""
    weights = WORLD | ({move_behind_link: 4} if game.model.of_files else {restart: 2})
    move = pick(weighted(weights))
    last = game.model.attempts[-1].command
    if move in {migrate, load_by_hand, drop, move_behind_link} and game.in_transaction:
        move = write
    databases = [place.partition("/")[0] for place in last.scope[:2]] * 4 + list(DATABASES)
    if move is not load_by_hand:
        databases = [name for name in databases if (Row(name) in game.model.state) != (move is create)]
    move(game, pick(game.target.rights if move is revoke else databases or DATABASES))


# -- our moves ---------------------------------------------------------------------------------------------

BACKUP = Command("backup")
RESTORE = Command("restore --yes")
UNDO = Command("undo --yes")
CHECK = Command("check")
PRUNE_TO_ONE = Command("prune --keep-last 1 --keep-daily 0 --keep-weekly 0 --keep-monthly 0")


def plus(command: Command, options: str) -> Command:
    return replace(command, text=f"{command.text} {options}".strip())


def of_cluster(command: Command, cluster: str) -> Command:
    return replace(command, cluster=cluster, scope=CLUSTERS[cluster])


def of_any_cluster(game: Game, pick: Pick, command: Command) -> Command:
    return of_cluster(command, pick(["app", "app", "app", *game.neighbours]))


def while_application_writes(game: Game) -> Pause:
    return Pause(in_dump=True, meanwhile=lambda: write(game))


def restore_of(game: Game, database: str) -> Command:
    option = "--include-path" if game.model.of_files else "--database"
    return Command(f"restore {option} {database} --yes", (database,))


def copy_of(database: str) -> Command:
    return Command(f"restore --database {database} --as spare", ("spare",), source=database)


def dry_run(command: Command) -> Command:
    return replace(command, text=f"{command.text.replace(' --yes', '')} --dry-run")


def confirmation(planned: Attempt) -> Command:
    text = planned.command.text.replace("--dry-run", f"--confirm {planned.run.plan['token']}")
    return replace(planned.command, text=text)


def backup(game: Game, pick: Pick) -> Command:
    if offset := pick(["", "", "", "", "+1 year", "-1 year"]):
        set_clock(game, offset)
    if pick([True, True, False]):
        return of_any_cluster(game, pick, BACKUP)
    if game.model.of_files:
        return Command("backup --exclude-path blog", ("shop", "spare"))
    without_blog = Command("backup --exclude-database blog", ("shop", "spare"))
    return pick([Command("backup --database shop", ("shop",)), without_blog])


def restore(game: Game, pick: Pick) -> Command:
    """Everything, a certain snapshot, or one database: most likely one that was dropped."""
    name, chosen = pick(list(game.model.backups.items()))
    saving = chosen.made_by.command
    by_id = replace(saving, text=f"restore --snapshot {name[:8]} --yes")
    choices = {of_cluster(RESTORE, saving.cluster): 2, by_id: 2}
    for database in ("shop", "blog"):
        choices[restore_of(game, database)] = 2 if Row(database) in game.model.state else 8
    return plus(pick(weighted(choices)), pick(["", "", "", "--no-keep-old"]))


def restore_copy(game: Game, pick: Pick) -> Command:
    if game.model.of_files:
        return Command(f"restore --into {game.folder}/copy{len(game.model.attempts)}", ())
    if Row("spare") in game.model.state and not game.paused and pick([True, True, True, False]):
        drop(game, "spare")
    return copy_of(pick(["shop", "blog"]))


def restore_table(game: Game, pick: Pick) -> Command:
    if game.model.of_files:
        return restore_of(game, pick(["shop/orders", "shop/notes"]))
    name = pick(weighted({"orders_a": 2, "orders": 1, "invoices": 1, "notes": 2, "postings": 2}))
    if name in {"notes", "postings"}:
        return after_drop_of(game, name)
    if name in {"orders", "invoices"}:
        return in_place(game, name)
    return as_copy(game, name)


def as_copy(game: Game, name: str) -> Command:
    return Command(f"{_restore_table(game, 'orders')} --as {name}", (f"shop/{name}",), "shop/orders")


def in_place(game: Game, table: str) -> Command:
    """For `invoices` this is refused as soon as there are newer postings."""
    return Command(f"{_restore_table(game, table)} --replace-table --yes", (f"shop/{table}",))


def after_drop_of(game: Game, table: str) -> Command:
    if not game.paused:
        game.world(game.target.drop_table("shop", table))
    return Command(_restore_table(game, table), (f"shop/{table}",))


def _restore_table(game: Game, table: str) -> str:
    return f"restore --database shop --table {'public.' * (game.target.kind == 'postgres')}{table}"


def kept(game: Game) -> list[str]:
    names = sorted({row.database for row in game.model.state if re.match(".?hasteward.old", row.database)})
    return [f"{game.target.path}/{name}" for name in names] if isinstance(game.target, Directory) else names


def half_loaded(game: Game) -> list[str]:
    """The databases that an unfinished restore has created."""
    made = [row for past in game.model.swaps if past.run.status != 0 for row in sorted(past.changed)]
    return [row.database for row in made if not row.table and row in game.model.state]


def open_plans(game: Game) -> list[Attempt]:
    used = {past.command.after("--confirm") for past in game.model.attempts}
    plans = [past for past in game.model.attempts if "--dry-run" in past.command.text and past.run.plan]
    return [planned for planned in plans if planned.run.plan["token"] not in used]


def recent_runs(game: Game) -> list[str]:
    return [past.run.id for past in game.model.swaps if past.changed and not past.destroys][-3:]


def undo(game: Game, pick: Pick) -> Command:
    run = pick(["", "", "", *recent_runs(game)])
    return of_any_cluster(game, pick, Command(f"undo {run} --yes"))


def discard(game: Game, pick: Pick) -> Command:
    name = pick(["", "", *kept(game)[:1], *recent_runs(game)[-1:]])
    return of_any_cluster(game, pick, Command(f"discard {name} --yes"))


def discard_mark(game: Game, _pick: Pick) -> Command:
    return Command(f"discard --mark {half_loaded(game)[-1]} --yes")


def plan(game: Game, pick: Pick) -> Command:
    return dry_run(pick([restore, undo, discard] if kept(game) else [restore])(game, pick))


def confirm(game: Game, _pick: Pick) -> Command:
    return confirmation(open_plans(game)[0])


def verify(_game: Game, _pick: Pick) -> Command:
    return Command("verify")


def prune(_game: Game, pick: Pick) -> Command:
    return pick(
        [Command("prune"), Command("prune --keep-last 1"), PRUNE_TO_ONE, Command("prune --keep-last 2")]
    )


def copy(game: Game, _pick: Pick) -> Command:
    return Command(f"copy --to {game.folder}/offsite")


def next_command(game: Game, pick: Pick) -> Command:
    """A command costs seconds, so one that would find nothing to do is rare."""
    swaps = game.model.swaps
    undoable = swaps and (swaps[-1].command.verb == "restore" or swaps[-1].run.status != 0)
    weights: dict[Callable[[Game, Pick], Command], int] = {
        backup: 7,
        restore: 11,
        restore_copy: 1 if game.model.of_files else 3,
        restore_table: 2,
        undo: 10 if undoable else 3 if swaps else 0,
        discard: 3 if kept(game) else 1 if swaps else 0,
        discard_mark: 4 if half_loaded(game) and not game.model.of_files else 0,
        plan: 0 if open_plans(game) else 2,
        confirm: 8 if open_plans(game) else 0,
        verify: 1,
        prune: min(2 * len(game.model.backups) - 2, 6),
        copy: 1,
    }
    return pick(weighted(weights))(game, pick)


#: about how many commands a run starts; a pause beyond its last one does not happen
_COMMANDS = {"backup": 30, "verify": 80, "discard": 8, "prune": 5, "copy": 7}
_RECOVERY_COMMANDS = 180
COMMANDS = {
    "postgres": _COMMANDS | {"backup": 44, "restore": 33, "undo": 13},
    "mariadb": _COMMANDS | {"backup": 48, "restore": 56, "undo": 48},
    "files": _COMMANDS | {"restore": 42, "undo": 35},
}


def our_move(game: Game, pick: Pick, choose: Callable[[Game, Pick], Command] = next_command) -> None:
    """A command: left alone, killed, or with a move of the world or a second command in its middle."""
    command, way = choose(game, pick), pick([0, 0, 0, 1])
    places = range(COMMANDS[game.target.kind][command.verb] + _RECOVERY_COMMANDS * ("--at" in command.text))
    at = max(pick(places), pick(places))  # more happens towards the end

    def second() -> None:
        game.play(next_command(game, pick), way=1 - way)

    def world() -> None:
        world_move(game, pick)

    swaps = int(command.verb in {"restore", "undo"})
    pauses = {
        None: 4 if swaps else 7,
        Pause(at, kill=True): 4,
        Pause(when=game.differs, kill=True): 2 * swaps,
        Pause(when=game.differs, meanwhile=world): swaps,
        Pause(at, meanwhile=world): 3,
        Pause(0, meanwhile=world): 1,
        Pause(at, meanwhile=world, kill=True): 1,
        Pause(at, meanwhile=second): 2,
        Pause(0, meanwhile=second): 1,
    }
    if command.verb == "backup" and isinstance(game.target, Server):
        pauses[while_application_writes(game)] = 6
    game.play(command, pick(weighted(pauses)), way=way)


def opening(game: Game) -> None:
    """Two databases, their backup while the application writes, and newer rows."""
    load_by_hand(game, "shop")
    load_by_hand(game, "blog")
    first = game.play(BACKUP, while_application_writes(game))
    assert first.run.status == 0
    assert first.disturbed or game.model.of_files, "the dump was not stopped between two tables"
    write(game)


def turn(game: Game, pick: Pick, choose: Callable[[Game, Pick], Command] = next_command) -> None:
    """The world moves, and then we do."""
    for _ in range(pick([0, 0, 1, 1, 2])):
        world_move(game, pick)
    if pick([True, True, False]):
        write(game)
    our_move(game, pick, choose)


def prune_from_second_host(game: Game, meanwhile: Sequence[Command] = (), *, kill: bool = False) -> Attempt:
    """Another host prunes, and stands still when it has removed the backups, but not yet their manifests.

    This host checks before, during and after the prune, and runs the commands `meanwhile`.
    """
    files = [game.folder / "repository/snapshots" / name for name in game.model.backups]

    def has_removed_a_backup(_state: State) -> bool:
        return not all(file.exists() for file in files)

    def on_this_host() -> None:
        for command in (CHECK, *meanwhile):
            assert game.play(command).run.status == 0

    game.play(CHECK)
    pause = Pause(when=has_removed_a_backup, meanwhile=on_this_host, kill=kill)
    attempt = game.play(PRUNE_TO_ONE, pause, way=1)
    game.play(CHECK)
    return attempt


def ending(game: Game) -> None:
    """Restore every backup, then play the commands that a short sequence may have missed."""
    game.restore_every_backup()
    prune_from_second_host(game)
    if game.model.of_files:  # a scratch server takes too long for every sequence
        game.play(Command("verify"))
