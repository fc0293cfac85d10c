"""Pods run the custom images that were passed to `Lab.up`."""

from __future__ import annotations

from pathlib import Path

import pytest

from hasteward_lab.lab import Lab, LabImage

pytestmark = [pytest.mark.servers, pytest.mark.long]


def test_a_pod_runs_a_custom_image(tmp_path: Path) -> None:
    program = tmp_path / "shopd"
    program.write_text('#!/bin/sh\necho "$*" >/tmp/said; exec sleep infinity\n')
    program.chmod(0o755)
    container = {"name": "shop", "image": "registry.example.com/shop:7", "args": ["--fast"]}
    pod = {"metadata": {"name": "shop-0"}, "spec": {"containers": [container]}}

    with Lab.up(part="bare", images=[LabImage("shop", ("shopd", "--serve"), (str(tmp_path),))]) as lab:
        lab.client.call("POST", f"/api/v1/namespaces/{lab.namespace}/pods", pod)
        lab.wait_ready("shop-0")
        lab.wait(lambda: lab.exec("shop-0", ["cat", "/tmp/said"]).stdout == b"--serve --fast\n")

        assert lab.exec("shop-0", ["sh", "-c", "command -v shopd"]).stdout.decode().strip() == str(program)
