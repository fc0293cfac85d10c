"""Every public name of 0.1.0 is there and is called as it was; `names.txt` holds them (`public_names`)."""

from __future__ import annotations

import importlib
import re
from collections.abc import Iterator
from pathlib import Path

from public_names import described

NAMES = Path(__file__).with_name("names.txt").read_text().splitlines()
#: they began early what is asked of a store later, which it does by itself now. No hook is handed a store
GONE = re.compile(r"hasteward\.\w+\.repository\.(Fake)?Repository\.(opening|listing|reading_small)\(.*")
LINE = re.compile(r"(?P<path>[\w.]+)(?:\((?P<taken>.*)\)|: (?P<members>.*))?")


def now(path: str) -> str:
    """The line of today; AttributeError or ImportError where there is none."""
    module, words = path, list[str]()
    while True:
        try:
            found = importlib.import_module(module)
            break
        except ModuleNotFoundError:
            module, _, last = module.rpartition(".")
            words.insert(0, last)
    for word in words:
        found = getattr(found, word)
    return next(described(path, found))


def broken(before: str, today: str) -> Iterator[str]:
    """What a program of 0.1.0 would stumble over."""
    old, new = LINE.fullmatch(before), LINE.fullmatch(today)
    assert old
    assert new
    yield from sorted(set((old["members"] or "").split()) - set((new["members"] or "").split()))
    if old["taken"] is None:
        return
    was, is_now = (one.split() for one in (old["taken"], new["taken"] or ""))
    names = {one.strip("!*="): one for one in is_now}
    for place, one in enumerate(was):
        name = one.strip("!*=")
        if name not in names:
            yield f"{name} is not taken any more"
        elif one.endswith("=") > names[name].endswith("="):
            yield f"{name} must be given"
        elif not one.startswith(("!", "*")) and is_now[place].strip("=") != name:
            yield f"{name} has another place"
    known = {one.strip("!*=") for one in was}
    yield from (
        f"{one} is new and must be given" for one in is_now if one[-1] != "=" and one.strip("!*") not in known
    )


def test_every_name_is_there_and_called_as_it_was() -> None:
    wrong = []
    for before in (line for line in NAMES if not GONE.fullmatch(line)):
        path = before.partition("(")[0].partition(":")[0]
        try:
            wrong += [f"{path}: {why}" for why in broken(before, now(path))]
        except (AttributeError, ImportError) as error:
            wrong.append(f"{path}: {error}")

    assert wrong == []
    assert len(NAMES) > 500
