"""Repairs of one member on three real servers, by command line and under write load."""

from __future__ import annotations

from pathlib import Path

import pytest

from hasteward_lab.conformance.ledger import Ledger

from tests.engines.galera.support.galera_site import MEMBERS, Site, run_remedy

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]


@pytest.fixture
def site(galera_lab: Site, tmp_path: Path) -> Site:
    galera_lab.settle()
    return Site(galera_lab.lab, tmp_path, patience=400)


@pytest.mark.always
def test_a_primary_that_is_a_second_empty_cluster_is_brought_back_while_the_others_serve(site: Site) -> None:
    """All pods are ready, and the operator sends clients to a server without their tables."""
    site.lead("db-0")
    site.found_a_cluster("db-0")

    with Ledger(site) as ledger:
        answer = site.hasteward("repair", "--yes", "--no-escrow")

    site.is_well(ledger)
    assert [one["member"] for one in answer["data"]["treated"]] == ["db-0"]
    assert site.lab.primary in MEMBERS[1:]


EVENTS = """
CREATE DATABASE jobs; CREATE ROLE janitor;
CREATE DEFINER=clerk EVENT jobs.nightly ON SCHEDULE EVERY 1 DAY DO SELECT '\N{HOT BEVERAGE}';
CREATE DEFINER=janitor EVENT jobs.`it's "$HOME"; NAME ``\N{HOT BEVERAGE}\\!`
  ON SCHEDULE EVERY 1 DAY DO SELECT 1;
CREATE EVENT jobs.done ON SCHEDULE AT '2020-01-01' ON COMPLETION PRESERVE DO SELECT 1;
SET NAMES latin1, sql_mode = ANSI, time_zone = '+02:00';
CREATE DEFINER=clerk EVENT jobs.`caf\N{LATIN SMALL LETTER E WITH ACUTE}` ON SCHEDULE EVERY 1 DAY DO SELECT 1;
"""
DEFINITIONS = (
    "SET wsrep_sync_wait = 1; SELECT name, definer, body, sql_mode, time_zone, starts, character_set_client,"
    " collation_connection FROM mysql.event ORDER BY name"
)


@pytest.mark.long
def test_a_repair_names_the_events_that_its_transfer_has_stopped(site: Site) -> None:
    site.lead("db-0")
    site.sql("db-2", EVENTS)
    site.sql("db-0", "CREATE EVENT jobs.paused ON SCHEDULE EVERY 1 DAY DISABLE DO SELECT 1")
    before = site.sql("db-0", DEFINITIONS)

    answer = site.hasteward("repair", "-i", "2", "--force", "--yes", "--no-escrow")

    (finding,) = [row for row in answer["data"]["after"]["diagnoses"] if row["id"] == "galera-events-idle"]
    assert finding["summary"].startswith("no member runs 3 scheduled events")
    run_remedy(site.lab, finding["remedy"])
    assert [site.sql(member, DEFINITIONS) for member in MEMBERS] == [before] * 3
    enabled = "SELECT COUNT(*) FROM mysql.event WHERE status = 'ENABLED'"
    assert sorted(int(site.sql(member, enabled)) for member in MEMBERS) == [0, 0, 3]
    assert "galera-events-idle" not in str(site.hasteward("triage"))
    site.sql("db-0", "DROP DATABASE jobs; DROP ROLE janitor; SET GLOBAL event_scheduler = OFF")


@pytest.mark.long
def test_the_secondary_service_never_leads_to_the_member_that_is_rebuilt(site: Site) -> None:
    lab = site.lab
    assert site.tool is not None

    def reached() -> set[str]:
        body = lab.client.call("GET", "/apis/discovery.k8s.io/v1/namespaces/db/endpointslices/db-secondary")
        return {row["targetRef"]["name"] for row in body["endpoints"] if row["conditions"]["ready"]}

    site.lead("db-0")
    lab.wait(lambda: reached() == {"db-1", "db-2"}, 60)
    repair = site.tool.start("repair", "-i", "2", "--force", "--no-escrow", *site.where)
    lab.wait(lambda: "db-2" not in site.pods(), 120)
    while_stopped = reached()
    output, progress = repair.communicate()

    assert (repair.returncode, while_stopped) == (0, {"db-1"}), progress + output
    lab.wait(lambda: reached() == {"db-1", "db-2"}, 60)
