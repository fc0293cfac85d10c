"""Forms of the answer, events, signals, completion, contributed commands."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from command_lines import COMMANDS, NOT_ON_FAKES, valid_arguments

from hasteward.cli.catalog import Catalog
from hasteward.cli.render.console import Console, OutputMode
from hasteward.cli.render.event_printer import EventPrinter
from hasteward.cli.render.heartbeat import Heartbeat
from hasteward.cli.render.progress import LineMeter, format_progress
from hasteward.domain.errors import RunFailed
from hasteward.domain.events import Progress
from hasteward_commands.about.json_schema import schema, with_schema
from hasteward_testing.clock import VirtualClock

pytestmark = pytest.mark.no_cover

STAMP = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{3})?Z")
HEAD = ("schemaVersion", "command", "runId", "success", "exitCode", "timestamp", "durationMs")


def test_jsonl_is_events_and_then_the_result(cli: Any, there: tuple[str, ...]) -> None:
    done = cli("backup", *there, "--output", "jsonl")

    *events, result = done.lines
    assert [event["type"] for event in events] == [
        "step",
        "plan",
        "warning",
        "progress",
        "progress",
        "step",
        "progress",
        "phase",
        "step",
    ]
    for event in events:
        assert STAMP.fullmatch(event["ts"])
        assert event["command"] == "backup"
        assert event["run"] == result["runId"]
        assert re.fullmatch("[0-9a-f]{16}", event["run"])
    assert result["type"] == "result"
    assert result["success"] is True
    assert result["warnings"] == [{"code": "toy.worn", "message": "the toy is worn"}]
    assert done.err == ""


def test_jsonl_also_ends_with_the_result_after_a_failure(cli: Any, there: tuple[str, ...]) -> None:
    cli.toy.trouble = ZeroDivisionError()

    done = cli("backup", *there, "--output", "jsonl")

    assert done.lines[-1]["type"] == "result"
    assert done.lines[-1]["exitCode"] == done.code == 1
    assert len(done.err.splitlines()) == 2


def test_json_is_one_document_with_the_whole_head(cli: Any, there: tuple[str, ...]) -> None:
    envelope = cli("backup", *there, "--output", "json").envelope

    assert tuple(envelope)[: len(HEAD)] == HEAD
    assert envelope["schemaVersion"] == "v1alpha1"
    assert STAMP.fullmatch(envelope["timestamp"])
    assert envelope["errors"] == []


# serve answers only when it is stopped
@pytest.mark.parametrize("command", sorted(set(with_schema(Catalog())) - NOT_ON_FAKES - {"serve", "worker"}))
def test_the_schema_describes_the_answer(
    command: str, cli: Any, there: tuple[str, ...], tmp_path: Path
) -> None:
    if command == "init":
        cli.repository.exists = False
    else:
        cli("backup", *there)
    if command == "repair":
        cli.machine.harm("stopped", "box-3")

    envelope = cli(*valid_arguments(command, there, tmp_path), "--output", "json").envelope

    document = schema(command)
    assert set(envelope) == set(document["properties"]) == set(document["required"])
    data = document["$defs"]["Data"]
    # a field that was added later is not required, so that older answers stay valid
    assert set(envelope["data"]) == set(data["properties"]) >= set(data["required"])
    for name, value in envelope["data"].items():
        reference = data["properties"][name].get("items", {}).get("$ref")
        if reference and value:
            item = document["$defs"][reference.rpartition("/")[2]]
            assert set(value[0]) == set(item["properties"])
        assert re.fullmatch("[a-z][A-Za-z]*", name)


@pytest.mark.parametrize("command", COMMANDS)
def test_json_is_alone_on_standard_output(
    command: str, cli: Any, there: tuple[str, ...], tmp_path: Path
) -> None:
    cli("backup", *there)

    done = cli(*valid_arguments(command, there, tmp_path), "--output", "json")

    assert json.loads(done.out)["command"] == command


def test_progress_without_a_terminal_is_a_line_every_ten_seconds() -> None:
    said: list[str] = []
    now = 0.0

    def monotonic() -> float:
        return now

    meter = LineMeter(said.append, monotonic)
    for second in range(31):
        now = float(second)
        meter.update(Progress("dump", second << 20, 40 << 20))

    assert said == [
        "dump: 10.0 MiB of about 40.0 MiB, 25 %, 1.0 MiB/s, 30.0 s left",
        "dump: 20.0 MiB of about 40.0 MiB, 50 %, 1.0 MiB/s, 20.0 s left",
        "dump: 30.0 MiB of about 40.0 MiB, 75 %, 1.0 MiB/s, 10.0 s left",
    ]


def test_the_last_estimate_of_a_phase_is_kept(capsys: pytest.CaptureFixture[str]) -> None:
    clock = VirtualClock()
    journal = EventPrinter(
        Console(OutputMode.JSONL), "backup", "0" * 16, now=clock.now, monotonic=clock.monotonic
    )
    for event in (Progress("dump", 0, 20), Progress("dump", 10), Progress("other", 5)):
        journal.emit(event)
        clock.sleep(5)

    assert [json.loads(line)["about"] for line in capsys.readouterr().out.splitlines()] == [20, 20, None]


def test_the_time_left_of_a_share_counts_from_its_start_whatever_was_printed_since() -> None:
    clock, said = VirtualClock(), []
    meter = LineMeter(said.append, clock.monotonic)
    meter.update(Progress("restore", 0, 900, 0.0))
    clock.sleep(30)
    meter.close()
    meter.update(Progress("restore", 900, 900, 0.75))

    assert said == ["restore: 900 B, 75 % of the work, 10.0 s left"]


def test_a_message_does_not_distort_the_speed() -> None:
    clock, lines = VirtualClock(), []
    meter = LineMeter(lines.append, clock.monotonic)
    for done in (0, 100, 200):
        meter.update(Progress("dump", done))
        meter.close()
        clock.sleep(10)

    assert lines == ["dump: 100 B read, 10 B/s, 10.0 s", "dump: 200 B read, 10 B/s, 20.0 s"]


def test_an_estimate_that_was_exceeded_is_not_shown() -> None:
    assert (
        format_progress(Progress("dump", 5, 4), 5.0)
        == format_progress(Progress("dump", 5), 5.0)
        == "5 B read, 1 B/s, 5.0 s"
    )


def test_no_time_is_predicted_from_the_first_bytes_or_the_first_seconds() -> None:
    assert format_progress(Progress("dump", 180, 65 << 20), 10.0) == "180 B of about 65.0 MiB, 0 %, 18 B/s"
    assert format_progress(Progress("restore", 180, share=0.0001), 10.0) == "180 B, 0 % of the work"
    assert format_progress(Progress("dump", 100, 200), 1.0) == "100 B of about 200 B, 50 %, 100 B/s"
    assert format_progress(Progress("dump", 100, 200), 0.00001) == "100 B of about 200 B, 50 %"
    assert format_progress(Progress("job", 0), 12.0) == "waiting for the first data, 12.0 s"


def test_verbose_shows_the_run_the_settings_and_the_time(cli: Any, there: tuple[str, ...]) -> None:
    err = cli("backup", *there, "-v").err

    assert "] cluster = box   (from --cluster)" in err
    assert "] restic_password = ***   (from RESTIC_PASSWORD)" in err
    assert "sesame" not in err
    assert re.search(r"^\[ +0\.000\] run [0-9a-f]{16}: hasteward backup$", err, re.MULTILINE)


def in_a_terminal(script: str, tmp_path: Path, typed: bytes = b"") -> tuple[int, str, str]:
    """Run with standard error and input on a terminal; exit status, standard output, terminal."""
    import pty

    ours, theirs = pty.openpty()
    process = subprocess.Popen(
        [sys.executable, "-c", script],
        stdin=theirs,
        stdout=subprocess.PIPE,
        stderr=theirs,
        env={"PATH": os.environ["PATH"], "HOME": str(tmp_path), "TERM": "xterm"},
    )
    os.close(theirs)
    os.write(ours, typed)
    out, _ = process.communicate(timeout=30)
    seen = b""
    while True:
        try:
            piece = os.read(ours, 65536)
        except OSError:
            break
        if not piece:
            break
        seen += piece
    os.close(ours)
    return process.returncode, out.decode(), seen.decode()


METER = """
import time
from hasteward.cli.render.console import Console, OutputMode
from hasteward.cli.render.event_printer import EventPrinter
from hasteward.domain.events import PhaseStarted, Progress, Warned
from datetime import datetime, UTC
now, monotonic = (lambda: datetime.now(UTC)), time.monotonic
journal = EventPrinter(Console(OutputMode.HUMAN), "backup", "0" * 16, now=now, monotonic=monotonic)
for done in range(5):
    journal.emit(Progress("export", done << 30, 8 << 30))
    time.sleep(0.15)
