"""Print the JSON answer."""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Any

from hasteward.app.output.document import dumps
from hasteward.app.output.results import Envelope
from hasteward.cli.render.console import Console, OutputMode


def print_envelope(console: Console, envelope: Envelope) -> None:
    """Print one document, or with JSON lines, one line of type ``result``."""
    if console.mode is OutputMode.JSONL:
        console.answer([dumps(envelope, lead={"type": "result"})])
    elif console.mode is OutputMode.YAML:
        # hide secrets in the JSON first: YAML may quote or escape them so that they no longer match
        document = json.loads(console.clean(dumps(envelope)))
        console.answer(_yaml(document))
    else:
        console.answer([dumps(envelope, indent=2)])


def _yaml(document: Any) -> Iterable[str]:
    import yaml

    text: str = yaml.safe_dump(document, sort_keys=False, width=2**16, explicit_start=True)
    return text.splitlines()
