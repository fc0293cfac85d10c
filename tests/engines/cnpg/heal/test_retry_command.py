"""The command that a failed clone names."""

from __future__ import annotations

from dataclasses import replace

from hasteward import Act, ClusterRef, Entry, Record, Remediation, Reversal, Target
from hasteward_cnpg.heal.volumes import retry_command
from hasteward_cnpg.plan.acts import StepKind, unfence


def test_only_a_member_that_a_person_has_fenced_is_named() -> None:
    cluster = ClusterRef("cnpg", "db", "pg")
    fence = Entry(Act("fence", StepKind.FENCE, "pg-3", "fence pg-3", Reversal.REVERSIBLE))
    ours = Record("run", "job", Target("pg-3", 3, Remediation.RESEED, "damaged"), {}, (fence,))
    theirs = replace(ours, entries=(fence, Entry(unfence("pg-3"))))

    assert retry_command(cluster, ours) == "hasteward repair -e cnpg -c pg -n db"
    assert retry_command(cluster, theirs) == "hasteward repair -e cnpg -c pg -n db -i 3"
