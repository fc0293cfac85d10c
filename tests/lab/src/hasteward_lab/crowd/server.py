"""The scale test's API server: no kubelet, no controllers, and Jobs that complete without running.

`hasteward_lab.crowd.crowd` starts and stops it. It answers each line on stdin with one line of statistics:
the calls since the last query, and all Jobs so far.
"""

from __future__ import annotations

import asyncio
import gc
import json
import secrets
import ssl
import sys
import time
from collections import Counter
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, cast

import yaml
from aiohttp import web

from hasteward.app.output.summary import Summary, text_of
from hasteward.domain.errors import ExitCode
from hasteward_lab.api import app
from hasteward_lab.api.auth import bootstrap
from hasteward_lab.api.auth.identity import User
from hasteward_lab.api.context import ApiContext
from hasteward_lab.api.crd import install
from hasteward_lab.api.resources import DEFINITIONS, JOBS, NAMESPACES, PODS
from hasteward_lab.api.store import Event, Store, now
from hasteward_lab.kubeconfig import render
from hasteward_lab.pki import Authority
from hasteward_monitoring.scheduling.promise import PromiseRecord, TaskKind
from hasteward_operator.policies.objects import policy_spec
from hasteward_operator.policies.records import ANNOTATION, annotation_of
from hasteward_operator.policies.rules import PREFIX, PolicySpec, cluster_policy
from hasteward_operator.policies.scheduled_tasks import promises
from hasteward_operator.publishing.statuses import policy_status

Object = dict[str, Any]

#: the namespace of the operator and its Jobs
NAMESPACE = "steward"
#: The length of the watch history; etcd keeps five minutes of changes.
_HISTORY = 100_000
_API_GROUP = PREFIX.rstrip("/")


class Ender:
    """Ends each Job `seconds` after it was created, as if its pod had written the summary of a run."""

    def __init__(self, store: Store, seconds: float) -> None:
        self._store = store
        self._seconds = seconds
        self._running_jobs = 0
        #: peak number of concurrent Jobs
        self.most = 0
        #: kind, cluster or repository, due time and time of creation of each Job
        self.jobs: list[tuple[str, str, str, float]] = []
        store.on_change(self._on_change)

    def _on_change(self, event: Event) -> None:
        """Record a new Job and schedule its end; remove a Job's pod once the Job is published or deleted."""
        if event.resource != JOBS:
            return
        if event.before is None and event.after is not None:
            meta = event.after["metadata"]
            job_annotations = {name.removeprefix(PREFIX): text for name, text in meta["annotations"].items()}
            subject = job_annotations.get("cluster") or job_annotations["repository"]
            kind = meta["labels"][f"{PREFIX}kind"]
            self.jobs.append((kind, subject, job_annotations["due"], time.time()))
            self._running_jobs += 1
            self.most = max(self.most, self._running_jobs)
            asyncio.get_running_loop().call_later(self._seconds, self._complete_job, meta["name"], kind)
        elif event.before is not None and (event.after is None or _is_published(event.after)):
            # Remove the pod before its Job: this server is too slow to search 20,000 pods by label.
            self._store.finish(PODS, NAMESPACE, event.before["metadata"]["name"])

    def _complete_job(self, name: str, kind: str) -> None:
        """Mark a Job complete, with a succeeded pod whose termination message is a run's summary."""
        self._running_jobs -= 1
        moment = datetime.now(UTC)
        facts = {"snapshot": secrets.token_hex(32), "size": 1 << 30}
        summary = text_of(Summary(kind, "5e1f7a0c", ExitCode.OK, moment, moment, facts=facts))
        terminated = {"exitCode": 0, "reason": "Completed", "finishedAt": now(), "message": summary}
        status = {"name": "hasteward", "state": {"terminated": terminated}}
        meta = {"name": name, "namespace": NAMESPACE, "labels": {"job-name": name}}
        pod = {"metadata": meta, "spec": {}, "status": {"phase": "Succeeded", "containerStatuses": [status]}}
        self._store.create(PODS, pod, status=True)

        def complete(job: Object) -> None:
            condition = {"type": "Complete", "status": "True", "lastTransitionTime": now()}
            job["status"] = {
                "startTime": now(),
                "completionTime": now(),
                "succeeded": 1,
                "conditions": [condition],
            }

        self._store.modify(JOBS, NAMESPACE, name, complete)


def _is_published(job: Object) -> bool:
    """Return whether the operator has copied the run's summary into the Job's annotations."""
    return f"{PREFIX}summary" in job["metadata"]["annotations"]


def _definitions() -> list[Object]:
    """Return hasteward's CRDs and the CRD `Box`, whose objects stand for the simulated databases."""
    folder = bootstrap.manifests().parent / "crds"
    ours = [yaml.safe_load(path.read_text(encoding="utf-8")) for path in sorted(folder.glob("[bd]*.yaml"))]
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    version = {"name": "v1", "served": True, "storage": True, "schema": schema}
    names = {"kind": "Box", "plural": "boxes", "singular": "box"}
    spec = {"group": "toys.example.com", "names": names, "scope": "Namespaced", "versions": [version]}
    return [*ours, {"metadata": {"name": "boxes.toys.example.com"}, "spec": spec}]


