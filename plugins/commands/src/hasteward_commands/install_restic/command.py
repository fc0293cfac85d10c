"""``hasteward install-restic``."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.command import Command, Work
from hasteward.cli.shared import DRY_RUN
from hasteward.config.setting import Kind, per_run
from hasteward.domain.errors import ExitCode, InvalidInput

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint
    from hasteward_commands.install_restic.request import InstalledResticData
    from hasteward_commands.install_restic.sources import ResticSource

FROM = per_run(
    "from",
    Kind.TEXT,
    "Install from this file or URL: a restic binary or a .bz2 release. Needs --sha256.",
    metavar="FILE",
)
SHA256 = per_run(
    "sha256", Kind.TEXT, "Checksum of the --from file, as listed in the release's SHA256SUMS.", metavar="HEX"
)
SELF_UPDATE = per_run(
    "self_update",
    Kind.BOOLEAN,
    "Use the restic on PATH to download the latest release and verify its signature. The restic on PATH is"
    " not changed.",
)


def _source(inputs: Inputs) -> ResticSource:
    """Return where to get restic: from ``--from``, the distribution's archive, or restic's self-update."""
    from hasteward_commands.install_restic import sources

    location = "".join(inputs.typed("from"))
    digest = inputs.settings.text("sha256").lower()
    self_update = inputs.settings.flag("self_update")
    if not location and not digest:
        return (
            sources.DistributionPackage()
            if sources.has_archive() and not self_update
            else sources.SelfUpdate.on_path()
        )
    if self_update:
        raise InvalidInput("--self-update takes no --from and no --sha256", code="setting.conflict")
    if not location or not re.fullmatch("[0-9a-f]{64}", digest):
        raise InvalidInput(
            "--from and --sha256 go together, and a checksum has 64 hexadecimal digits",
            hint="take it from the file SHA256SUMS of restic's release",
            code="setting.invalid",
        )
    return sources.ChecksummedFile(location, digest)


def _text(data: InstalledResticData, paint: Paint) -> Iterable[str]:
    from hasteward.cli.common_text import dry_run

    if data.dry_run:
        yield from dry_run(data.plan, paint)
    else:
        yield f"{paint.good(f'Installed restic {data.version}')} as {data.path}"


def _work(inputs: Inputs) -> Work:
    from hasteward_commands.install_restic.request import InstallResticRequest

    return Work(InstallResticRequest(_source(inputs)), _text)


COMMAND = Command(
    _work,
    "Installs restic in ~/.local/share/hasteward (XDG_DATA_HOME), which hasteward searches before PATH. On"
    " Debian and Ubuntu, the binary is extracted from the development release's package, which is downloaded"
    " from your apt mirror and checked with apt's keys. On other systems, the default is --self-update. Run"
    " the command again to upgrade.",
    settings=(FROM, SHA256, SELF_UPDATE, DRY_RUN),
    exit_codes={
        ExitCode.INVALID: "a value is invalid, or the file cannot be read",
        ExitCode.DEPENDENCY: "the download failed or that restic is not supported, and nothing was changed",
        ExitCode.UNPROVEN: "the checksum does not match, and nothing was changed",
    },
    data="hasteward_commands.install_restic.request:InstalledResticData",
    examples=("hasteward install-restic", "hasteward install-restic --self-update"),
    without_file=True,
)
