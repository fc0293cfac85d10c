"""conformance.md, from the docstrings of both tiers of the kit."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterator

from pieces import prose, table

from hasteward_lab import conformance as lab
from hasteward_testing import conformance as fakes

TIERS = {
    "On fakes: `hasteward.testing`": (
        fakes.InfoConformance,
        fakes.TriageConformance,
        fakes.DumpConformance,
        fakes.RestoreConformance,
        fakes.ElsewhereConformance,
        fakes.SequenceConformance,
        fakes.HealConformance,
        fakes.StopConformance,
        fakes.NativeConformance,
        fakes.IdentifyConformance,
        fakes.ExtractConformance,
        fakes.ComparisonConformance,
        fakes.LogsConformance,
        fakes.DrillConformance,
        fakes.DiscoverConformance,
        fakes.ChecksConformance,
        fakes.ViaConformance,
    ),
    "On real servers: `hasteward_lab.conformance`": (
        lab.TriageConformance,
        lab.DumpConformance,
        lab.RestoreConformance,
        lab.HealConformance,
    ),
}


def conformance() -> Iterator[str]:
    """Render the page of the conformance tests."""
    yield "# Conformance"
    yield "To test an engine, subclass these classes. An engine is listed if it passes the tests on fakes."
    yield "It is called supported if it also passes the tests on real servers."
    yield "Tests of a feature that the engine lacks are skipped, with the engine's reason."
    yield "[Test an engine](engine-tests.md) shows how to run both kinds of tests."
    yield ""
    yield "The tests check the contract of the [hooks](hooks.md)."
    yield "On fakes, every call is made to fail once with each kind of error,"
    yield "every stream is broken at several positions, and the process is killed before every call."
    yield "On real servers, streams are cut and runs are killed while clients write."
    yield "The docstring of a test says what it demands, and pytest prints it when the test fails."
    yield ""
    for title, classes in TIERS.items():
        yield f"## {title}"
        yield ""
        yield from table(("class", "tests"), [(f"`{each.__name__}`", _first(each)) for each in classes])
    yield "## The part that you write: `Site`"
    yield ""
    yield prose(lab.Site.__doc__)
    yield ""
    members = {name: found for name, found in vars(lab.Site).items() if _is_shown(name, found)}
    rows = [(f"`{name}`", _first(found)) for name, found in members.items()]
    yield from table(("member", "purpose"), rows)


def _is_shown(name: str, found: object) -> bool:
    return not name.startswith("_") and isinstance(found, Callable | classmethod)  # type: ignore[arg-type]


def _first(found: object) -> str:
    return " ".join(inspect.cleandoc(found.__doc__ or "").split("\n\n")[0].split())
