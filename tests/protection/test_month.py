"""No false alarm in an ordinary month."""

from __future__ import annotations

import subprocess
from collections import Counter
from datetime import UTC, datetime, timedelta

import pytest

from .host import Host

pytestmark = [pytest.mark.servers, pytest.mark.long, pytest.mark.timeout(3600)]

#: a Monday; summer time begins on the 28th day
START = datetime(2025, 3, 3, tzinfo=UTC)
DAYS = 31
#: by day. `import` is four times as large as all the rest
CREATED = {3: ("wiki", 500), 9: ("import", 25_000), 24: ("blog", 10)}
CREATED |= {1: ("test", 2000), 6: ("test", 10), 26: ("test", 9000)}
DROPPED = {5: "test", 11: "test", 14: "import", 20: "blog", 29: "test"}
#: KiB that have gathered in the caches since they were emptied, by the time of each night's backup.
CACHED = (40, 0, 170, 150, 190, 20, 0, 900, 700, 800, 20, 0, 600, 1500, 30)
REBOOT, RESTORE = 7, 17
#: as logrotate does it with `weekly`, `compress` and `delaycompress`
ROTATE = "[ ! -e access.log.1 ] || gzip <access.log.1 >access.log.2.gz; mv access.log access.log.1"


def live_through(host: Host, day: int) -> None:
    host.sql("INSERT INTO t SELECT md5(generate_series(1, 50)::text)", "shop")
    host.shell(f"cd site; rm -rf sessions; mkdir -p sessions/{day}; date >sessions/{day}/ada")
    for cache in ("site/cache", "thumbnails"):
        size = CACHED[day % len(CACHED)]
        host.shell(f"rm -f {cache}/*; head -c {size}K /dev/zero >{cache}/{day}")
    if day % 7 == 0:
        host.shell(f"cd site/logs; {ROTATE}")
    host.shell("seq -f 'GET /page/%g 200' 3000 >>site/logs/access.log")
    if day in CREATED:
        host.create_database(*CREATED[day])
    if day in DROPPED:
        host.sql(f"DROP DATABASE {DROPPED[day]}")
    if day == RESTORE:
        host.sql("DELETE FROM t", "shop")
        host.succeeds("restore", "-c", "db", "--database", "shop", "--yes")
        assert int(host.sql("SELECT count(*) FROM t", "shop")) == 5000 + 50 * (day - 1)


def test_an_ordinary_month_raises_no_alarm(host: Host) -> None:
    host.rent_server("db")
    host.configure("", default_schedule="30 2 * * *", time_zone="Europe/Berlin")
    host.configure("jobs.copy", to=["far"], schedule="30 2 * * wed,sun")
    host.configure("jobs.verify", schedule="30 2 * * sun")
    host.configure("jobs.prune", keep_last=1, keep_daily=7, keep_weekly=4, keep_monthly=0)
    host.configure("jobs.check", schedule="30 2 1 * *")
    # Nothing shows that a cache is not a folder of uploads, so the user says so.
    paths = [f"{host.folder}/site", f"{host.folder}/thumbnails"]
    host.configure("clusters.site", path=paths, may_shrink=["cache", "thumbnails"])
    host.shell("mkdir site/logs site/cache thumbnails")
    host.shell(f"head -c {CACHED[0]}K /dev/zero | tee site/cache/0 >thumbnails/0")
    logging = "while sleep 0.05; do echo >>site/logs/access.log; done"
    writer = host.cleanup.enter_context(subprocess.Popen(["sh", "-c", logging], cwd=host.folder))
    host.cleanup.callback(writer.kill)
    done: Counter[str] = Counter()

    for day in range(1, DAYS + 1):
        midnight = START + timedelta(days=day - 1)
        # on that day the host is off from before its jobs are due until nine
        host.clock.set(midnight + timedelta(hours=9 if day == REBOOT else 1, minutes=32))
        if day == REBOOT:
            host.server.program("pg_ctl", "-D", host.server.data, "-m", "fast", "-w", "stop")
            host.server.start()
        done.update(job["name"] for job in host.succeeds("run", "--due")["jobs"])
        host.clock.set(midnight + timedelta(hours=15))
        live_through(host, day)
        assert host.succeeds("run", "--due")["jobs"] == []

        status = host.succeeds("get", "status")
        assert (status["reasons"], status["uncovered"]) == ([], [])
        assert host.subjects == ["db: a database was dropped" for past in DROPPED if past < day]

    for name, (_, text) in zip(DROPPED.values(), host.mailbox.received, strict=True):
        assert name in text
    assert done == {"backup": 2 * DAYS, "prune": DAYS, "copy": 10, "verify": 2 * 5, "check": 2}
    host.succeeds("get", "status", "--fleet")
    with_pins = len(host.succeeds("get", "backups")["backups"])

    host.clock.set(START + timedelta(days=DAYS + 30))
    host.succeeds("run", "prune")
    by_policy = host.succeeds("get", "backups")["backups"]
    assert len(by_policy) <= 2 * (7 + 4) < with_pins
