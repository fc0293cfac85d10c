"""Which paths a pattern means, and which entries a restore of a part replaces."""

from __future__ import annotations

import pytest

from hasteward.domain.errors import InvalidInput, Refused
from hasteward_standalone.facts.patterns import Patterns
from hasteward_standalone.facts.settings import parse_settings
from hasteward_standalone.files.plan.scope import FileSelection, swap_scope

PATHS = ["a.log", "cache", "cache/x", "app/cache/y", "app/b.log", "app/deep/c.log", "srv", "[x]", "x"]


@pytest.mark.parametrize(
    ("pattern", "matches"),
    [
        ("cache", ["cache", "cache/x", "app/cache/y"]),
        ("/srv/site/cache", ["cache", "cache/x"]),
        ("app/*.log", ["app/b.log"]),
        ("app/**/?.log", ["app/b.log", "app/deep/c.log"]),
        ("[^a-b].log", ["app/deep/c.log"]),
        (r"\[x]", ["[x]"]),
        ("srv", ["srv"]),
        ("site", []),
        ("site/*", []),
        ("srv/**", ["srv"]),
        ("/srv/other/cache", []),
        ("site/cache", ["cache", "cache/x"]),
        ("*/x", ["cache/x", "x"]),
        ("/srv/*/cache", ["cache", "cache/x"]),
        ("/**/app/**/**/*.log", ["app/b.log", "app/deep/c.log"]),
        ("/srv/site/**", PATHS),
    ],
)
def test_a_pattern_matches_within_the_directory(pattern: str, matches: list[str]) -> None:
    assert list(filter(Patterns.of([pattern], "/srv/site").matches, PATHS)) == matches


@pytest.mark.timeout(20)
@pytest.mark.parametrize("pattern", ["*a" * 40 + "b", "*" * 80 + "b", "**/" * 40 + "b", "a*/**/" * 30 + "b"])
def test_no_pattern_backtracks_without_end(pattern: str) -> None:
    path = "/".join(["a" * 200] * 60)
    patterns = Patterns.of([pattern], "/" + "a" * 200)

    assert (patterns.matches(path), patterns.matches(f"{path}/{'a' * 40}b/b")) == (False, True)


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"exclude_path": ("a[",)}, r"--exclude-path 'a\[' cannot be used: a \[ or"),
        ({"exclude_path": ("[z-a]",)}, "bad character range"),
        ({"exclude_path": ("[!a]",)}, r"\[\^a\] for not a"),
        ({"exclude_path": ("!keep",)}, "cannot be negated"),
        ({"exclude_path": ("/cache",)}, "is not inside /srv/site"),
        ({"exclude_path": ("a/**/" * 5 + "b",)}, r"has \*\* in more than 4 places"),
        ({"include_path": ("",)}, "--include-path '' cannot be used: it is empty"),
        ({"include_path": ("../etc",)}, r"has //, \. or \.\."),
        ({"path": ("/caf\udce9",)}, r"--path '/caf.udce9' is not UTF-8; name a directory above it"),
        ({"into": ""}, "--into '' is not an absolute path"),
        ({"into": "/"}, "--into '/' is not an absolute path"),
        ({"db_type": "mariadb", "path": (), "into": "/x"}, "--into is for --db-type files"),
    ],
)
def test_bad_input_is_named(options: dict[str, object], message: str) -> None:
    with pytest.raises(InvalidInput, match=message):
        parse_settings({"db_type": "files", "path": ("/srv/site",), **options})


def moved(live: str, saved: str, *, include: str = "", exclude: str = "") -> list[str] | None:
    wanted = FileSelection(Patterns.of(include.split(), "/d"), Patterns.of(exclude.split(), "/d"), ["db"])
    listings = ({one.rstrip("/"): one.endswith("/") for one in each.split()} for each in (live, saved))
    scope = swap_scope(wanted, *listings, parts=[""], left=[])
    return scope and list(scope.paths)


def test_only_directories_that_hold_something_excluded_are_entered() -> None:
    live, saved = "a/ a/x.log a/new b/ b/f later", "a/ a/old b/ b/g"

    assert moved(live, saved, exclude="*.log") == ["a/new", "a/old", "b", "later"]
    assert moved(live, saved, exclude="cache") is None


def test_an_included_file_brings_the_directories_that_are_missing_above_it() -> None:
    assert moved("a/ a/other.jpg", "a/ a/f.jpg a/b/ a/b/g.jpg", include="*.jpg") == ["a/b", "a/f.jpg"]


def test_a_wal_goes_with_its_database() -> None:
    assert moved("db db-wal", "db", include="db") == ["db", "db-journal", "db-shm", "db-wal"]
    assert moved("db db-wal", "db", exclude="*-wal") == ["db", "db-journal", "db-shm", "db-wal"]
    assert moved("db db-wal f", "db-wal f", exclude="db") == ["f"]


def test_nothing_is_restored_through_a_link_that_took_the_place_of_a_directory() -> None:
    with pytest.raises(Refused, match="a is a directory only in the backup"):
        moved("a", "a/ a/f", include="f")
