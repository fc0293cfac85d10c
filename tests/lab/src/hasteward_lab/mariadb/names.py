"""The names of a MariaDB's objects, and the paths inside its pods."""

from __future__ import annotations

from dataclasses import dataclass

OPERATOR_IMAGE = "docker-registry3.mariadb.com/mariadb-operator/mariadb-operator:{}"
PORT = 3306
AGENT_PORT = 5555
PROBE_PORT = 5566
DATA = "/var/lib/mysql"
CONFIG = "/etc/mysql/mariadb.conf.d"
AUTH = "/var/run/secrets/mariadb-operator/agent"
#: the annotations without which the health monitor does not see a StatefulSet
MARIADB, GALERA = "k8s.mariadb.com/mariadb", "k8s.mariadb.com/galera"
ROLE = "k8s.mariadb.com/role"
PVC_ROLE = "pvc.k8s.mariadb.com/role"


@dataclass(frozen=True)
class Names:
    """The names derived from one MariaDB."""

    cluster: str
    namespace: str

    @property
    def labels(self) -> dict[str, str]:
        """The pod selector."""
        return {"app.kubernetes.io/name": "mariadb", "app.kubernetes.io/instance": self.cluster}

    @property
    def internal(self) -> str:
        """The headless Service."""
        return f"{self.cluster}-internal"

    def pod(self, number: int) -> str:
        """Return the name of the pod with this ordinal."""
        return f"{self.cluster}-{number}"

    def pods(self, replicas: int) -> list[str]:
        """Return the names of all desired pods."""
        return [self.pod(number) for number in range(replicas)]

    def host(self, pod: str) -> str:
        """Return the DNS name under which the other members reach a pod."""
        return f"{pod}.{self.internal}.{self.namespace}.svc.cluster.local"


def ordinal(pod: str) -> int:
    """Return the number at the end of a pod's name; raise ValueError if the suffix is not a number."""
    return int(pod.rsplit("-", 1)[1])
