"""``hasteward verify``."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.builtin.restore.command import AS_SUPERUSER, PARALLEL
from hasteward.cli.command import WORK_CODES, Command, Work
from hasteward.cli.shared import CLUSTER, REPOSITORY, SELECTION, SNAPSHOT
from hasteward.config.setting import Kind, lasting
from hasteward.domain.errors import ExitCode, InvalidInput

if TYPE_CHECKING:
    from hasteward.builtin.verify.request import VerifyData
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint

SCRATCH_NAMESPACE = lasting(
    "scratch_namespace", Kind.TEXT, "Namespace for the pod of the scratch server.", metavar="NAME"
)
SCRATCH_IMAGE = lasting(
    "scratch_image",
    Kind.TEXT,
    "Image of the scratch server; by default that of the cluster.",
    metavar="IMAGE",
)
SCRATCH_PULL_SECRET = lasting(
    "scratch_pull_secret",
    Kind.LIST,
    "Secret in the scratch namespace with which the image is pulled; may be repeated.",
    metavar="NAME",
)
SCRATCH_STORAGE_CLASS = lasting(
    "scratch_storage_class", Kind.TEXT, "Storage class of the scratch server's volume.", metavar="NAME"
)
SCRATCH_USER = lasting(
    "scratch_user",
    Kind.INTEGER,
    "User that the pod of the scratch server runs as; by default that of the cluster's pods.",
    metavar="UID",
)
SCRATCH_SETTING = lasting(
    "scratch_setting",
    Kind.LIST,
    "Setting of the scratch server, beside those that the backup recorded of its source; may be repeated.",
    metavar="NAME=VALUE",
)
PROGRAMS = lasting(
    "programs",
    Kind.TEXT,
    "Run the scratch server on this machine, with the programs of this directory. Its data is below TMPDIR.",
    metavar="DIR",
    is_path=True,
)


def _text(data: VerifyData, paint: Paint) -> Iterable[str]:
    from hasteward.cli.human import dry_run
    from hasteward.domain.units import duration

    about = f"Snapshot {data.snapshot[:8]}"
    match data.verdict:
        case None:
            yield from dry_run(data.plan, paint)
        case "verified":
            took = duration(data.restore_seconds)
            yield f"{about} is {paint.good('verified')}: restored in {took}, and nothing differs"
        case "sealed":
            yield f"{about} {paint.warn('loads, sealed')}: without unseal keys its content cannot be compared"
        case _:
            yield f"{about} {paint.bad('differs')} from what was dumped:"
            yield from (f"  {text}" for text in data.differences)
    yield from (f"Of {other}" for other in data.others)


def _pair(text: str) -> tuple[str, str]:
    found = re.fullmatch(r"([A-Za-z][\w.-]*)=([^\x00-\x1f]*)", text, re.ASCII)
    if found is None:
        raise InvalidInput(f"--scratch-setting: {text!r} is not NAME=VALUE", code="setting.invalid")
    return found[1], found[2]


def _work(inputs: Inputs) -> Work:
    from hasteward.builtin.verify.request import VerifyRequest
    from hasteward.ports.drill import DrillOptions

    chosen = inputs.settings
    options = DrillOptions(
        namespace=chosen.text("scratch_namespace"),
        image=chosen.text("scratch_image"),
        storage_class=chosen.text("scratch_storage_class"),
        programs=chosen.text("programs"),
        as_superuser=chosen.flag("as_superuser"),
        settings=tuple(map(_pair, chosen.items("scratch_setting"))),
        user=chosen.integer("scratch_user"),
        pull_secrets=chosen.items("scratch_pull_secret"),
    )
    snapshot, instance = chosen.text("snapshot"), chosen.integer("instance")
    request = VerifyRequest(
        inputs.cluster(), inputs.repository(), snapshot, instance, options, inputs.selection()
    )
    return Work(request, _text)


COMMAND = Command(
    _work,
    "Restores the snapshot into an isolated scratch server, dumps it again, and compares. The source is not"
    " touched. The verdict is stored next to the snapshot.",
    settings=(
        SNAPSHOT,
        SCRATCH_NAMESPACE,
        SCRATCH_IMAGE,
        SCRATCH_PULL_SECRET,
        SCRATCH_STORAGE_CLASS,
        SCRATCH_USER,
        SCRATCH_SETTING,
        PROGRAMS,
        AS_SUPERUSER,
        PARALLEL,
        *SELECTION,
        *CLUSTER,
        *REPOSITORY,
    ),
    exit_codes={
        **WORK_CODES,
        ExitCode.DEPENDENCY: "it could not be tried, and there is no verdict: the error says what to provide",
        ExitCode.UNPROVEN: "the backup does not load, or the restored data differs from what was dumped",
    },
    notes={
        "instance": "Verify the diverged dump of this member.",
        "database": "`latest` is the newest backup that holds this database.",
        "exclude_database": "`latest` may be a backup without this database.",
        "exclude_table_data": "`latest` may be a backup that was made with this pattern.",
    },
    data="hasteward.builtin.verify.request:VerifyData",
    examples=(
        "hasteward verify -c shop -n db --backups-path /backups",
        "hasteward verify -c shop -n db --backups-path /backups --scratch-namespace drills",
    ),
    job=True,
)
