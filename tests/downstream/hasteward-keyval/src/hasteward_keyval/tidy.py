"""The command `keyval-tidy`: deletes the store that a restore has kept."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

import hasteward as hw
from hasteward_keyval.triage import STORE, primary

OLD = f"{STORE}.old"


@dataclass(frozen=True)
class Tidied(hw.Result):
    member: str
    dry_run: bool
    plan: hw.PlanData | None


@dataclass(frozen=True)
class Tidy:
    cluster: hw.ClusterRequest
    command = "keyval-tidy"

    def perform(self, run: hw.Execution) -> Tidied:
        cluster = self.cluster.cluster
        with run.leased(self.cluster) as context:
            pod = primary(context, cluster)
            steps = (hw.Step(f"delete {OLD} on {pod.name}", hw.Reversal.FORWARD_ONLY),)
            if context.approve(hw.Plan(f"tidy {cluster}", steps, gives_up=(f"{OLD} (kept by a restore)",))):
                context.check_lease()
                if (done := hw.capture(context, pod, ["rm", "-f", OLD])).exit_status:
                    raise hw.RunFailed(f"{pod} could not delete {OLD}: {done.stderr}")
        return Tidied(pod.name, run.dry_run, run.plan)


def _text(data: Tidied, paint: hw.Paint) -> Iterable[str]:
    return hw.dry_run(data.plan, paint) if data.dry_run else [f"{OLD} is deleted on {data.member}"]


COMMAND = hw.Command(
    lambda inputs: hw.Work(Tidy(inputs.cluster()), _text),
    "The live store is not touched.",
    settings=(hw.YES, *hw.CLUSTER),
    data=Tidied,
)
