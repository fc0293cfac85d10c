"""A pod that is deleted while it waits for a Secret."""

from __future__ import annotations

import asyncio
from pathlib import Path
from unittest.mock import Mock

import pytest

from hasteward_lab.api.resources import PODS
from hasteward_lab.api.store import Store
from hasteward_lab.kubelet.contents import MissingError
from hasteward_lab.kubelet.kubelet import Kubelet


def test_deletion_frees_the_network_and_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    store = Store()
    kubelet = Kubelet(store, Mock(), tmp_path, scale=1)
    network = Mock()
    worker = Mock()
    worker.prepare.side_effect = MissingError('secret "login" not found')
    monkeypatch.setattr(kubelet, "_network", network)
    monkeypatch.setattr(kubelet, "_images", {"app": Mock()})
    monkeypatch.setattr(kubelet, "_new_worker", Mock(return_value=worker))
    spec = {"nodeName": "node-1", "containers": [{"name": "app", "image": "app"}]}

    async def create_and_delete() -> None:
        store.create(PODS, {"metadata": {"namespace": "db", "name": "web"}, "spec": spec})
        await asyncio.sleep(0)
        network.add.assert_called_once_with("web")
        store.delete(PODS, "db", "web")
        await asyncio.wait_for(asyncio.gather(*kubelet._tasks), timeout=10)

    asyncio.run(create_and_delete())
    network.remove.assert_called_once_with("web")
    worker.clean.assert_called_once_with()
