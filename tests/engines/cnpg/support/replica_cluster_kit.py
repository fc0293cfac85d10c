"""The evidence of a replica cluster."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from hasteward import Known
from hasteward_cnpg.evidence.cluster import Evidence, MemberEvidence, Receiver, ServerFacts
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.facts.objects import parse_cluster

from tests.engines.cnpg.support.cnpg_kit import objects_for
from tests.engines.cnpg.support.evidence_kit import UP, primary_at

STREAM: dict[str, Any] = {"connectionParameters": {"host": "origin-rw"}}
ARCHIVE: dict[str, Any] = {"barmanObjectStore": {"destinationPath": "s3://wal"}}
IDLE = replace(
    primary_at(Lsn(4096)),
    in_recovery=True,
    current=None,
    replayed=Lsn(4096),
    receiver=Receiver("streaming", 1, "origin-rw:5432"),
    uptime=9000.0,
    last_replay="2020-01-01T00:00:00Z",
)
CUT_OFF = replace(IDLE, receiver=None)


def following(source: dict[str, Any]) -> dict[str, Any]:
    externals = [{"name": "other", **STREAM, **ARCHIVE}, {"name": "origin", **source}]
    return {"replica": {"enabled": True, "source": "origin"}, "externalClusters": externals}


def seen(source: dict[str, Any], server: ServerFacts, *, advancing: bool = False) -> Evidence:
    body = objects_for(["pg-1", "pg-2"], "pg-1")["clusters", "pg"] | {"spec": following(source)}
    second = MemberEvidence("pg-2", named=True, pod=Known(UP, "pods"), server=Known(IDLE, "psql"))
    members = (replace(second, name="pg-1", server=Known(server, "psql"), advancing=advancing), second)
    return Evidence(Known(parse_cluster(body), "api"), Known(2, "api"), members)
