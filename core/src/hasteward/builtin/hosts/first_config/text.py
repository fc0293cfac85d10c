"""The text output of `config init`."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.human import dry_run, facts
from hasteward.cli.paint import Paint
from hasteward.cli.render.hints import indented_hint

if TYPE_CHECKING:
    from hasteward.builtin.hosts.first_config.request import FirstConfigData


def first_config(data: FirstConfigData, paint: Paint) -> Iterable[str]:
    """What was written, and what the person has to do."""
    if data.dry_run:
        yield from (f"# {data.file}", *data.text.splitlines(), "")
    else:
        yield f"{paint.good('Wrote')} {data.file}"
        yield from facts(
            [
                *((one.name, one.about) for one in data.clusters),
                *((one, "a container") for one in data.containers),
            ]
        )
        yield f"Repository {'created' if data.created else 'found'} at {data.repository}"
    for one in data.clusters:
        if one.problem:
            yield f"{paint.bad(f'{one.name} cannot be backed up yet')}: {one.problem}"
            yield from indented_hint(one.hint)
            yield f"  hint: options go into [clusters.{one.name}], such as secret_file for --secret-file"
    if data.unlabelled:
        yield f"{paint.warn('Not backed up')}, in containers without a label: {', '.join(data.unlabelled)}"
    if data.dry_run:
        yield from dry_run(None, paint)
        return
    where = f" in {data.password_file}" if data.password_file else ""
    yield paint.bold(f"Keep the password{where} somewhere else too: without it, no backup can be read.")
    if data.status:
        yield "next: hasteward doctor"
    if data.containers or data.unlabelled:
        yield "next: hasteward get containers"
    if data.mail:
        yield "next: hasteward notify test"
    yield "next: hasteward timer install"
