"""Every public name of a release is there and is called as it was. `public_names` records them."""

from __future__ import annotations

import importlib
import re
from collections.abc import Iterator
from operator import attrgetter
from pathlib import Path

import pytest

from tests.compatibility.public_names import described

RECORDS = {
    "c10b297": "names.txt",
    "c8f2157f": "c8f2157f/names.txt",
    "4866807c": "4866807c/names.txt",
    "985aa077": "985aa077/names.txt",
    "a798272d": "a798272d/names.txt",
    "9a6f843c": "9a6f843c/names.txt",
}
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
    if not words and "." in path:
        # as in `from package import name`, a function hides the module of the same name
        package, _, name = path.rpartition(".")
        found = getattr(importlib.import_module(package), name, found)
    for word in words:
        found = getattr(found, word)
    return next(described(path, found))


def broken(before: str, today: str) -> Iterator[str]:
    """What a program of the release would stumble over."""
    old, new = LINE.fullmatch(before), LINE.fullmatch(today)
    assert old
    assert new
    yield from sorted(set((old["members"] or "").split()) - set((new["members"] or "").split()))
    if old["taken"] is None:
        return
    # no caller can tell what `**kwargs` is called
    was, is_now = (re.sub(r"\*\*\w+", "**kwargs", one).split() for one in (old["taken"], new["taken"] or ""))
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


@pytest.mark.parametrize("release", RECORDS)
def test_every_name_is_there_and_called_as_it_was(release: str) -> None:
    names = (Path(__file__).parent / RECORDS[release]).read_text().splitlines()
    wrong = []
    for before in (line for line in names if not GONE.fullmatch(line)):
        path = before.partition("(")[0].partition(":")[0]
        try:
            wrong += [f"{path}: {why}" for why in broken(before, now(path))]
        except (AttributeError, ImportError) as error:
            wrong.append(f"{path}: {error}")

    assert not wrong, "\n".join(wrong)
    assert len(names) > 500


def test_what_released_engines_import_from_hasteward_sql_is_there() -> None:
    """Engines before 0.2.3 import from the modules behind the facades, and may run with today's library.

    The file has the imports of the engines from c8f2157f to 9a6f843c. ``MODULE:NAME.ATTRIBUTE`` stands for
    ``from MODULE import NAME``, and the use of an attribute of it.
    """
    imports = (Path(__file__).parent / "sql_imports.txt").read_text().splitlines()
    missing = []
    for line in imports:
        module, _, path = line.partition(":")
        name = path.partition(".")[0]
        try:
            attrgetter(path)(__import__(module, fromlist=[name]))
        except (AttributeError, ImportError) as error:
            missing.append(f"{line}: {error}")

    assert missing == []
