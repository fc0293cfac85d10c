"""The steps of a repair by this engine, and the order of those on a member's volumes. Pure."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Final

from hasteward import (
    CAPTURE,
    MANIFEST,
    RELEASE,
    Act,
    ClusterRef,
    Helper,
    Mount,
    Reversal,
    Scratch,
    SecretMount,
    manifest,
)
from hasteward_cnpg.evidence import Evidence
from hasteward_cnpg.facts.names import claim_of_tablespace, next_member
from hasteward_cnpg.facts.objects import HelperFacts
from hasteward_cnpg.facts.repair_inputs import RepairInputs
from hasteward_cnpg.resources import (
    CA_MOUNT,
    DATA_DIRECTORY,
    FENCED_INSTANCES,
    LABEL_CLUSTER,
    RECONCILIATION,
    REPLICATION_MOUNT,
    WAL_DIRECTORY,
)

#: an abandoned helper pod ends after this time; a clone may take hours
_HELPER_SECONDS: Final = 24 * 3600


class Kind(StrEnum):
    """The kinds of steps; `heal` implements them."""

    RESTART = "restart"
    MARK_UNRECOVERABLE = "give-up"
    FENCE = "fence"
    UNFENCE = "unfence"
    PAUSE = "pause"
    REMOVE = "remove"
    HELPER = "helper"
    VERIFY = "verify"
    CAPTURE = CAPTURE
    REWIND = "rewind"
    EMPTY = "empty"
    CLONE = "clone"
    ADOPT = "adopt"
    REJOIN = "rejoin"
    DISCARD = "discard"
    REPLACE = "replace"
    #: of a promotion
    REREAD = "reread"
    BRANCH = "branch"
    NAME = "name"
    START = "start"


def rejoin(evidence: Evidence, member: str, primary: str, *, renamed: str = "") -> Act:
    """Wait until the member or its replacement streams. `renamed` says why that gets another name."""
    text = f"wait until {member} streams from {primary}"
    args = {}
    if renamed:
        text = f"wait until the new member that replaces {member} streams ({renamed})"
        args = {"members": json.dumps(sorted(known.name for known in evidence.members))}
    return Act("rejoin", Kind.REJOIN, member, text, Reversal.READ_ONLY, args)


def lower_number(evidence: Evidence, member: str) -> str:
    """Describe the lower free number that the member's replacement gets from 1.30 on; "" if none is free."""
    taken = [known.name for known in evidence.members] + list(evidence.detached)
    name = next_member(taken, member)
    return "" if name == member else f"{name}, the lowest free number"


def unfence(member: str) -> Act:
    """Lift a fence that somebody else has set."""
    text = f"lift the fence that {member} had before this repair"
    return Act("unfence", Kind.UNFENCE, member, text, Reversal.FORWARD_ONLY, {"of": Kind.FENCE.value})


