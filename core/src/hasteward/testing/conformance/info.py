"""Tests of `info`, and of what it declares."""

from __future__ import annotations

import functools
import sys
from typing import Any

from hasteward.domain.capability import OCCASIONAL, Capability, Supported, Unsupported
from hasteward.domain.cluster import ClusterRef
from hasteward.hookspecs import EngineSpec
from hasteward.testing.conformance.base import Conformance

_IO_EVENTS = ("open", "os.", "socket.", "subprocess.", "shutil.", "urllib.", "import")


class _IoRecorder:
    """Records file, network and process operations of Python while `on` is True."""

    def __init__(self) -> None:
        self.on = False
        self.seen: list[str] = []
        sys.addaudithook(self._record)

    def _record(self, event: str, _arguments: tuple[Any, ...]) -> None:
        """Record a Python audit event if recording is on and the event is a kind of I/O."""
        if self.on and event.startswith(_IO_EVENTS):
            self.seen.append(event)


@functools.cache
def _io_recorder() -> _IoRecorder:
    """Return the only recorder. It is shared because an audit hook cannot be removed."""
    return _IoRecorder()


class InfoConformance(Conformance):
    """The hook `info`."""

    def test_the_loader_takes_it(self) -> None:
        """All hooks have the right names and signatures, and the engine is named like its entry point."""
        plugins = self.loaded()

        assert plugins.broken == ()
        assert list(plugins.engines) == [self.engine.info().name]

    def test_its_name_can_be_addressed(self) -> None:
        """The name is valid in tags and paths."""
        name = self.engine.info().name

        assert ClusterRef(name, "namespace", "cluster").engine == name

    def test_info_is_the_same_every_time_and_touches_nothing(self) -> None:
        """`info` is constant and does no I/O, because every command calls it, even without a cluster."""
        first = self.engine.info()
        recorder = _io_recorder()
        recorder.seen.clear()
        recorder.on = True
        second = self.engine.info()
        recorder.on = False

        assert first == second
        assert recorder.seen == []

    def test_what_it_cannot_do_it_says_in_words(self) -> None:
        """A capability that is declared as unsupported has a reason, and no hook lacks its `hookimpl`."""
        engine = self.addressed()
        declared = self.engine.info().capabilities
        # the hooks that the engine's class defines, but without the decorator `hookimpl`
        unmarked = []
        for hook in set(Capability) - OCCASIONAL - set(declared):
            method = getattr(type(self.engine), hook, None)
            is_overridden = method not in {None, getattr(EngineSpec, hook)}
            if is_overridden and not engine.supports(hook):
                unmarked.append(hook)

        assert Unsupported("") not in declared.values()
        assert unmarked == []

    def test_what_it_says_it_can_do_is_there(self) -> None:
        """Every capability that is declared as supported is implemented."""
        engine = self.addressed()
        for capability, declared in engine.info.capabilities.items():
            if isinstance(declared, Supported):
                engine.require(capability)

    def test_what_it_stores_has_a_file_name_and_a_format(self) -> None:
        """The dump has a file name and a format, which become the path and a tag of every snapshot."""
        engine = self.addressed(Capability.DUMP)
        defaults = {option.name: option.default for option in engine.options}
        layout = engine.layout(defaults | dict(self.options))

        assert layout.format
        assert layout.file
        assert "/" not in layout.file
