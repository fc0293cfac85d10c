"""What the releases offered and stored keeps working.

They are c10b297 (0.1.0), c8f2157f, 4866807c, 985aa077, a798272d (0.2.1), 9a6f843c (0.2.2) and 4a3ececa
(0.2.3).
"""

from __future__ import annotations

import os
from pathlib import Path

import pytest


@pytest.fixture
def no_settings(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """No variable and no file of the user reaches a command."""
    for name in os.environ.keys() - {"PATH"}:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))
