"""How each obstacle comes about. All was well before, and the jobs have met it afterwards."""

from __future__ import annotations

import shutil
import subprocess
import sys
from dataclasses import replace
from datetime import timedelta

import pytest
from fast_operator import START, FastOperator, Fate
from killed_repairs import kill_repair, use_pausing_toy

from hasteward import EngineInfo, HastewardError, RecoveryWindow, Refused, hookimpl
from hasteward.domain.errors import ExitCode
from hasteward.ports.kubernetes import ApiForbidden
from hasteward.testing import ToyEngine
from hasteward_monitoring.scheduling.census import encode_census
from hasteward_testing.entry import FakeEntryPoint
from hasteward_testing.toy.engine import BOXES
from hasteward_testing.toy.world import CLUSTER

from .host import Host


def was_well(host: Host, days_ago: float = 1) -> None:
    host.clock.behind = timedelta(days=days_ago)
    host.succeeds("run", "--due")
    host.succeeds("get", "status")
    assert host.subjects == []
    host.clock.behind = timedelta()


def overnight(host: Host, script: str, nights: int = 1) -> None:
    was_well(host, nights)
    host.shell(script)
    host.nights(nights)


# -- in the data -------------------------------------------------------------------------------------------


def unreadable_table(host: Host) -> None:
    host.rent_server("site")
    host.server.psql("GRANT SELECT ON secret TO customer", "neighbour")
    was_well(host)
    host.server.psql("CREATE TABLE new AS SELECT 1", "neighbour")
    host.nights()


def stale_replica(host: Host) -> None:
    host.rent_server("site")
    was_well(host)
    host.server.program("pg_ctl", "-D", host.server.data, "-m", "fast", "-w", "stop")
    host.shell(f"install -m 666 /dev/null {host.server.data}/standby.signal")
    host.server.start()
    host.nights()


def sqlite_copied_live(host: Host) -> None:
    """SQLite cannot open it."""
    overnight(host, r"printf 'SQLite format 3\0%0496d' 0 >site/app.db")


def files_of_a_server(host: Host) -> None:
    overnight(host, "mkdir site/mysql; echo 1 >site/mysql/ibdata1; echo 1 >site/mysql/ibtmp1")


def moving_folder(host: Host) -> None:
    host.configure("clusters.site", via="env")
    host.shell("mkdir -p site/spool/job; touch site/spool/job/letter")
    was_well(host)
    move = f"(cd {host.folder}/site/spool; mv * $$)"
    host.add_program("tar", f'case "$*" in *-cf*) {move} ;; esac; exec {shutil.which("tar")} "$@"')
    host.nights()


def wiped_five_nights_ago(host: Host) -> None:
    overnight(host, "rm site/photo", nights=5)


def binary_log_off(host: Host) -> None:
    site = host.logging_server("site")
    host.configure("clusters.site", point_in_time=True)
    was_well(host, 0.1)  # an idle timer looks once an hour
    site.restart()
    host.nights()


def server_stopped(host: Host) -> None:
    site = host.logging_server("site")
    was_well(host)
    host.nights()
    site.server.stop()


def no_position(host: Host) -> None:
    site = host.logging_server("site")
    host.configure("clusters.site", binlog_lock=True)
    was_well(host)
    site.sql("XA START 'x'; INSERT INTO b.t VALUES (1, ''); XA END 'x'; XA PREPARE 'x'")
    host.nights()


# -- in the jobs -------------------------------------------------------------------------------------------


def three_of_three_failed(host: Host) -> None:
    host.shell("rm -r site")
    host.nights(3)


def service_does_not_stop(host: Host) -> None:
    host.configure("clusters.site", before_backup=["test", "!", "-e", f"{host.folder}/stuck"])
    overnight(host, "touch stuck")


def bad_backup_of_a_selection(host: Host) -> None:
    """The older backup of everything is sound."""
    host.configure("jobs.verify")
    was_well(host)
    host.configure("jobs.backup", exclude_path=["page"])
    host.shell("head -c 900000 /dev/urandom >site/film")
    host.succeeds("run", "backup")
    _spoil_largest_pack(host)
    host.nights()


def copy_30_days_old(host: Host) -> None:
    """A crontab starts only the backup."""
    host.configure("jobs.copy", to=["far"])
    was_well(host, 30)
    host.succeeds("run", "backup")


def timer_switched_off(host: Host) -> None:
    was_well(host, 2)


# -- in the repository -------------------------------------------------------------------------------------


def disk_nearly_full(host: Host) -> None:
    mount = ["mount", "-t", "tmpfs", "-o", "size=8m", "tmpfs", f"{host.folder}/near"]
    host.shell("mv near moved; mkdir near")
    if subprocess.run(mount, check=False).returncode:
        pytest.skip("needs the right to mount")
    host.cleanup.callback(host.shell, "umount --lazy near")
    host.shell("mv moved/* near")
    overnight(host, "head -c 7M /dev/zero >near/other")


def rotten_pack(host: Host) -> None:
    host.configure("jobs.check", read_data=True)
    was_well(host)
    _spoil_largest_pack(host)
    host.nights()


def _spoil_largest_pack(host: Host) -> None:
    pack = max(host.folder.glob("near/data/*/*"), key=lambda file: file.stat().st_size)
    host.shell(f"chmod u+w {pack}; dd if=/dev/zero of={pack} seek=100 count=1 conv=notrunc status=none")


def wrong_password(host: Host) -> None:
    overnight(host, "echo another >password")


def forgotten_by_hand(host: Host) -> None:
    was_well(host, 0.1)  # an idle timer looks once an hour
    host.shell("restic -q -r near -p password forget $(ls near/snapshots)")
    host.nights()


