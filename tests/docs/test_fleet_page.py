"""Runs the page on the fleet as written: a REST server that wants a login, restic, and GnuPG."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from metric_samples import parse_samples
from pages import run_in_shell, steps, unprinted_lines
from real_restic import cheap_repository, environment, program, scratch  # noqa: F401  fixtures
from stores import needs, rest_server

from hasteward import __version__
from hasteward.app.front import World
from hasteward.cli.main import main
from hasteward.testing import VirtualClock

pytestmark = [needs("restic-rest-server")]


def section(page: str, heading: str) -> str:
    """Return the text from this heading to the next heading of the second level."""
    text = (Path(__file__).parents[2] / "docs" / "operate" / page).read_text(encoding="utf-8")
    return text.split(f"# {heading}\n")[1].split("\n## ")[0]


PAGE = section("monitoring.md", "Monitor a fleet of servers") + section("repositories.md", "From a GPG file")


def block(kind: str, word: str = "") -> str:
    found = re.findall(rf"^```{kind}\n(.*?)^```", PAGE, re.MULTILINE | re.DOTALL)
    return next(one for one in found if word in one).strip()


PASSWORD, *VARIABLES = block("text").splitlines()
LOGIN = dict(line.split("=") for line in VARIABLES)


@pytest.fixture
def keyring() -> Iterator[str]:
    """Not below pytest's folder, where the name of the agent's socket would be too long."""
    with tempfile.TemporaryDirectory() as folder:
        gpg = ["gpg", "--homedir", folder, "--batch", "--quiet", "--passphrase", ""]
        try:
            for name in ("old", "new"):
                subprocess.run([*gpg, "--quick-gen-key", f"{name}@example.org", "future-default"], check=True)
            yield folder
        finally:
            subprocess.run(["gpgconf", "--homedir", folder, "--kill", "all"], check=True)


def back_up(repository: Path, name: str, *more: str, days_ago: int = 0) -> None:
    """As the host db1 does. The workstation does not have its files."""
    folder = repository.parents[1] / name
    folder.mkdir()
    (folder / "page").write_text(name)
    clock = VirtualClock(datetime.now(UTC) - timedelta(days=days_ago))
    cluster = ("-e", "standalone", "-n", "db1", "-c", name, "--db-type", "files", "--via", "")
    words = ("backup", *cluster, "--path", str(folder), *more)
    assert main([*words, "--backups-path", str(repository)], World(clock=lambda: clock)) == 0
    shutil.rmtree(folder)


def test_the_page_runs_and_no_secret_is_left_or_shown(
    tmp_path: Path,
    keyring: str,
    cheap_repository: Callable[[Path, str], Path],  # noqa: F811  the fixture
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    home, served = tmp_path / "home", tmp_path / "served"
    (home / ".config" / "hasteward").mkdir(parents=True)
    desk = {"HOME": str(home), "PATH": os.environ["PATH"], "GNUPGHOME": keyring}
    cheap_repository(home / "archive", "of the archive")
    (home / ".archive-password").touch(0o600)
    (home / ".archive-password").write_text("of the archive")
    for name in ("HOME", "XDG_STATE_HOME", "XDG_CACHE_HOME"):
        monkeypatch.setenv(name, str(tmp_path / "host"))
    monkeypatch.setenv("RESTIC_PASSWORD", PASSWORD)
    db1 = cheap_repository(served / "db1", PASSWORD)
    back_up(db1, "mail", "--schedule", "0 2 * * *", days_ago=3)
    back_up(db1, "wiki", "--schedule", "0 2 * * *")
    back_up(db1, "shop")
    subprocess.run(["sh", "-c", block("sh", "old@")], input=block("text"), text=True, env=desk, check=True)
    found = list(steps(PAGE.replace("0.2.4", __version__).replace("/srv", str(tmp_path))))
    old_key = "$(gpg --with-colons -K old@example.org | grep -m1 ^fpr | cut -d: -f10)"
    then = [
        block("sh", "new@"),
        f"gpg --batch --yes --delete-secret-keys {old_key}",
        block("sh", "fleet.prom"),
    ]

    with rest_server(served, {LOGIN["RESTIC_REST_USERNAME"]: LOGIN["RESTIC_REST_PASSWORD"]}) as server:
        config = block("toml").replace("https://backups.example.org", server)
        (home / ".config" / "hasteward" / "config.toml").write_text(config)
        statuses, said = run_in_shell(
            [*(step.command for step in found), *then], home, desk, interpreter="bash"
        )

    assert statuses == [*(one.status for one in found), 0, 0, 0], "".join(said)
    assert list(unprinted_lines(found, said[: len(found)])) == [], "".join(said)
    metrics = (home / "fleet.prom").read_text()
    states = [
        (labels.get("cluster", ""), labels["repository"], labels["state"])
        for name, labels, _ in parse_samples(metrics)
        if name.endswith("_state")
    ]
    assert sorted(states) == [
        ("", "archive", "ready"),
        ("", "db1", "ready"),
        ("mail", "archive", "retired"),
        ("mail", "db1", "retired"),
        # when a copy is due is not recorded
        ("shop", "archive", "unknown"),
        ("shop", "db1", "unknown"),
        ("wiki", "archive", "unknown"),
        ("wiki", "db1", "on-time"),
    ]
    assert len(parse_samples(metrics, "hasteward_fleet_last_verified_timestamp")) == 2
    left = b"".join(one.read_bytes() for one in home.rglob("*") if one.is_file())
    assert [one for one in (PASSWORD, LOGIN["RESTIC_REST_PASSWORD"]) if one.encode() in left] == []
