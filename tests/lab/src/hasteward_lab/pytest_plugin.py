"""Fixtures for tests that run against a lab: `pytest_plugins = ["hasteward_lab.pytest_plugin"]`."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from typing import Protocol

import pytest

from hasteward_lab.lab import Lab


def pytest_configure(config: pytest.Config) -> None:
    """Register the marker that the tests of `hasteward_lab.conformance` use."""
    config.addinivalue_line("markers", "long: takes minutes on real servers")


class Kubectl(Protocol):
    """Runs stock kubectl against the lab."""

    def __call__(self, *argv: str, stdin: str | None = None) -> subprocess.CompletedProcess[str]:
        """Run kubectl to its end."""


@pytest.fixture(scope="package")
def lab() -> Iterator[Lab]:
    """Provide a shared lab, which tests must leave as they found it.

    A package that imports this fixture gets its own lab; otherwise the lab lasts for the session.
    """
    with Lab.up(volume_size="512Mi", time_scale=0.1) as running:
        yield running


@pytest.fixture
def faults(lab: Lab) -> Iterator[Lab]:
    """Provide the lab, and remove all injected API faults after the test."""
    yield lab
    lab.clear_faults()


@pytest.fixture
def kubectl(lab: Lab) -> Kubectl:
    """Provide a function that runs stock kubectl against the lab."""
    env = {"PATH": os.environ["PATH"], "HOME": str(lab.state.root), "KUBECONFIG": str(lab.kubeconfig)}

    def run(*argv: str, stdin: str | None = None) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            ["kubectl", *argv], env=env, input=stdin, capture_output=True, text=True, check=False, timeout=30
        )

    return run
