"""The text output of `diff`, `stats` and `check`, and answers as metrics."""

from __future__ import annotations

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from metric_samples import parse_samples

from hasteward.cli.paint import Paint
from hasteward.domain.snapshots.listing import SnapshotTags, manifest_path
from hasteward.domain.snapshots.manifest import Manifest, Section
from hasteward.pipelines.snapshots.manifests import encode_manifest
from hasteward_commands.check.request import (
    ClusterBackupsData,
    DamagedBackupData,
    RepositoryCheckData,
    ShareData,
)
from hasteward_commands.check.text import check
from hasteward_commands.check.text import metrics as check_metrics
from hasteward_commands.stats.request import ClusterStatsData, SizeData, StatsData
from hasteward_commands.stats.text import bars, stats, total
from hasteward_commands.stats.text import metrics as stats_metrics
from hasteward_testing.repository import FakeRepository

DAY = timedelta(days=1)
#: before the virtual clock begins, because a backup from the future is not the newest
FIRST = datetime(2025, 1, 2, 3, 4, 5, tzinfo=UTC)


def back_up(repository: FakeRepository, name: str, day: int, size: int, **catalog: Any) -> str:
    """A proven backup with one section of `size` bytes."""
    path, time, job = f"db/{name}/toy.txt", FIRST + day * DAY, f"{name}{day}"
    about = {"engine": "toy", "cluster": name, "namespace": "db", "run": job, "job": job, "proof": "commit-1"}
    section = Section("database", "app", 0, size, "sha256", "0")
    manifest = Manifest(
        run=job, job=job, engine="toy", namespace="db", cluster=name, type="backup", path=path, format="",
        size=size, sections=(section,), member="", server_version="", started="", finished="",
        tool_version="", catalog=catalog,
    )  # fmt: skip
    saved = ""
    both = ("manifest", manifest_path(path), encode_manifest(manifest)), ("backup", path, bytes(size))
    for kind, where, content in both:
        with repository.save(where, SnapshotTags(type=kind, **about), time, stall_seconds=1) as stream:
            stream.write(content)
            saved = stream.commit().snapshot_id
    return saved


def databases(**tables: int) -> dict[str, Any]:
    return {"databases": {"app": {"sizes": tables, "counts": {"tables": len(tables)}}}}


def test_diff_compares_the_last_two_and_names_what_grew(cli: Any, store: tuple[str, ...]) -> None:
    back_up(cli.repository, "box", 0, 99)
    older = back_up(cli.repository, "box", 1, 2048, **databases(orders=8192, old=10))
    newer = back_up(cli.repository, "box", 2, 5120, **databases(orders=1056768, new=5, old=10))
    done = cli("diff", *store)

    assert done.code == 0, done.err
    assert done.out.splitlines() == [
        f"{older[:8]}  2025-01-03 03:04:05 UTC  2.0 KiB  db/box/toy.txt",
        f"{newer[:8]}  2025-01-04 03:04:05 UTC  5.0 KiB  db/box/toy.txt",
        "",
        "SECTION        BEFORE    AFTER    CHANGE",
        "database:app  2.0 KiB  5.0 KiB  +3.0 KiB",
        "",
        "TABLE, ON DISK   BEFORE    AFTER    CHANGE",
        "app orders      8.0 KiB  1.0 MiB  +1.0 MiB",
        "app new               -      5 B      +5 B",
        "",
        "app: +1 tables (3)",
    ]


def test_diff_lists_only_the_kinds_of_objects_that_a_new_database_has(
    cli: Any, store: tuple[str, ...]
) -> None:
    back_up(cli.repository, "box", 0, 99)
    back_up(cli.repository, "box", 1, 99, databases={"app": {"counts": {"tables": 2, "routines": 0}}})

    assert cli("diff", *store).out.splitlines()[-2:] == ["", "app: +2 tables (2)"]


def test_diff_takes_one_id_or_two_in_any_order(cli: Any, store: tuple[str, ...]) -> None:
    ids = [back_up(cli.repository, "box", day, 100 + day) for day in range(3)]

    def compared(*given: str) -> tuple[str, str]:
        data = cli("diff", *given, *store, "--output", "json").data
        return data["older"]["id"], data["newer"]["id"]

    assert compared(ids[1][:8]) == (ids[0], ids[1])
    assert compared(ids[2], ids[0]) == (ids[0], ids[2])
    assert "Table sizes are not compared" in cli("diff", ids[2], *store).out


def test_diff_says_why_there_is_nothing_to_compare(cli: Any, store: tuple[str, ...]) -> None:
    assert "holds no proven backup that matches" in cli("diff", *store).err
    first = back_up(cli.repository, "box", 0, 9)
    assert f"no proven backup of db/box/toy.txt before {first[:8]}" in cli("diff", *store).err
    back_up(cli.repository, "other", 0, 9)
    done = cli("diff", *store)
    assert done.code == 3
    assert "backups of several clusters: db/box, db/other" in done.err
    assert "only two snapshots" in cli("diff", first, first, first, *store).err


def test_backups_as_metrics_are_the_newest_proven_of_each_cluster(cli: Any, store: tuple[str, ...]) -> None:
    for day in range(2):
        back_up(cli.repository, "box", day, 10 + day)
    done = cli("get", "backups", *store, "--output", "prometheus")

    labels = {"engine": "toy", "cluster": "box", "namespace": "db", "repository": "fake"}
    assert parse_samples(done.out) == [
        ("hasteward_backup_last_success_timestamp", labels, (FIRST + DAY).timestamp()),
        ("hasteward_backup_size_bytes", labels, 11),
        ("hasteward_repository_damage_known", {"repository": "fake"}, 0),
    ]


