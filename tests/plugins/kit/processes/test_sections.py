"""Dump sections are written atomically: a failed one is omitted, and the others are proven."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, cast

import pytest

from hasteward.domain.errors import RunFailed
from hasteward.domain.snapshots.manifest import covers
from hasteward.ports.host import HostRef
from hasteward.streams.proof import Algorithm
from hasteward_kit.processes.sections import SectionWriter

MIB = 1024 * 1024


class Sink:
    def __init__(self) -> None:
        self.data = b""

    @property
    def position(self) -> int:
        return len(self.data)

    def write(self, data: bytes | memoryview) -> None:
        self.data += bytes(data)


def writing() -> tuple[SectionWriter, Sink]:
    sink = Sink()
    return SectionWriter(cast("Any", None), sink, Algorithm.SHA256), sink


def failing(writer: SectionWriter, write: Callable[[], None]) -> None:
    """Write part of a section, then fail as if its database were dropped."""

    def together() -> None:
        with writer.together():
            write()
            raise RunFailed("it was dropped")

    with pytest.raises(RunFailed, match="it was dropped"):
        together()


def test_a_failed_section_is_removed_with_everything_that_belongs_to_it() -> None:
    writer, sink = writing()
    writer.text("header", "", b"header")
    failing(writer, lambda: writer.text("create", "gone", b"create"))
    assert not writer.torn
    with writer.together():
        writer.text("create", "app", b"app")
        writer.text("database", "app", b"content")
    assert sink.data == b"headerappcontent"
    assert [section.key for section in writer.sections] == ["header", "create:app", "database:app"]
    assert covers(writer.sections, sink.position)


def test_a_failed_section_that_is_too_large_to_buffer_stays_and_is_reported() -> None:
    writer, sink = writing()
    failing(writer, lambda: writer.text("database", "large", bytes(9 * MIB)))
    assert not writer.torn
    assert [section.key for section in writer.sections] == ["database:large"]
    failing(writer, lambda: writer._sink.write(bytes(9 * MIB)))
    assert writer.torn
    assert sink.position == 18 * MIB


def test_a_range_is_the_same_section_as_its_bytes_in_one_piece() -> None:
    (pieces, sink), (whole, _) = writing(), writing()
    whole.text("tables", "app", b"one two")
    with pieces.range("tables", "app", HostRef()) as write:
        write(b"one")
        write(b" two")
    assert (pieces.sections, sink.data) == (whole.sections, b"one two")


class RestartableSink(Sink):
    def restart(self, without: Sequence[str], changing: Sequence[str]) -> None:
        self.data, self.without = b"", [*without, *changing]


def test_a_restart_drops_everything_if_the_sink_can() -> None:
    writer = SectionWriter(cast("Any", None), sink := RestartableSink(), Algorithm.SHA256)
    writer.text("database", "busy", b"broken")
    assert writer.restart(without=["busy"])
    assert (writer.sections, sink.data, sink.without) == ((), b"", ["busy"])
    assert not writing()[0].restart()
