"""The visible differences between versions of mariadb-operator."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward_lab.state import LabError


@dataclass(frozen=True)
class Level:
    """The behaviour of one version."""

    version: str
    #: Recovery skips pods without data, and safe_to_bootstrap alone no longer selects the source.
    skips_empty: bool
    #: The recovered positions are kept when a bootstrap times out.
    keeps_findings: bool


_LEVELS = {
    "26.6": Level("26.6.0", skips_empty=False, keeps_findings=False),
    "26.10": Level("26.10.0", skips_empty=True, keeps_findings=True),
}


def level(name: str) -> Level:
    """Return the behaviour of an operator version; raise LabError if the lab does not emulate that
    version.
    """
    if name not in _LEVELS:
        raise LabError(f"mariadb-operator {name!r} is not modelled: {', '.join(_LEVELS)}")
    return _LEVELS[name]
