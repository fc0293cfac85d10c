"""``diff --rows`` reads the primary."""

from __future__ import annotations

import pytest

from hasteward import CompareOptions
from hasteward_cnpg.plugin import plugin

from tests.engines.cnpg.support.cnpg_kit import (
    CLUSTER,
    LocalKubernetes,
    MemorySink,
    Server,
    Stored,
    context_for,
)

pytestmark = pytest.mark.servers


def test_rows_are_compared_on_the_primary(api: LocalKubernetes, small: Server, small_dump: Stored) -> None:
    # only the primary has the rows of an unlogged table
    small.psql("\\connect app\nALTER TABLE t SET UNLOGGED; DELETE FROM t WHERE id = 1")
    script = MemorySink()

    result = plugin.compare_rows(context_for(api), CLUSTER, small_dump, CompareOptions("app", script=script))

    assert (
        " ".join(result.client) == "kubectl exec -i -n db pg-1 -c postgres -- psql -U postgres -X -d app -f -"
    )
    assert "public.t: 1 inserted" in small.psql(f"\\connect app\n{script.data.decode()}")