def _create_clusters(context: ApiContext, clusters: int, policies: int, spec: Object, since: str) -> None:
    """Create the clusters, with a namespace and a policy for each group.

    `since` is when an operator adopted them, or "" if none has.
    """
    store = context.store
    for item in _definitions():
        store.create(DEFINITIONS, item)
        install.establish(store, item["metadata"]["name"])

    def create(group: str, version: str, plural: str, body: Object) -> None:
        resource = context.catalog.find(group, version, plural)
        assert resource is not None
        store.create(resource, body, status=True)

    secret = {"name": "restic", "namespace": NAMESPACE}
    restic = {"repository": "s3:https://s3.example.com/backups", "passwordSecretRef": secret}
    repository = {"metadata": {"name": "near"}, "spec": {"restic": restic}}
    create(_API_GROUP, "v1alpha1", "backuprepositories", repository)
    for number in range(policies):
        store.create(NAMESPACES, {"metadata": {"name": f"team-{number}"}, "status": {"phase": "Active"}})
        body: Object = {"metadata": {"name": f"team-{number}"}, "spec": {"repositories": ["near"], **spec}}
        meta: Object = {"metadata": {"generation": 1}}
        # The status that a previous operator would have left.
        status = policy_status(meta, len(range(number, clusters, policies)), "", datetime.now(UTC))
        create(_API_GROUP, "v1alpha1", "backuppolicies", body | {"status": status})
    policy = policy_spec({"spec": {"repositories": ["near"], **spec}})
    for number in range(clusters):
        team = f"team-{number % policies}"
        box_annotations = {f"{PREFIX}policy": team}
        if since:
            box_annotations |= _adoption_annotations(policy, f"crowd/{team}/box-{number}", since)
        meta = {"name": f"box-{number}", "namespace": team, "annotations": box_annotations}
        create("toys.example.com", "v1", "boxes", {"metadata": meta, "spec": {"size": "1Gi"}})


def _adoption_annotations(spec: PolicySpec, cluster: str, since: str) -> Object:
    """Return the annotations that an operator writes when it adopts a cluster that has a backup."""
    policy = cluster_policy({"team": spec}, {f"{PREFIX}policy": "team"}, cluster)
    assert policy is not None
    adopted = datetime.fromisoformat(since)
    records = {
        promise: PromiseRecord(schedule.next(adopted), stored_since=adopted)
        for promise, schedule in promises(policy)
        if schedule and promise.kind is TaskKind.BACKUP
    }
    values = {"managed": "true", "managed-since": since, ANNOTATION: annotation_of(records, cluster)}
    return {PREFIX + name: text for name, text in values.items()}


def _take_call_counts(context: ApiContext) -> dict[str, int]:
    """Count the calls since the last query, by verb and resource, and clear the audit log."""
    calls = [record.call for record in context.audit]
    context.audit.clear()
    counts: Counter[str] = Counter()
    for call in calls:
        resource = "/".join(name for name in (call.resource, call.subresource) if name)
        counts[f"{call.verb} {resource}"] += 1
    return counts


async def _serve(folder: Path, settings: Object) -> None:
    """Start the API server, write its kubeconfig, and answer each line on stdin with statistics."""
    store = Store(_HISTORY)
    authority = Authority("crowd")
    pair = authority.issue("kube-apiserver", ("127.0.0.1",))
    certificate, key = folder / "api.crt", folder / "api.key"
    certificate.write_bytes(pair.certificate)
    key.write_bytes(pair.key)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    bootstrap.install(store, NAMESPACE, authority.pair.certificate.decode())
    # No runtime is needed: nothing execs into these pods.
    no_runtime = cast("Any", None)
    context = ApiContext(store, no_runtime, {"crowd": User("crowd", ("system:masters",))}, "crowd-lab")
    _create_clusters(context, settings["clusters"], settings["policies"], settings["spec"], settings["since"])
    ender = Ender(store, settings["seconds"])
    runner = web.AppRunner(app.build(context, no_runtime), access_log=None, shutdown_timeout=1.0)
    await runner.setup()
    site = web.TCPSite(runner, "127.0.0.1", 0, ssl_context=tls)
    await site.start()
    port = runner.addresses[0][1]
    text = render("crowd", port, authority.pair.certificate, {"admin": "crowd"}, NAMESPACE)
    (folder / "kubeconfig").write_text(text, encoding="utf-8")
    gc.freeze()
    _say("ready")
    while await asyncio.to_thread(sys.stdin.readline):
        _say(json.dumps({"calls": _take_call_counts(context), "jobs": ender.jobs, "most": ender.most}))


def _say(line: str) -> None:
    """Write one line to the parent and flush it."""
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


if __name__ == "__main__":
    gc.set_threshold(50_000)
    asyncio.run(_serve(Path(sys.argv[1]), json.loads(sys.argv[2])))
