"""`hasteward get kept` and `hasteward discard`."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from hasteward import KeptData, KeptKind, hookimpl

CLUSTER = ("-e", "toy", "-n", "db", "-c", "box")
STORE = ("--backups-path", "/nowhere/store")
JSON = ("--output", "json")


def restore(cli: Any) -> str:
    return str(cli("restore", *CLUSTER, *STORE, "--yes", *JSON).envelope["runId"])


def kept_runs(cli: Any) -> set[str]:
    return {row["run"] for row in cli("get", "kept", *CLUSTER, *JSON).data["kept"]}


@pytest.fixture
def runs(cli: Any) -> tuple[str, str]:
    assert cli("backup", *CLUSTER, *STORE).code == 0
    return restore(cli), restore(cli)


def test_without_kept_data_both_say_so(cli: Any) -> None:
    assert cli("get", "kept", *CLUSTER).out == "There are no pre-restore copies.\n"
    assert cli("discard", *CLUSTER).out == "There is nothing to discard.\n"


def test_the_data_of_one_run_is_discarded_and_then_the_rest(cli: Any, runs: tuple[str, str]) -> None:
    assert cli("discard", runs[1], *CLUSTER, "--yes").out == f"Discarded kept.{runs[1]}.restore (?)\n"
    assert kept_runs(cli) == {runs[0]}
    assert cli("undo", *CLUSTER, "--yes", *JSON).envelope["errors"][0]["code"] == "undo.older"

    assert cli("discard", *CLUSTER, "--yes").code == 0
    assert kept_runs(cli) == set()
    assert cli("undo", *CLUSTER, "--yes").code == 21


@pytest.mark.parametrize(
    ("words", "status", "text"),
    [
        ((), 21, "confirmation required: this discard removes kept."),
        (("--dry-run",), 0, "removes: kept."),
        (("--older-than", "1", "--yes"), 0, "nothing to discard"),
        (("", "--yes"), 3, "no pre-restore copy has the name"),
        (("--mark", "", "--yes"), 3, "is marked as incomplete"),
    ],
)
def test_nothing_is_removed_by_accident(
    cli: Any, runs: tuple[str, str], words: tuple[str, ...], status: int, text: str
) -> None:
    done = cli("discard", *words, *CLUSTER)

    assert done.code == status
    assert text in done.out + done.err
    assert kept_runs(cli) == set(runs)


def test_its_token_dies_with_the_next_restore(cli: Any, runs: tuple[str, str]) -> None:
    def token() -> str:
        return str(cli("discard", runs[0], *CLUSTER, "--dry-run", *JSON).data["plan"]["token"])

    stale = token()
    restore(cli)

    assert cli("discard", runs[0], *CLUSTER, "--confirm", stale).code == 21
    assert cli("discard", runs[0], *CLUSTER, "--confirm", token()).code == 0


def test_the_list_names_the_next_commands(cli: Any) -> None:
    @hookimpl
    def kept() -> tuple[KeptData, ...]:
        return (
            KeptData("my shop", "database my shop", "b2", "", KeptKind.INCOMPLETE),
            KeptData("old_blog", "database blog", "a1", "", size=2048),
        )

    cli.toy.kept = kept

    assert cli("get", "kept", *CLUSTER).out.splitlines() == [
        "NAME      OF                KIND        RUN  AGE     SIZE",
        "my shop   database my shop  incomplete  b2   ?          ?",
        "old_blog  database blog     replaced    a1   ?    2.0 KiB",
        "The restore of my shop has not ended. To finish it, run that restore again.",
        "To undo it:",
        "next: hasteward undo b2 -e toy -c box -n db",
        "Only if you have completed the data by hand:",
        "next: hasteward discard --mark 'my shop' -e toy -c box -n db",
        "To free the space:",
        "next: hasteward discard -e toy -c box -n db",
    ]
    assert "next: hasteward undo b2 " in cli("discard", "my shop", *CLUSTER).err


def test_an_engine_without_the_hook_is_not_said_to_keep_nothing(cli: Any) -> None:
    cli.toy.kept = None

    assert cli("get", "kept", *CLUSTER, *JSON).envelope["errors"][0]["code"] == "engine.unsupported"


def report_use(cli: Any, run: str, *, only_after_the_plan: bool = False) -> None:
    questions = []

    @hookimpl
    def kept_in_use(chosen: tuple[KeptData, ...]) -> dict[str, str]:
        questions.append(chosen)
        if only_after_the_plan and len(questions) == 1:
            return {}
        return {data.name: "it is open" for data in chosen if data.run == run}

    cli.toy.kept_in_use = kept_in_use


@pytest.mark.parametrize("late", [False, True])
def test_data_in_use_is_skipped_and_the_rest_discarded(cli: Any, runs: tuple[str, str], late: bool) -> None:
    report_use(cli, runs[0], only_after_the_plan=late)

    done = cli("discard", *CLUSTER, "--yes")

    assert (done.code, kept_runs(cli)) == (5, {runs[0]})
    assert f"Skipped kept.{runs[0]}.restore: it is open" in done.out


def test_only_the_flag_forces_a_discard(
    cli: Any, runs: tuple[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    report_use(cli, runs[0])
    monkeypatch.setenv("HASTEWARD_FORCE", "true")

    assert cli("discard", *CLUSTER, "--dry-run").code == 0
    assert cli("discard", runs[0], *CLUSTER, "--yes").code == 21
    assert cli("discard", runs[0], *CLUSTER, "--yes", "--force").code == 0
    assert kept_runs(cli) == {runs[1]}


def test_an_engine_that_ignores_the_selection_is_kept_within_it(
    cli: Any, runs: tuple[str, str], tmp_path: Path
) -> None:
    @hookimpl
    def kept() -> tuple[KeptData, ...]:
        return KeptData("old_blog", "database blog", runs[0], ""), KeptData(
            "old_shop", "database shop", runs[1], ""
        )

    cli.toy.kept = kept
    config = tmp_path / "shared.toml"
    config.write_text(
        'clusters.blog = {engine = "toy", namespace = "db", cluster = "box", database = ["blog"]}'
    )
    blog = ("--config", str(config), "-c", "blog")

    listing = cli("get", "kept", *blog).out

    assert ("old_blog" in listing, "old_shop" in listing) == (True, False)
    plan = cli(*listing.splitlines()[-1].split()[2:], "--dry-run").out
    assert ("old_blog" in plan, "old_shop" in plan) == (True, False)
    assert cli("discard", "old_shop", *blog, "--yes").code == 3
    assert cli("undo", *blog, "--yes", *JSON).envelope["errors"][0]["code"] == "undo.other_cluster"
    assert cli("undo", runs[0], *blog, "--yes").code == 0
