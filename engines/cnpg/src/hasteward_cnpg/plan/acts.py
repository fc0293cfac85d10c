"""The kinds of repair steps, and the sequences of steps that work on a member's volumes. Pure."""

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
from hasteward_cnpg.evidence.cluster import Evidence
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


class StepKind(StrEnum):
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
    # The remaining kinds only occur in a promotion.
    REREAD = "reread"
    BRANCH = "branch"
    NAME = "name"
    START = "start"


def rejoin(evidence: Evidence, member: str, primary: str, *, renamed: str = "") -> Act:
    """Return the step that waits until the member, or its replacement, streams from the primary.

    `renamed` says why the replacement gets another name. Then the step records today's members, so that the
    new member can be recognised.
    """
    text = f"wait until {member} streams from {primary}"
    args = {}
    if renamed:
        text = f"wait until the new member that replaces {member} streams ({renamed})"
        args = {"members": json.dumps(sorted(known.name for known in evidence.members))}
    return Act("rejoin", StepKind.REJOIN, member, text, Reversal.READ_ONLY, args)


def describe_lower_number(evidence: Evidence, member: str) -> str:
    """Describe the name that the member's replacement gets if a lower number is free; "" if none is free.

    From version 1.30 on, the operator gives a new member the lowest free number.
    """
    taken = [known.name for known in evidence.members] + list(evidence.detached)
    name = next_member(taken, member)
    return "" if name == member else f"{name}, the lowest free number"


def unfence(member: str) -> Act:
    """Return the step that lifts a fence which the member had before the repair.

    The argument "of" marks it as the step that ends the repair's fence step.
    """
    text = f"lift the fence that {member} had before this repair"
    return Act("unfence", StepKind.UNFENCE, member, text, Reversal.FORWARD_ONLY, {"of": StepKind.FENCE.value})


