"""Tests of `info`, and of what it declares."""

from __future__ import annotations

import functools
import sys
from typing import Any

from hasteward.domain.capability import OCCASIONAL, Capability, Supported, Unsupported
from hasteward.domain.cluster import ClusterRef
from hasteward.hookspecs import EngineSpec
from hasteward.testing.conformance.base import Conformance

_TOUCHES = ("open", "os.", "socket.", "subprocess.", "shutil.", "urllib.", "import")


class _Watch:
    """Records file, network and process operations of Python while `on` is True."""

    def __init__(self) -> None:
        self.on = False
        self.seen: list[str] = []
        sys.addaudithook(self._note)

    def _note(self, event: str, _arguments: tuple[Any, ...]) -> None:
        if self.on and event.startswith(_TOUCHES):
            self.seen.append(event)


@functools.cache
def _watch() -> _Watch:
    """A single instance, because an audit hook cannot be removed."""
    return _Watch()


class InfoConformance(Conformance):
    """The hook `info`."""

    def test_the_loader_takes_it(self) -> None:
        """All hooks have the right names and signatures, and the engine is named like its entry point."""
        found = self.loaded()

        assert found.broken == ()
        assert list(found.engines) == [self.engine.info().name]

    def test_its_name_can_be_addressed(self) -> None:
        """The name is valid in tags and paths."""
        name = self.engine.info().name

        assert ClusterRef(name, "namespace", "cluster").engine == name

    def test_info_is_the_same_every_time_and_touches_nothing(self) -> None:
        """`info` is called for every command, even without a cluster."""
        first = self.engine.info()
        watch = _watch()
        watch.seen.clear()
        watch.on = True
        second = self.engine.info()
        watch.on = False

        assert first == second
        assert watch.seen == []

    def test_what_it_cannot_do_it_says_in_words(self) -> None:
        """A capability that is declared as unsupported has a reason, and no hook lacks its `hookimpl`."""
        engine, declared = self.addressed(), self.engine.info().capabilities
        unmarked = [
            hook
            for hook in set(Capability) - OCCASIONAL - set(declared)
            if getattr(type(self.engine), hook, None) not in {None, getattr(EngineSpec, hook)}
            and not engine.supports(hook)
        ]

        assert Unsupported("") not in declared.values()
        assert unmarked == []

    def test_what_it_says_it_can_do_is_there(self) -> None:
        """Every capability that is declared as supported is implemented."""
        engine = self.addressed()
        for capability, declared in engine.info.capabilities.items():
            if isinstance(declared, Supported):
                engine.require(capability)

    def test_what_it_stores_has_a_file_name_and_a_format(self) -> None:
        """They become the path and a tag of every snapshot."""
        engine = self.addressed(Capability.DUMP)
        layout = engine.layout({one.name: one.default for one in engine.options} | dict(self.options))

        assert layout.format
        assert layout.file
        assert "/" not in layout.file
