"""The commands of the pages in docs/databases, divided by where a test can run them."""

from __future__ import annotations

import re
from pathlib import Path

from pages import Step, steps

ROOT = Path(__file__).parents[2]
#: The sections whose commands need Kubernetes. A command in any other section is run on a host.
_IN_KUBERNETES = {
    "Galera and mariadb-operator",
    "Kubernetes",
    "Kubernetes pods",
    "Percona, Crunchy, Zalando and other operators",
}
#: It needs Docker Compose and the built image.
_NOT_RUN = {"Run hasteward in a container"}


def read(page: str) -> str:
    """Return the text of a page, whose path is relative to the project's root."""
    return (ROOT / page).read_text(encoding="utf-8")


def host_steps(page: str) -> list[Step]:
    """Return the commands of a page that run without Kubernetes."""
    elsewhere = _IN_KUBERNETES | _NOT_RUN
    return [step for heading, step in _steps_by_section(page) if heading not in elsewhere]


def kubernetes_steps(page: str) -> list[Step]:
    """Return the commands of a page that need Kubernetes."""
    return [step for heading, step in _steps_by_section(page) if heading in _IN_KUBERNETES]


def _steps_by_section(page: str) -> list[tuple[str, Step]]:
    sections = re.split(r"^##+ ", read(page), flags=re.MULTILINE)
    return [(section.partition("\n")[0], step) for section in sections for step in steps(section)]
