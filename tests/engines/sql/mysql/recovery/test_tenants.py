# ruff: noqa: S608 - statements of the tests
"""A tenant who may restore schema `a` learns nothing of schema `canary`, which the logs have too.

`LoggedSite.said` fails if the word "canary" is in a command's output.
"""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from dataclasses import replace

import pytest

from tests.engines.sql.mysql.support.binlog_kit import LoggedSite, logged_site, moment

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]

NEIGHBOUR = """CREATE DATABASE canary; CREATE TABLE canary.t (n INT PRIMARY KEY) SELECT 1 n;
CREATE DATABASE canary_parent; CREATE TABLE canary_parent.t (n INT PRIMARY KEY);
CREATE TABLE canary.child (n INT, FOREIGN KEY (n) REFERENCES canary_parent.t (n))"""
#: puts canary.t in doubt
FILL = "ALTER TABLE canary.t ADD token CHAR(36) DEFAULT (UUID())"


@pytest.fixture(scope="module")
def server() -> Iterator[LoggedSite]:
    with logged_site("--binlog-format=ROW") as made:
        yield made


@pytest.fixture
def site(server: LoggedSite, request: pytest.FixtureRequest) -> LoggedSite:
    """A new cluster on the server, whose configuration selects schema `a`."""
    server.sql("DROP DATABASE IF EXISTS canary; DROP DATABASE IF EXISTS canary_parent")
    site = replace(server, name=request.node.name[5:30].replace("_", "-").strip("-"))
    config = site.tool.folder / "config.toml"
    config.touch(0o600)
    keys = {
        "engine": "standalone",
        "namespace": "here",
        "via": " ".join(site.server.prefix),
        "database": ["a"],
    }
    lines = [f"{key} = {json.dumps(value)}" for key, value in keys.items()]
    config.write_text("\n".join([f"[clusters.{site.name}]", *lines]))
    site.tool.environment["HASTEWARD_CONFIG"] = str(config)
    return site


def test_a_schema_that_the_logs_create_is_in_no_output_snapshot_or_kept_server(site: LoggedSite) -> None:
    site.said("backup")
    moment()  # The recovered snapshot, dated at the second of its last commit, has to be the latest.
    site.sql(f"{NEIGHBOUR}; {FILL}; DELETE FROM canary.t; INSERT INTO b.t VALUES (7, '')")
    site.sql("INSERT INTO a.t VALUES (2, ''); DELETE FROM a.t WHERE n = 2")
    now = moment()

    assert "DELETE a.t" in site.said("get", "changes", "--min-rows", "1")
    restore = ("restore", "--at", now, "--database", "a", "--as", "copy")
    text = site.said(*restore, "--dry-run")
    kept = site.json(*restore, "--keep-server", "--yes")["recovery"]

    try:
        assert site.ask(kept["connect"], "SHOW DATABASES LIKE 'canary%'; SELECT n FROM a.t") == "1"
    finally:
        site.said("discard", kept["server"], "--yes")

    assert "the backup lacks other schemas" in text
    restic = ["restic", "-r", str(site.tool.repository), "--no-cache"]
    manifest = subprocess.run(
        [*restic, "dump", "latest", "--tag", "type=manifest", "/", "--archive", "tar"],
        env=site.tool.environment | {"RESTIC_PASSWORD": "of the repository"},
        capture_output=True,
        check=True,
    ).stdout
    assert (b"recovered" in manifest, b"canary" in manifest) == (True, False)


def test_refusals_name_no_other_schema(site: LoggedSite) -> None:
    site.sql(NEIGHBOUR)
    site.said("backup")
    assert "leaves out all databases but a" in site.said("restore", "--dry-run")
    as_statement = "SET binlog_format = STATEMENT"
    site.sql(f"{as_statement}; INSERT INTO canary.t VALUES (2)")
    assert "statements have used tables of other schemas" in site.refusal()

    site.said("backup")
    site.sql(f"{as_statement}; UPDATE a.t SET x = (SELECT MAX(n) FROM canary.t)")
    assert "may be about another schema" in site.refusal()


def test_a_backup_of_the_whole_server_shows_no_other_schema_either(site: LoggedSite) -> None:
    site.sql(NEIGHBOUR)
    whole = replace(site, tool=replace(site.tool, environment=dict(site.tool.environment)))
    del whole.tool.environment["HASTEWARD_CONFIG"]
    whole.json("backup")
    site.sql(FILL)
    site.said("restore", "--at", moment(), "--database", "a", "--as", "second", "--yes", "-v")

    site.sql("SET binlog_format = STATEMENT; UPDATE a.t SET x = (SELECT MAX(token) FROM canary.t)")
    assert "it depends on a table of another schema" in site.refusal()
    # For a DatabaseRestore, the databases that it restores take the place of the configuration.
    of_tenant = ("--database", "typo", "--object", "back/1d", "--dry-run")
    assert "it had: other schemas" in whole.said("restore", "--at", moment(), *of_tenant, status=3)


def test_logs_are_not_saved_by_a_user_who_cannot_see_what_they_contain(site: LoggedSite) -> None:
    site.sql(NEIGHBOUR)
    site.said("backup")
    site.sql(
        "CREATE USER tenant@localhost IDENTIFIED BY 'word'; GRANT ALL ON a.* TO tenant@localhost;"
        " GRANT REPLICATION SLAVE, BINLOG MONITOR, SLAVE MONITOR ON *.* TO tenant@localhost"
    )
    secret = site.tool.folder / "tenant"
    secret.touch(0o600)
    secret.write_text("word")
    command = ("backup", "--method", "logs", *site.flags, "--db-user", "tenant", "--secret-file", str(secret))

    assert "GRANT SHOW DATABASES" in site.tool.said(*command, status=21)
