from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any, ClassVar, Self

from hasteward_keyval.triage import STORE
from hasteward_lab.conformance import LabConformance, Repair, Site
from hasteward_lab.lab import Lab, LabImage
from hasteward_lab.state import LabError

PRIMARY, REPLICA = "shop-0", "shop-1"
MEMBERS = (PRIMARY, REPLICA, "shop-2")
#: a keyval server: the primary publishes its store, and a replica copies it unless its own is damaged
KEYVAL = r"""
cd /data
[ -s store ] || printf '# version 7\ncolour=blue\n# end\n' >store
case $HOSTNAME in *-0) from=/data to=/wire ;; *) from=/wire to=/data ;; esac
whole() { [ "$(tail -n 1 "$1")" = '# end' ]; }
while sleep 0.05; do
  whole $from/store && whole store && ! cmp -s $from/store $to/store || continue
  cp $from/store $to/.next && mv $to/.next $to/store
done
"""


def claim(name: str, mode: str) -> dict[str, Any]:
    spec = {"accessModes": [mode], "resources": {"requests": {"storage": "16Mi"}}}
    return {"metadata": {"name": name}, "spec": spec}


MOUNTS = [{"name": "data", "mountPath": "/data"}, {"name": "wire", "mountPath": "/wire"}]
SERVERS = {
    "metadata": {"name": "shop"},
    "spec": {
        "replicas": len(MEMBERS),
        "selector": {"matchLabels": {"keyval": "shop"}},
        "template": {
            "metadata": {"labels": {"keyval": "shop"}},
            "spec": {
                "containers": [{"name": "store", "image": "keyval", "volumeMounts": MOUNTS}],
                "volumes": [{"name": "wire", "persistentVolumeClaim": {"claimName": "wire"}}],
            },
        },
        "volumeClaimTemplates": [claim("data", "ReadWriteOnce")],
    },
}


class Shop(Site):
    engine = "keyval"
    where = ("-e", "keyval", "-n", "db", "-c", "shop")

    @classmethod
    @contextmanager
    def up(cls) -> Iterator[Self]:
        image = LabImage("keyval", ("sh", "-c", KEYVAL))
        with Lab.up(part="bare", cluster="shop", members=len(MEMBERS), images=[image]) as lab:
            call = lab.client.call
            call("POST", "/api/v1/namespaces/db/persistentvolumeclaims", claim("wire", "ReadWriteMany"))
            call("POST", "/apis/apps/v1/namespaces/db/statefulsets", SERVERS)
            lab.wait_ready()
            role = {"metadata": {"labels": {"role": "primary"}}}
            call("PATCH", f"/api/v1/namespaces/db/pods/{PRIMARY}", role)
            yield cls(lab)

    def run(self, script: str, member: str = PRIMARY) -> str:
        done = self.lab.exec(member, ["sh", "-ec", script])
        if done.returncode:
            raise LabError(done.stderr.decode())
        return done.stdout.decode()

    def change(self, sed: str) -> None:
        self.run(f"sed '{sed}' {STORE} >{STORE}.mine; mv {STORE}.mine {STORE}")

    def found(self, pattern: str) -> dict[str, list[str]]:
        return {one: re.findall(pattern, self.run(f"cat {STORE}", one), re.MULTILINE) for one in MEMBERS}

    def content(self) -> Mapping[str, Any]:
        return self.found(r"^colour=.*")

    def damage(self) -> None:
        self.change("s/^colour=.*/colour=grey/")

    def commit(self, number: int) -> None:
        self.change(f"/^# end/i n{number}=written")

    def committed(self) -> Mapping[str, frozenset[int]]:
        self.settle()
        return {one: frozenset(map(int, numbers)) for one, numbers in self.found(r"^n(\d+)=").items()}

    def settle(self) -> None:
        stores = [f"cat {STORE}"] * len(MEMBERS)
        self.lab.wait(lambda: len(set(map(self.run, stores, MEMBERS, strict=True))) == 1)


@contextmanager
def torn(site: Shop, member: str = PRIMARY) -> Iterator[Shop]:
    # again, if the server has just replaced it
    tear = f"sed '/^# end/d' {STORE} >/data/.torn; mv /data/.torn {STORE}; sleep 0.3"
    site.run(f"cp {STORE} {STORE}.whole; while grep -q '^# end' {STORE}; do {tear}; done", member)
    yield site
    site.run(f"grep -q '^# end' {STORE} || cp {STORE}.whole {STORE}; rm {STORE}.whole", member)


def torn_replica(site: Shop) -> Any:
    return torn(site, REPLICA)


class TestKeyvalOnRealServers(LabConformance):
    subject = Shop
    troubles: ClassVar = {"torn primary": torn}
    repairs: ClassVar = {"torn replica": Repair(torn_replica)}
