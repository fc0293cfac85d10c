"""Runs one point of the fault table on the lab: real servers, real restic, the real command line."""

from __future__ import annotations

import gzip
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from fault_sweep import points as table
from fault_sweep.gates import ApiProxy, Gate, LockGate, StoreGate, StreamGate, has_port, processes, wait_for
from fault_sweep.rest_server import Sender
from hasteward_restic.known_repositories import default_state_file

WHERE = ("-e", "cnpg", "-c", "pg", "-n", "db")
PASSWORD = "correct horse battery"
TOOLS = Path(__file__).parents[3] / ".tools" / "bin"
#: A substring that identifies the command of each exec.
MATCH = {
    "dump": "pg_dump --no-owner --no-privileges --encoding=UTF8 -d dbname='app'",
    "load": "synchronous_commit=off",
    "swap": "-swap ",
}
CONTENT = "CREATE TABLE t AS SELECT n, md5(n::text) AS m FROM generate_series(1, 1500) n"
DAMAGE = "UPDATE t SET m = 'damaged' WHERE n % 5 = 0"
FINGERPRINT = "SELECT count(*), md5(string_agg(m, ',' ORDER BY n)) FROM t"
OURS = "SELECT count(*) FROM pg_database WHERE datname LIKE 'hasteward_new%'"
VERBS: dict[str, tuple[str, ...]] = {
    "backup": (),
    "restore": ("--database", "app", "--yes", "--no-keep-old"),
    "export": ("-o", "export.sql.gz", "--force"),
}
#: The HTTP requests that identify each repository call; every restic run starts with GET config.
STEPS: dict[tuple[str, str], tuple[tuple[str, str, int], ...]] = {
    ("backup", "open"): (("GET", "config", 1),),
    # The first lock is that with which the opening looks for a prune.
    ("backup", "save"): (("DELETE", "locks", 1), ("POST", "locks", 1)),
    ("backup", "manifest"): (("POST", "snapshots", 1),),
    ("backup", "commit"): (("POST", "snapshots", 2),),
    ("restore", "open"): (("GET", "config", 1),),
    ("restore", "snapshots"): (("GET", "config", 1),),
    ("restore", "manifest"): (("GET", "config", 1),),
    ("restore", "read"): (("GET", "data", 1),),
}
#: The restic that makes each call, by its command line. A reader runs several at once, in no fixed order.
READERS = {
    ("restore", "snapshots"): re.compile(r" snapshots "),
    ("restore", "manifest"): re.compile(r" dump .*\.manifest\.json "),
    ("restore", "read"): re.compile(r" dump .*\.sql "),
}
STATUS = {"500": 500, "403": 403, "full": 507}
STALL_SECONDS = "4"


@dataclass
class Done:
    code: int
    err: str


class Forks:
    """Starts runs in forks of one loaded process; see prefork.py."""

    def __init__(self) -> None:
        self._server = subprocess.Popen(
            [sys.executable, str(Path(__file__).with_name("prefork.py"))],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )

    def _ask(self, document: dict[str, Any]) -> dict[str, int]:
        assert self._server.stdin is not None
        assert self._server.stdout is not None
        self._server.stdin.write(json.dumps(document) + "\n")
        self._server.stdin.flush()
        answer: dict[str, int] = json.loads(self._server.stdout.readline())
        return answer

    def start(
        self,
        argv: list[str],
        environment: dict[str, str],
        folder: Path,
        clock: Any,
        apart: Sequence[str] = (),
    ) -> int:
        """Start a run in `folder`, and return its PID. Its output goes to the files ``out`` and ``err``.

        Short commands that contain a text of `apart` get an exec of their own.
        """
        request = {
            "argv": argv,
            "environment": environment,
            "clock": clock,
            "apart": list(apart),
            "folder": str(folder),
            "out": str(folder / "out"),
            "err": str(folder / "err"),
        }
        return self._ask(request)["pid"]

    def wait(self, pid: int, seconds: float = 90) -> int:
        """Return the exit status of a run, which is killed if it has not ended after `seconds`."""
        kill_timer = threading.Timer(seconds, os.kill, (pid, signal.SIGKILL))
        kill_timer.start()
        try:
            return self._ask({"wait": pid})["status"]
        finally:
            kill_timer.cancel()
            kill_timer.join()

    def stop(self) -> None:
        assert self._server.stdin is not None
        assert self._server.stdout is not None
        self._server.stdin.close()
        self._server.wait()
        self._server.stdout.close()


