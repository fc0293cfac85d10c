"""A tar ends with padding, which tar itself does not wait for."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from tests.engines.standalone.support.files_kit import *  # noqa: F403  fixtures
from tests.engines.standalone.support.files_kit import with_tool, write


def test_a_tar_with_more_padding_than_a_pipe_holds_is_restored(
    streamed: Any, site: Path, tmp_path: Path
) -> None:
    write(site, {"page": "saved"})
    large_records = 'case "$*" in *-cf*) exec tar --blocking-factor=8192 "$@" ;; esac'
    streamed.via = with_tool(tmp_path, "tar", large_records)
    assert streamed.backup().size == 8192 * 512
    write(site, {"page": "changed"})

    streamed.restore()

    assert (site / "page").read_text() == "saved"
