"""The settings of a scratch server that ``restore``, ``diff``, ``verify`` and ``import`` share."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from hasteward.config.setting import Kind, lasting
from hasteward.domain.errors import InvalidInput
from hasteward.domain.option import LARGEST_INT32

if TYPE_CHECKING:
    from hasteward.config.resolve import Settings
    from hasteward_kit.scratch.port import DrillOptions

SCRATCH_NAMESPACE = lasting(
    "scratch_namespace", Kind.TEXT, "Namespace for the pod of the scratch server.", metavar="NAME"
)
SCRATCH_IMAGE = lasting(
    "scratch_image",
    Kind.TEXT,
    "Image of the scratch server. Default: the cluster's image.",
    metavar="IMAGE",
)
SCRATCH_PULL_SECRET = lasting(
    "scratch_pull_secret",
    Kind.LIST,
    "Image pull Secret in the scratch namespace; may be repeated.",
    metavar="NAME",
)
SCRATCH_USER = lasting(
    "scratch_user",
    Kind.INTEGER,
    "User id of the scratch server's pod. Default: the same as in the cluster's pods.",
    metavar="UID",
    maximum=LARGEST_INT32,
)
SCRATCH_STORAGE_CLASS = lasting(
    "scratch_storage_class", Kind.TEXT, "Storage class of the scratch server's volume.", metavar="NAME"
)
SCRATCH_SETTING = lasting(
    "scratch_setting",
    Kind.LIST,
    "Server setting for the scratch server, in addition to those recorded in the backup; may be repeated.",
    metavar="NAME=VALUE",
)
PROGRAMS = lasting(
    "programs",
    Kind.TEXT,
    "Run the scratch server on this machine, with the database binaries in this directory. Its data goes"
    " into TMPDIR.",
    metavar="DIR",
    is_path=True,
)
SCRATCH = (
    SCRATCH_NAMESPACE,
    SCRATCH_IMAGE,
    SCRATCH_PULL_SECRET,
    SCRATCH_STORAGE_CLASS,
    SCRATCH_USER,
    SCRATCH_SETTING,
    PROGRAMS,
)


def scratch_options(settings: Settings) -> DrillOptions:
    """Return the options of the scratch server, from this module's settings and ``--as-superuser``."""
    from hasteward_kit.scratch.port import DrillOptions

    return DrillOptions(
        namespace=settings.text(SCRATCH_NAMESPACE.name),
        image=settings.text(SCRATCH_IMAGE.name),
        user=settings.integer(SCRATCH_USER.name),
        pull_secrets=settings.items(SCRATCH_PULL_SECRET.name),
        storage_class=settings.text(SCRATCH_STORAGE_CLASS.name),
        programs=settings.text(PROGRAMS.name),
        as_superuser="as_superuser" in settings and settings.flag("as_superuser"),
        settings=tuple(map(_parse_scratch_setting, settings.items(SCRATCH_SETTING.name))),
    )


def _parse_scratch_setting(text: str) -> tuple[str, str]:
    """Split ``NAME=VALUE`` into name and value. Raises InvalidInput for any other form."""
    match = re.fullmatch(r"([A-Za-z][\w.-]*)=([^\x00-\x1f]*)", text, re.ASCII)
    if match is None:
        raise InvalidInput(f"--scratch-setting: {text!r} is not NAME=VALUE", code="setting.invalid")
    return match[1], match[2]
