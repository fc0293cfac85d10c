"""What has no point-in-time recovery says so, and a kept server does not depend on the live one."""

from __future__ import annotations

import secrets
from dataclasses import replace
from pathlib import Path
from typing import cast

import pytest
import scratch_folders

from hasteward import (
    ClusterRef,
    EngineContext,
    HastewardError,
    HostRef,
    InvalidInput,
    RecoveryOptions,
    RecoveryTarget,
    Refused,
    Value,
    Warned,
    keep_scratch,
    scratch_folder,
)
from hasteward.testing import RecordingReporter
from hasteward_standalone.plugin import plugin

CLUSTER = ClusterRef("standalone", "office", f"shop-{secrets.token_hex(4)}")


def context_of(**options: Value) -> EngineContext:
    return replace(scratch_folders.context(), via=HostRef(), options=options)


@pytest.mark.parametrize("options", [{"db_type": "mongo"}, {"db_type": "files", "path": ("/srv",)}])
def test_data_without_logs_has_no_window_and_no_recovery(options: dict[str, Value]) -> None:
    context = context_of(**options)

    assert plugin.recovery_window(context, CLUSTER, RecoveryOptions()) is None
    with pytest.raises(InvalidInput, match="has no point-in-time recovery"):
        plugin.recover(context, CLUSTER, RecoveryOptions())


def test_postgresql_is_recovered_to_a_time_and_on_a_host(tmp_path: Path) -> None:
    context = context_of(db_type="postgres", db_host=str(tmp_path))

    with pytest.raises(InvalidInput, match="are for MariaDB"):
        plugin.changes(context, CLUSTER, context.run.started, 1)
    with pytest.raises(InvalidInput, match="are for MariaDB"):
        plugin.recover(context, CLUSTER, RecoveryOptions(RecoveryTarget(before="7")))
    with pytest.raises(Refused, match="only under CloudNativePG"):
        plugin.recovery_window(replace(context, via=None), CLUSTER, RecoveryOptions())


def test_a_kept_server_is_listed_and_discarded_while_the_live_one_is_down(tmp_path: Path) -> None:
    context = context_of(db_type="postgres", db_host=str(tmp_path))
    with scratch_folder(context, "", 1, beside=HostRef()) as location:
        name = keep_scratch(context, CLUSTER, location)

    listed = plugin.kept(context, CLUSTER)
    plugin.discard(context, CLUSTER, listed)

    assert ([data.name for data in listed], Path(name).exists()) == ([name], False)
    events = cast("RecordingReporter", context.reporter).events
    assert "kept.unread" in [event.code for event in events if isinstance(event, Warned)]
    with pytest.raises(HastewardError, match="No such file"):
        plugin.kept(context, CLUSTER)
