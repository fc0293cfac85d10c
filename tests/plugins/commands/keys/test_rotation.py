"""Rotating a repository's password never locks the user out, wherever it is killed."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime

import pytest

from hasteward.domain.errors import RunFailed, WrongPassword
from hasteward_commands.keys.port import Key
from hasteward_commands.keys.rotation import rotate


class Killed(BaseException):
    """Simulates SIGKILL."""


@dataclass
class World:
    """A repository's keys and the stored password. The process is killed after `last` acts."""

    opens: dict[str, str] = field(default_factory=lambda: {"k0": "old", "kx": "somebody else's"})
    place: dict[str, str] = field(default_factory=lambda: {"": "old"})
    last: int = 1000
    #: after the act, or before it
    after: bool = True
    name: str = "the drawer"
    append_only: bool = False
    overwritten: bool = False

    def _act(self, act: Callable[[], None]) -> None:
        if self.last == 0 and not self.after:
            raise Killed
        act()
        if self.last == 0:
            raise Killed
        self.last -= 1

    def list(self, password: str) -> list[Key]:
        when = datetime(2026, 1, 1, tzinfo=UTC)
        current = next((one for one, opener in self.opens.items() if opener == password), None)
        if current is None:
            raise WrongPassword("no")
        return [Key(one, when, "me", "here", one == current) for one in self.opens]

    def add(self, password: str, new: str) -> None:
        assert password in self.opens.values()
        self._act(lambda: self.opens.update({"k1": new}))

    def remove(self, password: str, key: Key) -> None:
        assert self.opens[key.id] != password
        if not self.append_only:
            self._act(lambda: self.opens.pop(key.id))

    def read(self) -> str:
        return "old" if self.overwritten else self.place[""]

    def following(self) -> str:
        if "next" not in self.place:
            self._act(lambda: self.place.update(next=f"new {len(self.place)}"))
        return self.place["next"]

    def replace(self, key: Key) -> None:
        self._act(lambda: self.place.update({f"old-{key.short_id}": self.place[""]}))
        self._act(lambda: self.place.update({"": self.place.pop("next")}))

    def replaced(self) -> set[str]:
        return {name.removeprefix("old-") for name in self.place if name.startswith("old-")}


def silent(_text: str) -> None:
    pass


def test_the_old_password_opens_nothing_and_the_others_are_left_alone() -> None:
    world = World()

    done = rotate(world, world, silent)

    assert (done.key.id, [key.id for key in done.removed]) == ("k1", ["k0"])
    assert world.opens == {"kx": "somebody else's", "k1": world.place[""]}
    assert world.place == {"": "new 1", "old-k0": "old"}


@pytest.mark.parametrize("after", [False, True], ids=["before it", "after it"])
@pytest.mark.parametrize("last", range(5))
def test_after_any_kill_the_stored_password_works_and_the_next_run_finishes(last: int, after: bool) -> None:
    world = World(last=last, after=after)
    with pytest.raises(Killed):
        rotate(world, world, silent)

    assert world.place[""] in world.opens.values()

    world.last = 1000
    while "old" in world.opens.values():
        rotate(world, world, silent)
    assert world.opens == {"kx": "somebody else's", "k1": world.place[""]}
    assert world.place["old-k0"] == "old"


def test_the_sweep_above_meets_every_act() -> None:
    world = World(last=5)
    rotate(world, world, silent)
    assert world.last == 0


def test_several_keys_of_the_old_password_all_go() -> None:
    world = World(opens={"k0": "old", "k00": "old"})

    done = rotate(world, world, silent)

    assert [key.id for key in done.removed] == ["k0", "k00"]


def test_if_the_old_password_is_put_back_both_keep_working() -> None:
    world = World(overwritten=True)

    with pytest.raises(RunFailed, match="does not contain the new password"):
        rotate(world, world, silent)

    assert {"old", "new 1"} <= set(world.opens.values())


def test_a_key_that_cannot_be_removed_is_reported() -> None:
    world = World(append_only=True)

    with pytest.raises(RunFailed, match="key k0 of the old one cannot be removed"):
        rotate(world, world, silent)

    assert world.place[""] in world.opens.values()
    assert rotate(replace(world, append_only=False), world, silent).removed[0].id == "k0"
