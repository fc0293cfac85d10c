"""Tests of `info`, and of what it declares."""

from __future__ import annotations

import operator
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from hasteward.domain.capability import OCCASIONAL, Capability, Supported, Unsupported
from hasteward.domain.cluster import ClusterRef
from hasteward_kit.contract import EngineSpec
from hasteward_testing.conformance.base import Conformance

_IO_EVENTS = ("open", "os.", "socket.", "subprocess.", "shutil.", "urllib.", "import")


@contextmanager
def _recorded_io() -> Iterator[list[str]]:
    """Yield the list of the file, network and process operations that Python makes during the block."""
    events: list[str] = []

    class AuditHook:
        def __call__(self, event: str, _arguments: tuple[Any, ...]) -> None:
            if event.startswith(_IO_EVENTS):
                events.append(event)

    sys.addaudithook(AuditHook())
    try:
        yield events
    finally:
        # An audit hook cannot be removed, so it becomes a built-in function without effect. In Python 3.11,
        # a hook in Python makes threads fail that start at the same time under a tracer, such as coverage.
        AuditHook.__call__ = operator.is_  # type: ignore[assignment,method-assign]  # see above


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
        with _recorded_io() as events:
            second = self.engine.info()

        assert first == second
        assert events == []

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