@dataclass(frozen=True, slots=True)
class Place:
    """A member's volumes, on which it is rewound to or cloned from `primary`."""

    cluster: ClusterRef
    inputs: RepairInputs
    member: str
    primary: str
    facts: HelperFacts
    #: writable directories of the helper pod
    scratch: tuple[Scratch, ...] = ()
    #: whether somebody has fenced it already
    fenced: bool = False
    #: whether its server refuses logins: the instance manager may then wait for one, and never see a fence
    ignores_fence: bool = False

    @property
    def _args(self) -> Mapping[str, str]:
        """The arguments of all steps on volumes."""
        return {
            "data": DATA_DIRECTORY,
            "run": self.inputs.run,
            "log": WAL_DIRECTORY if self.facts.wal_volume else "",
            "tablespaces": json.dumps(self.inputs.tablespaces),
        }

    def _act(self, kind: Kind, text: str, reversal: Reversal, args: Mapping[str, str]) -> Act:
        return Act(kind.value, kind, self.member, text, reversal, args)

    def stop(self) -> list[Act]:
        """Stop its server and prevent a restart."""
        fence = f"fence {self.member} (its own entry in {FENCED_INSTANCES})"
        if self.fenced:
            fence = f"keep the fence that {self.member} has already; an undo leaves it"
        elif not self.ignores_fence:
            fence += ": its server stops"
        flags = {name: "yes" for name, on in (("theirs", self.fenced), ("ignored", self.ignores_fence)) if on}
        pause = f"pause reconciliation ({RECONCILIATION}: disabled)"
        remove = f"delete pod {self.member}; it is not recreated while reconciliation is paused"
        return [
            self._act(Kind.FENCE, fence, Reversal.REVERSIBLE, flags),
            self._act(Kind.PAUSE, pause, Reversal.REVERSIBLE, {}),
            self._act(Kind.REMOVE, remove, Reversal.REVERSIBLE, {}),
        ]

    def stop_to_read(self) -> list[Act]:
        """`stop`, with the pod that then reads its files, which is tried before anything is stopped."""
        *first, last = self.stop()
        reader = self.facts.on_volumes(
            self.cluster, self.member, f"hasteward-{self.member}-{self.inputs.run}"
        )
        pod = json.dumps(manifest(self.cluster.namespace, reader, self.inputs.run))
        return [*first, replace(last, args={MANIFEST: pod})]

    def quiesce(self, *, empty: bool) -> list[Act]:
        """Get exclusive use of the volumes, and read the member's data again."""
        name = self.member
        pod = json.dumps(manifest(self.cluster.namespace, self.helper(), self.inputs.run))
        helper = f"start a helper pod on the volumes of {name}, once no other pod uses them"
        verify = f"read the position of {name} again and compare it with {self.primary}"
        args = {"data": DATA_DIRECTORY, "empty": "yes" if empty else "no"}
        return [
            *self.stop(),
            self._act(Kind.HELPER, helper, Reversal.REVERSIBLE, {"manifest": pod}),
            self._act(Kind.VERIFY, verify, Reversal.READ_ONLY, args),
        ]

    def helper(self) -> Helper:
        """The pod that gets exclusive use of the volumes."""
        name = self.member
        pod = f"hasteward-heal-{name}-{self.inputs.run}"
        helper = self.facts.on_volumes(self.cluster, name, pod, read_only=False)
        mounts = list(helper.mounts)
        for folder in self.inputs.tablespaces:
            mount = folder.removesuffix("/data")
            mounts.append(Mount(claim_of_tablespace(name, mount.rpartition("/")[2]), mount, read_only=False))
        return replace(
            helper,
            mounts=tuple(mounts),
            seconds=_HELPER_SECONDS,
            scratch=self.scratch,
            secrets=(
                SecretMount(self.inputs.ca_secret, CA_MOUNT, ("ca.crt",)),
                SecretMount(self.inputs.replication_secret, REPLICATION_MOUNT, ("tls.crt", "tls.key")),
            ),
            # network policies often allow only pods of the cluster to connect
            labels={LABEL_CLUSTER: self.cluster.name},
        )

    def capture(self) -> Act:
        """Save all files on the volumes."""
        text = f"capture the data directory of {self.member}, which nothing writes to now, and verify it"
        return self._act(Kind.CAPTURE, text, Reversal.READ_ONLY, self._args)

    def rewind(self) -> list[Act]:
        """Rewind it to where its history diverged from the primary's."""
        text = (
            f"rewind {self.member} to where its WAL diverged from that of {self.primary} (pg_rewind); if"
            " that fails, clone it"
        )
        adopt = f"rename the rewound data of {self.member} back"
        return [self._act(Kind.REWIND, text, Reversal.FORWARD_ONLY, self._args), self._adopt(adopt, "drop")]

    def clone(self, *, kept: str, empty: bool) -> list[Act]:
        """Clone it. `kept` says why the old data can stay until the member streams, "" if it cannot."""
        name = self.member
        text = f"clone {self.primary} onto the volume of {name} (pg_basebackup)"
        if kept or empty:
            adopt = (
                f"replace the data of {name} with the clone; the old data is kept until it streams ({kept})"
            )
            if empty:
                adopt = f"rename the clone to the data directory of {name}, which is empty"
            clone = self._act(Kind.CLONE, text, Reversal.REVERSIBLE, self._args)
            return [clone, self._adopt(adopt, "keep" if kept else "drop")]
        gone = f"delete the data of {name}: there may be no space to keep it beside a clone"
        return [
            self._act(Kind.EMPTY, gone, Reversal.FORWARD_ONLY, self._args),
            self._act(Kind.CLONE, text, Reversal.FORWARD_ONLY, self._args),
            self._adopt(f"rename the clone to the data directory of {name}", "drop"),
        ]

    def replace_volumes(self) -> Act:
        """Delete the member's claims, so that the operator creates a new member."""
        claims = ", ".join(mount.claim for mount in self.helper().mounts)
        text = (
            f"delete the PVCs of {self.member} ({claims}); the operator clones {self.primary} onto new ones"
        )
        return self._act(Kind.REPLACE, text, Reversal.FORWARD_ONLY, self._args)

    def _adopt(self, text: str, old: str) -> Act:
        return self._act(Kind.ADOPT, text, Reversal.FORWARD_ONLY, {**self._args, "old": old})

    def release(self) -> list[Act]:
        """Release the volumes, resume reconciliation and remove the fence."""
        texts = {
            Kind.HELPER: f"delete the helper pod on the volumes of {self.member}",
            Kind.PAUSE: "resume reconciliation; the operator recreates the pod",
            Kind.FENCE: f"remove our fence of {self.member}",
        }
        *first, ours = (
            Act(f"release-{kind}", RELEASE, self.member, text, Reversal.READ_ONLY, {"of": kind.value})
            for kind, text in texts.items()
        )
        return [*first, unfence(self.member) if self.fenced else ours]

    def discard(self) -> Act:
        """Delete the replaced data."""
        text = f"delete the old data on the volume of {self.member}, once it streams"
        return self._act(Kind.DISCARD, text, Reversal.FORWARD_ONLY, self._args)
