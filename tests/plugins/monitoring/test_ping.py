from __future__ import annotations

from hasteward import ClusterRef
from hasteward_monitoring.ping import ping_url


def test_names_become_slugs_that_healthchecks_accepts_and_stay_in_their_place() -> None:
    cluster = ClusterRef("standalone", "web1.example", "wiki.db")

    url = ping_url("https://ping.example/KEY/{namespace}-{cluster}-{repository}?create=1", cluster, "S3/?")

    assert url == "https://ping.example/KEY/web1_example-wiki_db-s3%2F%3F?create=1"