def test_a_command_without_metrics_refuses_before_the_run(cli: Any, there: tuple[str, ...]) -> None:
    done = cli("backup", *there, "--output", "prometheus")

    assert (done.code, done.out, cli.repository.listed) == (3, "", [])
    assert "backup has no metrics" in done.err
    assert "get backups, stats, check" in done.err


def test_an_error_prints_no_metrics(cli: Any, store: tuple[str, ...]) -> None:
    cli.repository.exists = False
    assert cli("get", "backups", *store, "--output", "prometheus").out == ""
    assert cli("get", "backups", "--output", "prometheus", "--nonsense").out == ""


def whole(**changed: Any) -> RepositoryCheckData:
    clusters = (ClusterBackupsData("toy", "db", "box", 2, 2, "a" * 64, FIRST),)
    about = {"repository": "f" * 64, "location": "/backups", "time": FIRST, "last": None}
    found = {"whole": True, "read": ShareData((7,), 30), "findings": (), "next": (), "damaged": ()}
    return RepositoryCheckData(**(about | found | {"clusters": clusters} | changed))


def test_check_shows_the_result_first() -> None:
    assert list(check(whole(), Paint())) == [
        "No damage in /backups: 2 backups; part 7 of 30 of the data was read"
    ]


def test_check_shortens_long_lists() -> None:
    lost = DamagedBackupData("b" * 64, FIRST, "backup", "toy", "db", "box", "db/box/toy.txt", "data")
    none = ClusterBackupsData("toy", "db", "box", 30, 0, "", None)
    data = whole(
        whole=False, damaged=(lost,) * 30, clusters=(none,), next=("restic -r /backups repair index",)
    )
    lines = list(check(data, Paint()))

    assert lines[0] == "Damaged: 30 of 30 backups cannot be restored; part 7 of 30 of the data was read"
    assert sum(line.startswith("bbbbbbbb") for line in lines) == 20
    assert "... and 10 more (--output json has them all)" in lines
    assert "db         box      toy     0 of 30  none" in lines
    assert lines[-1] == "  next: restic -r /backups repair index"


def test_check_reports_damage_that_affects_no_backup() -> None:
    data = whole(whole=False, findings=("lock 12: its file is damaged",), read=ShareData((), 0))
    assert next(iter(check(data, Paint()))) == (
        "Damaged, but no backup is known to be affected (2 backups); no data was read, only the structure"
    )


def test_metrics_of_a_check_say_the_result() -> None:
    name = "hasteward_repository_check_result"
    text = "\n".join(check_metrics(whole(whole=False)))
    assert parse_samples(text, name) == [(name, {"repository": "/backups"}, 0)]


def test_stats_on_a_terminal_have_a_chart() -> None:
    series = tuple(SizeData(FIRST + day * DAY, 1024 * day) for day in range(4))
    box = ClusterStatsData("toy", "db", "box", 4, FIRST, 3072, 2048, 8192, 4096, series)
    data = StatsData("f" * 64, "/backups", 4, 8192, 4096, (box,))
    plain, charted = list(stats(data, Paint())), list(stats(data, Paint(), chart=True))

    assert " ".join(plain[1].split()) == (
        "db box toy 4 2025-01-02 03:04:05 UTC 3.0 KiB +2.0 KiB 8.0 KiB 4.0 KiB 50 %"
    )
    assert charted[1] == f"{plain[1]}  ▁▃▅█"
    assert plain[-1] == "/backups: 4 backups of 8.0 KiB in 4.0 KiB, 50 % saved"
    repository = {"repository": "/backups"}
    cluster = {"engine": "toy", "cluster": "box", "namespace": "db", **repository}
    assert parse_samples("\n".join(stats_metrics(data))) == [
        ("hasteward_repository_snapshot_count", repository, 4),
        ("hasteward_repository_total_size_bytes", repository, 8192),
        ("hasteward_repository_deduplicated_size_bytes", repository, 4096),
        ("hasteward_cluster_backup_count", cluster, 4),
        ("hasteward_cluster_total_size_bytes", cluster, 8192),
        ("hasteward_cluster_deduplicated_size_bytes", cluster, 4096),
    ]
    assert list(stats(StatsData("", "", 0, 0, 0, ()), Paint())) == ["No backup matches."]
    assert list(total(replace(data, clusters=()), Paint())) == plain[-1:]
    assert bars([0, 0]) == "▁▁"


def test_repositories_are_those_of_the_file_and_those_used_before(
    cli: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    back_up(cli.repository, "box", 1, 2048)
    used = tmp_path / "state" / "hasteward" / "repositories.json"
    used.parent.mkdir(parents=True)
    used.write_text(json.dumps({"/old": "e" * 64, "/near": "f" * 64}))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    config = tmp_path / "config.toml"
    config.write_text('[repositories.near]\nbackups_path = "/near"\n[repositories.far]\nstall_timeout = 3\n')
    done = cli("get", "repositories", "--config", str(config))

    assert done.code == 5
    assert [" ".join(line.split()) for line in done.out.splitlines()][1:4] == [
        "near fake ready 1 2.0 KiB 2025-01-03 03:04:05 UTC -",
        "far - failed - - - -",
        "- /old known - - - -",
    ]
    assert "[repositories.far] has no backups_path" in done.out


def test_without_a_repository_the_hint_is_to_configure_one(cli: Any) -> None:
    assert "write [repositories.NAME]" in cli("get", "repositories").out
    cli.repository.exists = False
    assert cli("get", "repositories", "--backups-path", "/gone").code == 4