@dataclass(frozen=True, slots=True)
class VolumePlanner:
    """Plans the steps on a member's volumes, by which it is rewound to or cloned from `primary`."""

    cluster: ClusterRef
    inputs: RepairInputs
    member: str
    primary: str
    #: what is needed to build a helper pod for the member, such as its image
    facts: HelperFacts
    #: writable directories of the helper pod
    scratch: tuple[Scratch, ...] = ()
    #: whether somebody has fenced the member already
    fenced: bool = False
    #: whether the server refuses logins; the instance manager may then wait to log in and never see a fence
    ignores_fence: bool = False

    @property
    def _args(self) -> Mapping[str, str]:
        """The arguments of the steps that run scripts on the member's volumes.

        "log" is the WAL directory, or "" without a WAL volume. The run's id names temporary directories.
        """
        return {
            "data": DATA_DIRECTORY,
            "run": self.inputs.run,
            "log": WAL_DIRECTORY if self.facts.wal_volume else "",
            "tablespaces": json.dumps(self.inputs.tablespaces),
        }

    def _act(self, kind: StepKind, text: str, reversal: Reversal, args: Mapping[str, str]) -> Act:
        """Return a step on this member, with its kind as its id. `text` describes it in the plan."""
        return Act(kind.value, kind, self.member, text, reversal, args)

    def stop(self) -> list[Act]:
        """Return the steps that stop the member and keep it stopped: fence, pause, and delete its pod.

        The fence step gets the flag "theirs" if the member is fenced already, so that it accepts that fence.
        It gets "ignored" if the fence may not stop the server, so that it does not wait for that.
        """
        fence_text = f"fence {self.member} (its own entry in {FENCED_INSTANCES})"
        if self.fenced:
            fence_text = f"keep the fence that {self.member} has already; an undo leaves it"
        elif not self.ignores_fence:
            fence_text += ": its server stops"
        flags = {}
        if self.fenced:
            flags["theirs"] = "yes"
        if self.ignores_fence:
            flags["ignored"] = "yes"
        pause_text = f"pause reconciliation ({RECONCILIATION}: disabled)"
        remove_text = f"delete pod {self.member}; it is not recreated while reconciliation is paused"
        return [
            self._act(StepKind.FENCE, fence_text, Reversal.REVERSIBLE, flags),
            self._act(StepKind.PAUSE, pause_text, Reversal.REVERSIBLE, {}),
            self._act(StepKind.REMOVE, remove_text, Reversal.REVERSIBLE, {}),
        ]

    def stop_to_read(self) -> list[Act]:
        """Return the steps that stop the member so that its files can be read.

        None of these steps starts the helper pod that reads the files. The last step still carries its
        manifest, so that the pod's admission can be tested before anything is stopped.
        """
        fence, pause, remove = self.stop()
        pod_name = f"hasteward-{self.member}-{self.inputs.run}"
        reader = self.facts.on_volumes(self.cluster, self.member, pod_name)
        pod = json.dumps(manifest(self.cluster.namespace, reader, self.inputs.run))
        return [fence, pause, replace(remove, args={MANIFEST: pod})]

    def quiesce(self, *, empty: bool) -> list[Act]:
        """Return the steps that stop the member, start a helper pod on its volumes, and check its data again.

        `empty` is whether the plan found no data on the member.
        """
        name = self.member
        pod_manifest = json.dumps(manifest(self.cluster.namespace, self.helper(), self.inputs.run))
        helper_text = f"start a helper pod on the volumes of {name}, once no other pod uses them"
        verify_text = f"read the position of {name} again and compare it with {self.primary}"
        verify_args = {"data": DATA_DIRECTORY, "empty": "yes" if empty else "no"}
        return [
            *self.stop(),
            self._act(StepKind.HELPER, helper_text, Reversal.REVERSIBLE, {"manifest": pod_manifest}),
            self._act(StepKind.VERIFY, verify_text, Reversal.READ_ONLY, verify_args),
        ]

    def helper(self) -> Helper:
        """Describe the helper pod, which mounts all of the member's volumes and the replication
        certificates.
        """
        name = self.member
        pod_name = f"hasteward-heal-{name}-{self.inputs.run}"
        helper = self.facts.on_volumes(self.cluster, name, pod_name, read_only=False)
        mounts = list(helper.mounts)
        for folder in self.inputs.tablespaces:
            # `folder` ends in "/<tablespace>/data", and the tablespace's PVC is mounted one level above.
            mount_path = folder.removesuffix("/data")
            tablespace = mount_path.rpartition("/")[2]
            mounts.append(Mount(claim_of_tablespace(name, tablespace), mount_path, read_only=False))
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
        """Return the step that saves all files on the member's volumes in the repository."""
        text = f"capture the data directory of {self.member}, which nothing writes to now, and verify it"
        return self._act(StepKind.CAPTURE, text, Reversal.READ_ONLY, self._args)

    def rewind(self) -> list[Act]:
        """Return the two steps that rewind the member to where its history diverged from the primary's.

        The first gives the data directory a temporary name, so that no server starts on half-rewound data,
        and runs pg_rewind on it. The second renames it back. No copy of the old data stays on the volume.
        """
        rewind_text = (
            f"rewind {self.member} to where its WAL diverged from that of {self.primary} (pg_rewind); if"
            " that fails, clone it"
        )
        rename_text = f"rename the rewound data of {self.member} back"
        return [
            self._act(StepKind.REWIND, rewind_text, Reversal.FORWARD_ONLY, self._args),
            self._rename_into_place(rename_text, old_data="drop"),
        ]

    def clone(self, *, kept: str, empty: bool) -> list[Act]:
        """Return the steps that clone the primary into a new directory, and rename that to the member's.

        `kept` says why the old data can stay until the member streams, such as "12 GiB free". If it is "",
        the old data is deleted first, which cannot be undone. An `empty` member has no data to delete.
        """
        name = self.member
        clone_text = f"clone {self.primary} onto the volume of {name} (pg_basebackup)"
        if kept or empty:
            if empty:
                rename_text = f"rename the clone to the data directory of {name}, which is empty"
            else:
                rename_text = (
                    f"replace the data of {name} with the clone;"
                    f" the old data is kept until it streams ({kept})"
                )
            clone = self._act(StepKind.CLONE, clone_text, Reversal.REVERSIBLE, self._args)
            return [clone, self._rename_into_place(rename_text, old_data="keep" if kept else "drop")]
        delete_text = f"delete the data of {name}: there may be no space to keep it beside a clone"
        return [
            self._act(StepKind.EMPTY, delete_text, Reversal.FORWARD_ONLY, self._args),
            self._act(StepKind.CLONE, clone_text, Reversal.FORWARD_ONLY, self._args),
            self._rename_into_place(f"rename the clone to the data directory of {name}", old_data="drop"),
        ]

    def replace_volumes(self) -> Act:
        """Return the step that deletes the member's PVCs, so that the operator creates a new member."""
        claims = ", ".join(mount.claim for mount in self.helper().mounts)
        text = (
            f"delete the PVCs of {self.member} ({claims}); the operator clones {self.primary} onto new ones"
        )
        return self._act(StepKind.REPLACE, text, Reversal.FORWARD_ONLY, self._args)

    def _rename_into_place(self, text: str, old_data: str) -> Act:
        """Return the step that renames rewound or cloned data from its temporary name to the data directory.

        `old_data` says what becomes of any data that is there: "keep" moves it aside, "drop" deletes it.
        """
        return self._act(StepKind.ADOPT, text, Reversal.FORWARD_ONLY, {**self._args, "old": old_data})

    def release(self) -> list[Act]:
        """Return the steps that delete the helper pod, resume reconciliation and lift the member's fence."""
        helper = self._release(StepKind.HELPER, f"delete the helper pod on the volumes of {self.member}")
        resume = self._release(StepKind.PAUSE, "resume reconciliation; the operator recreates the pod")
        if self.fenced:
            return [helper, resume, unfence(self.member)]
        return [helper, resume, self._release(StepKind.FENCE, f"remove our fence of {self.member}")]

    def _release(self, kind: StepKind, text: str) -> Act:
        """Return the step that undoes the earlier step of this kind once it is no longer needed."""
        return Act(f"release-{kind}", RELEASE, self.member, text, Reversal.READ_ONLY, {"of": kind.value})

    def discard(self) -> Act:
        """Return the step that deletes the member's old data once the member streams."""
        text = f"delete the old data on the volume of {self.member}, once it streams"
        return self._act(StepKind.DISCARD, text, Reversal.FORWARD_ONLY, self._args)