@dataclass
class LabWorld:
    """The lab and a repository behind a fault-injecting REST backend, with one fault at a time."""

    lab: Any
    backend: Any
    forks: Forks
    folder: Path
    pristine: Path
    environment: dict[str, str]
    #: the database's rows at backup time, and after the damage
    content: str = ""
    damaged: str = ""
    #: the stored file, and the length of the section that is loaded
    whole: bytes | None = None
    load_bytes: int = 0
    clock: dict[str, Any] | None = None
    #: environment overrides for the faulty run only
    changed: dict[str, str] = field(default_factory=dict)
    #: `act` is called while the run is held at `gate`
    gate: Gate | None = None
    act: Callable[[int], None] | None = None
    #: API faults that never fired, which would make the test vacuous
    missed: list[Any] = field(default_factory=list)
    #: cleanup steps, in order
    afterwards: list[Callable[[], None]] = field(default_factory=list)

    # -- running

    def run(self, verb: str, *extra: str) -> Done:
        """Run a command to its end; if a gate is set, call `act` when the run reaches it."""
        cluster_flags = () if verb == "get backups" else WHERE
        argv = [*verb.split(), *cluster_flags, *VERBS.get(verb, ()), *extra]
        if self.backend.accident is not None:
            # A machine that remembers a snapshot would open the repository by listing it.
            state = default_state_file(self.environment)
            assert state is not None
            shutil.rmtree(state.with_name("witnesses"), ignore_errors=True)
        pid = self.forks.start(
            argv, self.environment | self.changed, self.folder, self.clock, list(MATCH.values())
        )
        try:
            if self.gate is not None and self.act is not None:
                self.gate.reached()
                self.act(pid)
                self.gate.release()
        except BaseException:
            os.kill(pid, signal.SIGKILL)
            if self.gate is not None:
                self.gate.release()
            raise
        finally:
            code = self.forks.wait(pid)
        return Done(code, (self.folder / "err").read_text())

    def prepare(self) -> None:
        """Fill the database, take one good backup, and record its content."""
        self.sql(CONTENT, "app")
        self.content = self.live()
        done = self.run("backup", "--output", "json")
        assert done.code == 0, done.err
        backup = json.loads((self.folder / "out").read_text())["data"]
        manifest_path = f"/{backup['path']}.manifest.json"
        manifest = subprocess.run(
            ["restic", "-r", self.backend.url, "dump", backup["manifest"], manifest_path],
            env=self.environment,
            capture_output=True,
            check=True,
        )
        sections = json.loads(manifest.stdout)["sections"]
        self.load_bytes = next(
            section["length"]
            for section in sections
            if (section["kind"], section["name"]) == ("database", "app")
        )
        assert self.run("export").code == 0
        self.whole = self.exported()
        shutil.copytree(self.backend.root, self.pristine)

    def backup_data(self) -> list[dict[str, Any]]:
        """Return the backups that `get backups` lists."""
        done = self.run("get backups", "--output", "json")
        assert done.code == 0, done.err
        listed: list[dict[str, Any]] = json.loads((self.folder / "out").read_text())["data"]["backups"]
        return listed

    @property
    def snapshots(self) -> int:
        return sum(1 for _ in self.backend.names("snapshots"))

    @property
    def target(self) -> Path:
        return self.folder / "export.sql.gz"

    def exported(self) -> bytes | None:
        return gzip.decompress(self.target.read_bytes()) if self.target.exists() else None

    def live(self) -> str:
        """Return the fingerprint of the rows that are in the database now."""
        return str(self.lab.psql(self.lab.primary, FINGERPRINT, "app"))

    def sql(self, text: str, database: str = "postgres") -> str:
        return str(self.lab.psql(self.lab.primary, text, database))

    def reset(self) -> None:
        """Reset the repository to its one good backup."""
        shutil.rmtree(self.backend.root)
        shutil.copytree(self.pristine, self.backend.root)
        self.target.unlink(missing_ok=True)

    # -- the fault

    def arm(self, point: table.Point) -> list[str]:
        """Inject the fault; returns extra arguments for the run."""
        # An export makes the same repository calls as a restore.
        verb = "restore" if point.verb == "export" else point.verb
        match point.injection:
            case table.Frame():
                self._arm_frame(point.injection)
            case table.Dies(status, lie):
                damage = "false" if lie else ""
                self.lab.add_fault("exit", command=MATCH["dump"], code=status, after=3000, damage=damage)
            case table.Api(call, code):
                self._arm_api(call, code)
            case table.Store(call, trouble):
                self._arm_store(verb, call, trouble)
            case table.Signal():
                self._arm_signal(verb, point.injection)
            case table.Clock(seconds, moment, asleep):
                self.clock = {"match": MATCH[moment], "seconds": seconds, "asleep": asleep}
            case table.Gone(what, moment):
                self._arm_gone(what, moment)
        may_stall = not isinstance(point.injection, table.Api | table.Dies | table.Clock)
        return ["--stall-timeout", STALL_SECONDS if may_stall else "30"]

    def _arm_frame(self, frame: table.Frame) -> None:
        fault: dict[str, Any] = {"command": MATCH[frame.stream], "stream": frame.channel}
        if frame.channel != "stdin":
            self.lab.add_fault("frames", damage=frame.damage, place=frame.place, **fault)
            return
        offset = {"first": 0, "middle": self.load_bytes // 2, "last": self.load_bytes - 1}[frame.place]
        kinds = {"abort": "cut", "stall": "stall", "flip": "flip"}
        if frame.damage in kinds:
            self.lab.add_fault(kinds[frame.damage], after=offset, **fault)
        else:
            self.lab.add_fault("frames", damage=frame.damage, after=offset, **fault)

    def _arm_api(self, call: str, code: int) -> None:
        match call.split("."):
            case ["exec", stream]:
                self.lab.add_fault("http", command=MATCH[stream], code=code)
            case ["cluster", _]:
                self.lab.add_fault("http", verb="get", resource="clusters", code=code)
            case ["lease", "get"]:
                self.lab.add_fault("http", verb="get", resource="leases", name="hasteward-cnpg-pg", code=code)
            case ["lease", which]:
                nth = 1 if which == "take" else 2
                self.lab.add_fault(
                    "http", verb="update", resource="leases", name="hasteward-cnpg-pg", nth=nth, code=code
                )

    def _arm_store(self, verb: str, call: str, trouble: str) -> None:
        if trouble in {"flip", "short", "lost"}:
            self._corrupt_largest_pack(trouble)
        elif trouble in {"missing", "replaced"}:
            self.changed["PATH"] = str(self.folder / trouble) + ":/usr/bin:/bin"
        elif trouble == "no repository":
            self.backend.root.joinpath("config").unlink()
        elif trouble == "wrong password":
            (self.folder / "wrong").write_text("not this one")
            self.changed["RESTIC_PASSWORD_FILE"] = str(self.folder / "wrong")
        elif trouble == "locked":
            self._lock_repository()
        elif trouble == "killed":
            self.gate = self._gate_at(verb, call)
            self.act = lambda _pid: self._signal_restic(signal.SIGKILL, verb, call)
        else:
            # Code 0 means no response, which causes a timeout.
            self.backend.strike(
                *STEPS[verb, call], code=STATUS.get(trouble, 0), sender=self._sender(verb, call)
            )

    def _corrupt_largest_pack(self, damage: str) -> None:
        pack = max(self.backend.names("data"), key=lambda path: path.stat().st_size)
        content = bytearray(pack.read_bytes())
        if damage == "lost":
            pack.unlink()
            return
        if damage == "short":
            del content[-100:]
        else:
            content[len(content) // 2] ^= 1
        pack.write_bytes(content)

    def _lock_repository(self) -> None:
        """Hold the repository's lock with a stopped prune."""
        held = self.backend.strike(("POST", "locks", 1), ("GET", "index", 1))
        environment = self.environment | {"RESTIC_REPOSITORY": self.backend.url}
        prune = subprocess.Popen(
            ["restic", "prune"], env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
        )
        assert held.reached.wait(20)
        prune.send_signal(signal.SIGSTOP)

        def finish_prune() -> None:
            # Let the prune finish: killing it would leave a stale lock that is not the run's fault.
            prune.send_signal(signal.SIGCONT)
            prune.wait(60)

        self.afterwards.append(finish_prune)
        self.backend.calm()

    def _restics(self) -> dict[int, list[str]]:
        running = processes(self.backend.url)
        return {pid: arguments for pid, arguments in running.items() if arguments[0].endswith("restic")}

    def _restics_at(self, verb: str, call: str) -> set[int]:
        """Return the running restics that make this call."""
        restics = self._restics()
        if reader := READERS.get((verb, call)):
            return {pid for pid, arguments in restics.items() if reader.search(" ".join(arguments))}
        saving_manifest = {
            pid
            for pid, arguments in restics.items()
            if any("manifest.json" in argument for argument in arguments)
        }
        preferred = saving_manifest if call == "manifest" else set(restics) - saving_manifest
        return preferred or set(restics)

    def _sender(self, verb: str, call: str) -> Sender | None:
        if (verb, call) not in READERS:
            return None
        return lambda port: any(has_port(pid, port) for pid in self._restics_at(verb, call))

    def _signal_restic(self, number: int, verb: str, call: str) -> None:
        chosen = self._restics_at(verb, call)
        assert chosen, "no restic is at work"
        for pid in chosen:
            os.kill(pid, number)
        if isinstance(self.gate, StoreGate):
            # Wait for its exit; if the gate opened at once, it could finish before handling the signal.
            wait_for(lambda: not chosen & set(self._restics()), "the end of a restic that got a signal")

    def _signal_helper(self, number: int) -> None:
        """Signal restic's helper, which may start only after the dump is already waiting for its lock."""

        def helpers() -> list[int]:
            running = processes(self.backend.url)
            with_script = [
                pid
                for pid, arguments in running.items()
                if any("read -r w" in argument for argument in arguments)
            ]
            # restic itself also has the helper's script among its arguments.
            return [pid for pid in with_script if not running[pid][0].endswith("restic")]

        wait_for(helpers, "a helper of restic's")
        for pid in helpers():
            os.kill(pid, number)

    def _signal_in_pod(self, number: int, pattern: str) -> None:
        script = (
            f'for p in /proc/[0-9]*; do case "$(tr "\\0" " " <$p/cmdline 2>/dev/null)" in'
            f" {pattern}) kill -{number} ${{p#/proc/}} && echo struck;; esac; done"
        )
        argv = ["sh", "-c", script]
        wait_for(lambda: b"struck" in self.lab.exec(self.lab.primary, argv).stdout, pattern)

    def _gate_at(self, verb: str, moment: str) -> Gate:
        match moment:
            case "dump":
                return LockGate(self.lab)
            case "load":
                return StreamGate(self.lab, command=MATCH["load"], stream="stdin", after=self.load_bytes // 2)
            case "swap":
                return StreamGate(self.lab, command=MATCH["swap"], stream="stdin")
            case _:
                return StoreGate(self.backend, *STEPS[verb, moment], sender=self._sender(verb, moment))

    def _arm_signal(self, verb: str, point: table.Signal) -> None:
        number = signal.Signals[point.signal]
        # During a restore, restic can only be held at a read from the store.
        moment = "read" if (verb, point.process) == ("restore", "restic") else point.moment
        self.gate = self._gate_at(verb, moment)
        match point.process:
            case "hasteward":
                self.act = lambda pid: os.kill(pid, number)
            case "restic":
                self.act = lambda _pid: self._signal_restic(number, verb, moment)
            case "helper":
                self.act = lambda _pid: self._signal_helper(number)
            case "producer":
                self.act = lambda _pid: self._signal_in_pod(number, "pg_dump\\ *")
            case _:
                self.act = lambda _pid: self._signal_in_pod(number, "psql\\ *hasteward_new*")

    def _arm_gone(self, what: str, moment: str) -> None:
        if what == "kubelet":
            stream = "stdin" if moment == "load" else "stdout"
            after = self.load_bytes // 2
            self.lab.add_fault("orphan", command=MATCH[moment], stream=stream, after=after)
            return
        self.afterwards.append(self.lab.wait_ready)
        if what == "api":
            self._connect_through_proxy(shut=moment == "open")
            if moment == "open":
                return
        self.gate = self._gate_at("", moment)
        pod = self.lab.primary
        match what:
            case "pod":
                self.act = lambda _pid: self.lab.delete_pod(pod, grace=0)
            case "container":
                self.act = lambda _pid: self.lab.kill(pod)
            case _:
                self.act = lambda _pid: self.proxy.shut()

    def _connect_through_proxy(self, *, shut: bool) -> None:
        port = self.lab.state.load_config().port
        self.proxy = ApiProxy(port)
        kubeconfig = self.folder / "door.yaml"
        kubeconfig.write_text(self.lab.kubeconfig.read_text().replace(f":{port}", f":{self.proxy.port}"))
        self.changed["KUBECONFIG"] = str(kubeconfig)
        self.afterwards.append(self.proxy.shut)
        if shut:
            self.proxy.shut()

    def disarm(self) -> None:
        """Remove the fault, but not its effects."""
        self.missed = [fault for fault in self.lab.faults() if not fault["met"]]
        self.lab.clear_faults()
        self.backend.calm()
        self.clock, self.gate, self.act = None, None, None
        self.changed.clear()
        while self.afterwards:
            self.afterwards.pop()()
        if not (self.backend.root / "config").exists():
            shutil.copy(self.pristine / "config", self.backend.root / "config")
        for pack in (self.pristine / "data").glob("*/*"):
            shutil.copy(pack, self.backend.place("data", pack.name))


def settle(world: LabWorld) -> None:
    """Wait until the database answers: a deleted pod comes back."""

    def answers() -> bool:
        try:
            return world.live() != ""
        except Exception:  # noqa: BLE001 - any error means not ready yet
            return False

    wait_for(answers, "a database that answers")
