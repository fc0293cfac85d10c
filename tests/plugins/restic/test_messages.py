"""Parsing restic's snapshot list incrementally."""

from __future__ import annotations

import json
import sys
import tracemalloc
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hasteward_restic.messages import parse_snapshots

pytestmark = pytest.mark.no_cover

TIME = "2026-03-04T05:06:07.123456789+01:00"


def _snapshot(number: int, **more: Any) -> dict[str, Any]:
    tags = ["engine=cnpg", "cluster=pg", "namespace=db", "type=backup", f"run={number:x}", "proof=commit-1"]
    size = {"backup_start": TIME, "backup_end": TIME, "total_bytes_processed": number}
    identity = {"id": f"{number:064x}", "tree": f"{number:064x}", "short_id": f"{number:08x}"}
    return {"time": TIME, "paths": ["/db/pg/all.sql"], "tags": tags, "summary": size, **identity, **more}


def test_ten_thousand_snapshots_take_less_memory_than_twice_their_text() -> None:
    text = json.dumps([_snapshot(number) for number in range(10_000)]).encode()
    list(parse_snapshots(json.dumps([_snapshot(0)]).encode()))  # imports the parser, which is not measured
    # Interning a new string now and then rebuilds Python's table of all of them, which takes 8 MB here.
    runs = [sys.intern(f"{number:x}") for number in range(10_000)]
    tracemalloc.start()
    try:
        found = [document.to_snapshot() for document in parse_snapshots(text)]
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()

    assert [one.size for one in found] == list(range(10_000))
    assert peak + sum(map(sys.getsizeof, runs)) < 2 * len(text)


@given(st.lists(st.text(max_size=30_000), max_size=6), st.sampled_from([None, 1]))
def test_every_list_is_read_as_json_is(paths: list[str], indent: int | None) -> None:
    listed = [_snapshot(number, paths=[f"/{path}"]) for number, path in enumerate(paths)]
    text = json.dumps(listed, ensure_ascii=False, indent=indent).encode("utf-8", "replace")

    expected = [one["paths"] for one in json.loads(text)]
    assert [document.paths for document in parse_snapshots(text)] == expected


def test_a_repository_without_snapshots_has_none() -> None:
    assert list(parse_snapshots(b"null\n")) == list(parse_snapshots(b"[]\n")) == []


@pytest.mark.parametrize("cut", ["", "[", "[]]", "{}", "no JSON", "whole[:-1]", "whole[:-9]", "whole twice"])
def test_output_that_is_not_a_list_is_rejected(cut: str) -> None:
    whole = json.dumps([_snapshot(1), _snapshot(2)])
    text = {"whole[:-1]": whole[:-1], "whole[:-9]": whole[:-9], "whole twice": whole * 2}.get(cut, cut)

    with pytest.raises(ValueError, match="validation error"):
        list(parse_snapshots(text.encode()))
