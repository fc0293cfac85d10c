"""A recovery needs no room in the repository."""

from __future__ import annotations

import shlex

import pytest

from tests.engines.sql.mysql.support.binlog_kit import logged_site

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]

#: enough for locks, but not for the dump
_FREE_BYTES = 1024 * 1024


def test_a_recovered_dump_that_does_not_fit_lasts_for_the_run() -> None:
    with logged_site() as site:
        site.said("backup")
        site.sql("CREATE TABLE a.photos SELECT seq n, RANDOM_BYTES(1000) photo FROM a.seq_1_to_4000")
        site.save_logs()
        checksum = site.sql("CHECKSUM TABLE a.photos")
        site.replace_server()
        repository = site.tool.repository
        small = site.tool.folder / "small"
        size = sum(file.stat().st_blocks * 512 for file in repository.rglob("*") if file.is_file())
        restore = ("hasteward", "restore", "--at", "latest", "--yes", "--backups-path", str(small))
        script = f"cp -a {repository}/. {small} && {shlex.join((*restore, *site.flags))}"
        mount = ("bwrap", "--dev-bind", "/", "/", "--size", str(size + _FREE_BYTES), "--tmpfs", str(small))

        done = site.tool.shell(shlex.join((*mount, "sh", "-c", script)))

        assert done.returncode == 0, done.stdout
        assert "the repository cannot store more" in done.stdout
        assert (site.sql("CHECKSUM TABLE a.photos"), site.scratch_folders) == (checksum, [])