journal.emit(Progress("dump", 3 << 30, 9 << 30))
journal.emit(Warned("w", "look"))
journal.close()
print("answer")
"""

ASK = """
import sys
from hasteward.cli.session import Session
from hasteward.cli.shared import BASIC, SHARED, YES
from hasteward.config.resolve import resolve
from hasteward.domain.errors import Refused
from hasteward.domain.plan import Plan, Step
settings = resolve([YES, *BASIC], {}, {}, SHARED)
session = Session("restore", settings, arguments={})
try:
    print(session.execution.approve(Plan("swap", (Step("swap"),), ("the old data",))))
except Refused as error:
    print(error.code)
"""


def test_progress_on_a_terminal_is_live_and_removed_at_the_end(tmp_path: Path) -> None:
    code, out, seen = in_a_terminal(METER, tmp_path)

    assert code == 0, seen
    assert out == "answer\n"
    assert "4.0 GiB of about 8.0 GiB" in seen
    assert "dump: 3.0 GiB read, " in seen, "the size on disk is not the total of a dump"
    assert "warning:" in seen


WAIT = """
import termios, time
from datetime import datetime
from hasteward.cli.render.console import Console, OutputMode
from hasteward.cli.render.event_printer import EventPrinter
console = Console(OutputMode.HUMAN)
printer = EventPrinter(console, "backup", "", now=datetime.now, monotonic=lambda: time.monotonic() * 100)
printer.start_heartbeat()
printer.show_activity("opening the repository")
time.sleep(1)
modes = termios.tcgetattr(0)
modes[3] &= ~termios.ECHO
termios.tcsetattr(0, termios.TCSANOW, modes)
printer.show_activity("asking for a password")
time.sleep(0.5)
printer.close()
"""


def test_a_terminal_shows_a_wait_but_not_over_a_password_question(tmp_path: Path) -> None:
    code, _, seen = in_a_terminal(WAIT, tmp_path)

    assert code == 0, seen
    assert "backup: opening the repository, " in seen
    assert "asking" not in seen


def test_a_pipe_gets_a_line_after_30_silent_seconds_then_one_a_minute(
    capsys: pytest.CaptureFixture[str],
) -> None:
    clock, console = VirtualClock(), Console(OutputMode.HUMAN)
    meter = LineMeter(console.note, clock.monotonic)
    heartbeat = Heartbeat(console, meter, "backup", clock.monotonic)
    meter.update(Progress("dump", 900))
    heartbeat.follow(Progress("dump", 900))
    for second in range(171):
        if second == 140:
            console.note("a message")
        heartbeat.beat()
        clock.sleep(1)

    assert capsys.readouterr().err.splitlines() == [
        "dump: 900 B read, 30 B/s, 30.0 s, unchanged for 30.0 s",
        "dump: 900 B read, 10 B/s, 1 min 30 s, unchanged for 1 min 30 s",
        "a message",
        "dump: 900 B read, 5 B/s, 2 min 50 s, unchanged for 2 min 50 s",
    ]


def test_a_wait_for_the_first_data_has_one_clock(capsys: pytest.CaptureFixture[str]) -> None:
    clock, console = VirtualClock(), Console(OutputMode.HUMAN)
    meter = LineMeter(console.note, clock.monotonic)
    heartbeat = Heartbeat(console, meter, "backup", clock.monotonic)
    meter.update(Progress("dump", 0))
    heartbeat.follow(Progress("dump", 0))
    clock.sleep(30)

    heartbeat.beat()

    assert capsys.readouterr().err == "dump: waiting for the first data, 30.0 s\n"


@pytest.mark.parametrize(("typed", "answer"), [(b"yes\n", "True"), (b"y\n", "gate.yes"), (b"\n", "gate.yes")])
def test_on_a_terminal_the_user_is_asked(typed: bytes, answer: str, tmp_path: Path) -> None:
    _, out, seen = in_a_terminal(ASK, tmp_path, typed)

    assert out == f"{answer}\n"
    assert "replaces:" in seen
    assert 'Type "yes"' in seen


def test_people_read_times_in_utc_and_scripts_as_they_are(
    cli: Any, there: tuple[str, ...], capsys: pytest.CaptureFixture[str]
) -> None:
    said = "seen 2026-11-21T13:39:15.25+02:00 (no time: 2026-13-21T11:39:15Z, old_20261121T113929Z_app)"
    read = "seen 2026-11-21 11:39:15 UTC (no time: 2026-13-21T11:39:15Z, old_20261121T113929Z_app)"
    cli.toy.trouble = RunFailed(said)

    done = cli("backup", *there, "--output", "json")

    assert f"error: {read}" in done.err
    assert done.envelope["errors"][0]["message"] == said
    for mode, printed in ((OutputMode.HUMAN, read), (OutputMode.JSON, said)):
        Console(mode).answer([said])
        assert capsys.readouterr().out == printed + "\n"


def test_completion_scripts_are_printed(cli: Any) -> None:
    for shell in ("bash", "zsh", "fish"):
        done = cli("completion", shell)
        assert done.code == 0
        assert "_HASTEWARD_COMPLETE" in done.out
        assert done.err == ""


def complete(words: str) -> list[str]:
    """What the shell would be offered for the last word."""
    environment = os.environ | {
        "_HASTEWARD_COMPLETE": "complete_bash",
        "COMP_WORDS": words,
        "COMP_CWORD": str(len(words.split(" ")) - 1),
    }
    done = subprocess.run(
        [sys.executable, "-m", "hasteward.cli.main"],
        env=environment,
        capture_output=True,
        text=True,
        check=False,
        timeout=30,
    )
    assert done.stderr == ""
    return done.stdout.split()


def test_completion_knows_commands_flags_and_values() -> None:
    assert "backup" in complete("hasteward ba")
    assert complete("hasteward get b") == ["backups"]
    assert "--backups-path" in complete("hasteward backup --ba")
    assert complete("hasteward triage --output js") == ["json", "jsonl"]


@pytest.fixture
def toy_commands(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    text = (
        "calls = []\n"
        "def extra(arguments):\n"
        "    calls.append(arguments)\n"
        "    print('extra', *arguments)\n"
        "    if arguments[0] == 'leave':\n"
        "        raise SystemExit(arguments[1] if len(arguments) > 1 else None)\n"
        "    return int(arguments[0])\n"
    )
    (tmp_path / "toy_commands.py").write_text(text)
    monkeypatch.syspath_prepend(str(tmp_path))
    yield
    sys.modules.pop("toy_commands", None)


@pytest.mark.usefixtures("toy_commands")
def test_a_command_of_a_plugin_gets_its_arguments_as_they_are(cli: Any) -> None:
    done = cli("extra", "7", "--output", "-x", "--help", "--", "-n")

    assert done.code == 7
    assert done.out == "extra 7 --output -x --help -- -n\n"


@pytest.mark.usefixtures("toy_commands")
def test_a_command_of_a_plugin_may_exit_like_a_python_program(cli: Any) -> None:
    assert cli("extra", "leave").code == 0
    done = cli("extra", "leave", "it is raining")
    assert (done.code, done.err) == (1, "error: it is raining\n")


def test_a_command_of_a_plugin_that_cannot_be_loaded_is_one_error(cli: Any) -> None:
    done = cli("extra", "7")

    assert done.code == 3
    assert done.err.startswith("error: the command 'extra' of a plugin cannot be loaded")


@pytest.mark.usefixtures("toy_commands")
def test_a_plugin_is_loaded_only_when_its_command_is_used(cli: Any) -> None:
    cli("--help")
    cli("engines")

    assert "toy_commands" not in sys.modules


@pytest.mark.no_cover  # a signal handler that raises inside the tracer leaves its lock held
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT, signal.SIGHUP])
def test_after_a_signal_the_run_cleans_up_and_ends_with_130(
    number: signal.Signals, cli: Any, there: tuple[str, ...]
) -> None:
    before = signal.getsignal(number)
    cli.toy.trouble = lambda: os.kill(os.getpid(), number)

    done = cli("backup", *there, "--output", "json")

    assert done.code == 130
    assert done.envelope["errors"][0]["code"] == "run.interrupted"
    assert f"error: stopped by {number.name}" in done.err
    assert cli.repository.listed == []
    (lease,) = (body for key, body in cli.kubernetes.objects.items() if key[0].startswith("leases"))
    assert lease["spec"]["holderIdentity"] == "", "it was given back"
    assert signal.getsignal(number) is before


STUBBORN = """
import sys, time
from hasteward.cli.signals import handling_signals
with handling_signals():
    try:
        print("ready", flush=True)
        time.sleep(60)
    except KeyboardInterrupt:
        print("cleaning", flush=True)
        time.sleep(600)
"""


def test_a_second_signal_ends_it_at_once() -> None:
    with subprocess.Popen([sys.executable, "-c", STUBBORN], stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == "ready\n"
        process.send_signal(signal.SIGTERM)
        assert process.stdout.readline() == "cleaning\n"
        process.send_signal(signal.SIGTERM)
        assert process.wait() == -signal.SIGTERM


def test_a_closed_pipe_causes_no_traceback() -> None:
    done = subprocess.run(
        ["/bin/sh", "-c", f"{sys.executable} -m hasteward.cli.main config show | true"],
        capture_output=True,
        text=True,
        check=False,
        timeout=30,
    )

    assert "Traceback" not in done.stderr
    assert "Exception ignored" not in done.stderr
