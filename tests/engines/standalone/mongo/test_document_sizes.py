"""What an archive shows of a collection: its number of documents, and their ids."""

from __future__ import annotations

from collections.abc import Callable
from uuid import UUID

import bson
import pytest

from hasteward_sql import TableRows
from hasteward_standalone.mongo.collect.archive import CollectionName, Documents
from hasteward_standalone.mongo.collect.document_sizes import DocumentSizes

JOBS = CollectionName("shop", "jobs")


def measured(ids: list[object], value: str) -> TableRows:
    sizes = DocumentSizes()
    for key in ids:
        sizes.add(Documents(JOBS, [bson.encode({"_id": key, "value": value})]))
    sizes.end(JOBS)
    return sizes.of(JOBS)


@pytest.mark.parametrize(
    "id_of",
    [
        int,
        float,
        str,
        bson.Int64,
        lambda number: bson.ObjectId(number.to_bytes(12)),
        lambda number: bson.Binary.from_uuid(UUID(int=number)),
        lambda number: {"shop": 1, "job": number},
    ],
    ids=["int", "float", "text", "long", "object id", "uuid", "document"],
)
def test_the_keys_change_with_the_ids_and_not_with_the_values(id_of: Callable[[int], object]) -> None:
    ids = list(map(id_of, range(6)))
    old, updated, replaced = measured(ids[:3], "a"), measured(ids[:3], "bb"), measured(ids[3:], "a")

    assert (old.count, updated.keys) == (3, old.keys)
    assert len({*(old.keys or ()), *(replaced.keys or ())}) == 6


def test_an_unusual_id_leaves_the_keys_unknown() -> None:
    assert measured([1, None], "a").keys is None
