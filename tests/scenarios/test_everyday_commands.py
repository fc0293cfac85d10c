"""The everyday commands, variables, resources and annotations, spelled as scripts and manifests have them."""

from __future__ import annotations

import gzip
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import pytest
from local_servers import free_port

from hasteward_lab.conformance import Hasteward
from hasteward_lab.lab import Lab
from hasteward_lab.scenarios import load, run

pytestmark = [pytest.mark.servers, pytest.mark.long, pytest.mark.timeout(900)]

CRDS = Path(__file__).parents[2] / "deploy" / "crds"
GROUP = "clinic.hasteward.prplanit.com"
PG, MARIADB = "-e cnpg -c pg -n db", "-e galera -c mariadb -n db"
OBJECTS = """
apiVersion: clinic.hasteward.prplanit.com/v1alpha1
kind: BackupPolicy
metadata:
  name: default
spec:
  backupSchedule: "0 2 * * *"
  triageSchedule: "*/15 * * * *"
  mode: repair
  repositories:
    - local-backups
  retention:
    keepLast: 7
    keepDaily: 30
    keepWeekly: 12
    keepMonthly: 24
---
apiVersion: clinic.hasteward.prplanit.com/v1alpha1
kind: BackupRepository
metadata:
  name: local-backups
spec:
  restic:
    repository: /backups
    passwordSecretRef:
      name: restic-password
      namespace: db
      key: password
    envSecretRef:
      name: s3-credentials
      namespace: db
"""


@pytest.fixture
def site() -> Iterator[Lab]:
    store = {"backup": {"barmanObjectStore": {"destinationPath": "s3://b/"}}}
    with Lab.up(volume_size="768Mi", time_scale=0.2, spec=store, beside={"mariadb": 3}) as lab:
        lab.psql("pg-1", "CREATE TABLE orders AS SELECT 1 AS n", "app")
        lab.mariadb("mariadb-0", "CREATE DATABASE shop; CREATE TABLE shop.orders (n int PRIMARY KEY)")
        yield lab


@pytest.fixture
def tool(site: Lab, tmp_path: Path) -> Iterator[Hasteward]:
    """It knows the password, and confirms every plan."""
    with Hasteward.on(site, tmp_path) as hasteward:
        del hasteward.environment["HASTEWARD_BACKUPS_PATH"], hasteward.environment["RESTIC_PASSWORD_FILE"]
        hasteward.environment |= {"RESTIC_PASSWORD": "correct-horse", "HASTEWARD_YES": "1"}
        yield hasteward


def typed(tool: Hasteward, line: str) -> str:
    """The output of a line, which must succeed."""
    done = tool.shell(line.replace(" /backups", f" {tool.folder}/backups"))
    assert done.returncode == 0, f"{line}: {done.stdout}"
    return done.stdout


def newest(tool: Hasteward, path: str) -> str:
    return str(next(backup["id"][:6] for backup in tool.backups() if backup["path"] == path))


def test_they_run_one_after_the_other(site: Lab, tool: Hasteward) -> None:
    kubectl, store = "kubectl --context admin -n db", "--backups-path /backups"
    typed(tool, f"{kubectl} apply --server-side -k {CRDS}")
    typed(tool, f"{kubectl} create secret generic restic-password --from-literal password=correct-horse")
    typed(tool, f"{kubectl} create secret generic s3-credentials --from-literal AWS_ACCESS_KEY_ID=me")
    typed(tool, f"{kubectl} apply --server-side -f - <<END{OBJECTS}END")
    typed(tool, f"hasteward init {store}")
    # earlier backups, as a Job makes them: by variables alone
    job = "HASTEWARD_NAMESPACE=db HASTEWARD_BACKUPS_PATH=backups HASTEWARD_BACKUP_METHOD=dump"
    for engine, cluster in (("cnpg", "pg"), ("galera", "mariadb")):
        typed(tool, f"{job} HASTEWARD_ENGINE={engine} HASTEWARD_CLUSTER={cluster} hasteward backup")

    typed(tool, f"hasteward prune {PG} {store}")
    typed(tool, f"hasteward triage {PG}")
    typed(tool, f"hasteward repair {MARIADB} {store}")
    typed(tool, f"hasteward repair {PG} -i 3 {store}")
    run.reach(site, load.scenario("diverged-replica-ready"))
    site.operator_up()
    forced = f"hasteward repair {PG} -i 3 --force {store}"
    site.wait(lambda: "waiting for pg-" not in typed(tool, f"{forced} --dry-run || true"), 200)
    typed(tool, forced)
    typed(tool, f"hasteward backup {PG} {store}")
    typed(tool, f"hasteward backup {PG} --method native")
    typed(tool, f"hasteward restore {MARIADB} {store}")
    backup, diverged = newest(tool, "db/pg/pgdumpall.sql"), newest(tool, "db/pg/3-pgdumpall.sql")
    assert "until the replicas" in typed(tool, f"hasteward restore {PG} {store} --snapshot {backup}")
    typed(tool, f"hasteward restore {PG} {store} --snapshot {diverged} -i 3")
    for flags in ("", "-t diverged", "-n db", "-c pg"):
        listed = typed(tool, f"hasteward get backups {flags}")
        assert (diverged in listed, backup in listed) == (True, flags != "-t diverged")
    typed(tool, f"hasteward export {PG} {store} --snapshot latest -o dump.sql.gz")
    typed(tool, f"hasteward export {PG} {store} --snapshot {diverged} -i 3 -o instance.sql.gz")
    dumps = (gzip.decompress((tool.folder / f"{name}.sql.gz").read_bytes()) for name in ("dump", "instance"))
    assert [b"stray" in dump for dump in dumps] == [False, True]
    typed(tool, f"hasteward prune {PG} {store} --keep-last 7 --keep-daily 30")
    typed(tool, f"hasteward prune {PG} {store} -t diverged --keep-last 3")
    typed(tool, f"hasteward prune {PG} {store} --type all --keep-weekly 12 --keep-monthly 24")
    assert "kubernetes:local-backups" in typed(tool, "hasteward get repositories")
    typed(tool, "hasteward get status")

    overrides = f"{GROUP}/backup-schedule='0 3 * * *' {GROUP}/mode=triage"
    typed(tool, f"{kubectl} annotate cluster pg {GROUP}/policy=default {overrides}")
    typed(tool, f"{kubectl} annotate mariadb mariadb {GROUP}/policy=default {GROUP}/exclude=true")
    assert typed(tool, "hasteward get policies").splitlines()[1].split()[-2:] == ["local-backups", "1"]
    serve(site, tool)


def serve(site: Lab, tool: Hasteward) -> None:
    """The operator answers at its endpoints. Other tests run beside this one, so the ports are free ones."""
    metrics, health = free_port(), free_port()
    tool.environment["HASTEWARD_IMAGE"] = "hasteward"  # in a pod, it would take that of the pod
    operator = tool.start("serve", HASTEWARD_METRICS_PORT=str(metrics), HASTEWARD_HEALTH_PORT=str(health))

    def answers(port: int, path: str) -> bool:
        assert operator.poll() is None, operator.communicate()
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{port}/{path}", timeout=10):
                return True
        except urllib.error.HTTPError as error:
            error.close()
            return False
        except OSError:
            return False

    site.wait(lambda: answers(health, "readyz"), 90)
    assert (answers(health, "healthz"), answers(metrics, "metrics")) == (True, True)