# -- in the timer ------------------------------------------------------------------------------------------


def _install_timer(host: Host) -> None:
    """For an ordinary user, whose crontab is a file of the host's folder. The test does the work of cron."""
    host.launcher = ["unshare", "--map-user=65534", "--map-group=65534"]
    host.add_program("hasteward", f'exec {" ".join(host.launcher)} {sys.prefix}/bin/hasteward "$@"')
    host.add_program("crontab", f'cd {host.folder}; if [ "$1" = -l ]; then cat table; else cat >table; fi')
    host.add_program("cron", "read -r _")
    host.cleanup.enter_context(subprocess.Popen([host.folder / "bin/cron"], stdin=subprocess.PIPE))
    host.shell(f"touch table; ln -s {sys.prefix} pipx")
    host.shell(f"{host.folder}/pipx/bin/python -m hasteward.cli.main timer install --scheduler cron")


def _tick(host: Host) -> None:
    host.shell((host.folder / "table").read_text().split(" ", 5)[5], check=False)


def broken_environment(host: Host) -> None:
    """People ask with another installation."""
    _install_timer(host)
    _tick(host)
    was_well(host, 0)
    host.shell("rm pipx")
    _tick(host)


def syntax_error(host: Host) -> None:
    _install_timer(host)
    _tick(host)
    was_well(host, 0)
    host.shell("echo '[jobs' >>config.toml")
    _tick(host)


def emptied_file(host: Host) -> None:
    _install_timer(host)
    _tick(host)
    was_well(host, 0)
    host.shell(": >config.toml")
    _tick(host)


def deleted_default_file(host: Host) -> None:
    host.shell("mkdir -p .config/hasteward; ln config.toml .config/hasteward")
    del host.environment["HASTEWARD_CONFIG"]
    _install_timer(host)
    _tick(host)
    was_well(host, 0)
    host.shell("rm .config/hasteward/config.toml")
    _tick(host)


def lost_clusters(host: Host) -> None:
    """Only the prune is left, and is not due."""
    host.configure("jobs.prune")
    was_well(host, 0)
    del host.tables["clusters.site"], host.tables["jobs.backup"]
    host.configure("jobs.prune")
    host.nights()


def killed_twice(host: Host) -> None:
    _install_timer(host)
    was_well(host)
    # the timer's line starts the run through `nice`, so both have one process id
    host.add_program("nice", f'echo $$ >{host.folder}/pid; exec "$@"')
    host.configure(
        "clusters.site", before_backup=["sh", "-c", f"cd {host.folder}; kill -9 $(cat pid); rm pid"]
    )
    _tick(host)
    _tick(host)


# -- in Kubernetes -----------------------------------------------------------------------------------------


def may_not_list(site: FastOperator) -> None:
    site.errors["list boxes"] = ApiForbidden("not allowed")
    site.restart()


def torn_member(site: FastOperator) -> None:
    site.toy.harm("torn", "box-3")
    _triage_soon(site)


def cluster_deleted(site: FastOperator) -> None:
    site.api.remove(BOXES, CLUSTER.namespace, CLUSTER.name)


def repair_refused(site: FastOperator) -> None:
    refusal = Fate(1, ExitCode.REFUSED, "plan.full", "it is full")
    site.fate = lambda kind, _job: refusal if kind == "repair" else Fate(1)
    site.toy.harm("torn", "box-3")
    site.policy(backupSchedule="1 * * * *", triageSchedule="* * * * *", mode="repair")
    site.restart()
    for _ in range(8):
        site.wait_for_triage()


def _triage_soon(site: FastOperator) -> None:
    soon = site.clock.now() + timedelta(minutes=2)
    site.policy(backupSchedule="1 * * * *", triageSchedule=f"{soon.minute} {soon.hour} * * *")
    site.wait(1)
    site.wait_for_triage()


def bucket_emptied(site: FastOperator) -> None:
    def fate(kind: str, _job: object) -> Fate:
        return Fate(1, facts={"census": encode_census({}, site.clock.now())} if kind == "stats" else {})

    site.fate = fate


def out_of_memory(site: FastOperator) -> None:
    site.fate = lambda kind, _job: Fate(1, None) if kind == "backup" else Fate(1)


def killed_in_a_pause(site: FastOperator) -> None:
    use_pausing_toy(site)
    kill_repair(site.toy)


def killed_without_a_pause(site: FastOperator) -> None:
    kill_repair(site.toy)


class _ArchivingToy(ToyEngine):
    """Its recovery works until it is given a `failure`."""

    failure: HastewardError | None = None

    @hookimpl
    def info(self) -> EngineInfo:
        return replace(super().info(), archives=lambda _options: True)

    @hookimpl
    def recovery_window(self) -> RecoveryWindow:
        if self.failure:
            raise self.failure
        return RecoveryWindow("the archive", START, START)


def _lose_archive(site: FastOperator, failure: HastewardError) -> None:
    engine = _ArchivingToy()
    site.entries = [FakeEntryPoint("toy", engine)]
    site.restart()
    _triage_soon(site)
    assert site.status().reasons == ()
    engine.failure = failure
    site.restart()
    _triage_soon(site)


def archive_removed(site: FastOperator) -> None:
    _lose_archive(site, Refused("it archives nothing", code="recovery.off"))


def archive_unreadable(site: FastOperator) -> None:
    _lose_archive(site, ApiForbidden("not allowed"))


def killed_recovery(site: FastOperator) -> None:
    use_pausing_toy(site, scratch=("box-recovery",))
