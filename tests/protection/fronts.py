"""What each front says, as the codes of its reasons. A mail has none, so it counts by their summaries."""

from __future__ import annotations

import asyncio
import html
import io
import json
import re
import subprocess
import time
from collections.abc import Iterable
from contextlib import redirect_stdout, suppress
from typing import Any

import requests
from fast_operator import FastOperator
from local_servers import free_port
from metric_samples import parse_samples
from receivers import Mailbox

from hasteward.app.execution import Execution
from hasteward.app.world import World
from hasteward.cli.catalog import Catalog
from hasteward.cli.inputs import Inputs
from hasteward.cli.main import main
from hasteward.config.resolve import resolve
from hasteward.config.setting import KnownSettings
from hasteward.ports.request import Confirmation
from hasteward_console.model.orders import Declarations
from hasteward_console.sites.operator import PublishedSite
from hasteward_console.sites.processes import Answer, Processes, Words

from .host import Host
from tests.console.support.running_console import started, tokens

Said = dict[str, set[str]]


def codes(reasons: Iterable[Any]) -> set[str]:
    return {reason["code"] for reason in reasons}


def reasons_of(status: Any) -> list[Any]:
    """Those of ``get status``, or else its error."""
    reasons = status["data"]["reasons"] if status["data"] else status["errors"]
    print(*reasons, sep="\n")
    assert bool(status["exitCode"]) == bool(reasons)
    return list(reasons)


def mailed(mailbox: Mailbox, reasons: Iterable[Any]) -> set[str]:
    """The reasons whose summary is in the last mail. If there are none, its subject."""
    if not mailbox.received:
        return set()
    print(mail := "\n".join(mailbox.received[-1]))
    told = codes(reason for reason in reasons if reason.get("summary", reason["message"]) in mail)
    return told or {mailbox.received[-1][0]}


def measured(metrics: str) -> set[str]:
    samples = parse_samples(metrics, "hasteward_needs_attention")
    return {sample.labels["code"] for sample in samples if sample.value == 1}


def on_host(host: Host) -> Said:
    """All but ``serve --local``."""
    reasons = reasons_of(host("get", "status"))
    return {
        "status": codes(reasons),
        "mail": mailed(host.mailbox, reasons),
        "metric": measured(host.printed("get", "status", "--output=prometheus")),
    }


def in_console(host: Host) -> set[str]:
    with started(host.environment, *tokens(host.folder)) as console:
        subjects = [*console.clusters().values(), console.get("/overview")]
        page = html.unescape(console.page("/"))
    reasons = [reason for subject in subjects for reason in subject["reasons"]]
    assert ("No cluster needs attention" in page) == (not reasons)
    assert not reasons or any(reason["summary"].lower() in page.lower() for reason in reasons)
    return codes(reasons)


def served(host: Host, expected: set[str]) -> set[str]:
    """The metric of a new ``serve --local``, once it has the `expected` codes, or in the end."""
    port, found, end = free_port(), set[str](), time.monotonic() + 200
    argv = host.argv("serve", "--local", f"--metrics-port={port}")
    with subprocess.Popen(argv, env=host.environment) as serve, requests.Session() as session:
        session.trust_env = False
        try:
            while not expected <= found and time.monotonic() < end:
                time.sleep(0.2)
                with suppress(requests.ConnectionError):
                    found = measured(session.get(f"http://127.0.0.1:{port}/metrics").text)
        finally:
            serve.terminate()
    return found


class InProcess(Processes):
    """The emulated Kubernetes has no address, so commands run in this process."""

    def __init__(self, world: World) -> None:
        super().__init__(())
        self.world = world

    def answer(self, *words: str) -> Any:
        with redirect_stdout(io.StringIO()) as output:
            main([*words, "--output=json"], self.world)
        return json.loads(output.getvalue())

    async def ask(self, words: Words, patience: float) -> Answer:
        return Answer(self.line(words), self.world.clock().now(), self.answer(*words)["data"])


def under_operator(site: FastOperator, mailbox: Mailbox) -> Said:
    world = World(entry_points=lambda: site.entries, kubernetes=lambda _: site.api, clock=lambda: site.clock)
    commands, run = InProcess(world), Execution("console", world, Confirmation())
    reasons = reasons_of(commands.answer("get", "status", "--all-namespaces"))
    catalog = Catalog(world.plugins)
    settings = resolve(catalog.settings_of("get status"), {}, {}, KnownSettings((), catalog.file_settings))
    console = PublishedSite(Inputs(settings, run), commands, Declarations(World().plugins().commands))
    asyncio.run(console.survey(whole=True))
    subjects = (console.overview, *console.overview.clusters)
    print(condition := site.condition("NeedsAttention"))
    line = r"(?P<summary>\w[^:\n]*) \((?P<code>\w+\.[\w-]+)\): (?P<message>.*)"
    named = [found.groupdict() for found in re.finditer(line, condition["message"])]
    assert condition["status"] == str(bool(named))
    return {
        "status": codes(reasons),
        "console": {reason.code for subject in subjects for reason in subject.reasons},
        "mail": mailed(mailbox, reasons + named),
        "metric": set(re.findall('code="(.*?)"', str(site.metric("needs_attention")))),
        "condition": codes(named),
    }
