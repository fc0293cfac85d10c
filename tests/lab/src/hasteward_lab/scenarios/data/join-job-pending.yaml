name: join-job-pending
title: A lost replica is to be recloned, and the Job's pod is unschedulable
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - do: {action: unschedulable, pod: pg-3}
  - do: {action: lose-pvc, pod: pg-3}
  - wait: {until: {value: {path: status.phase, equals: Creating a new replica}}, within: 60}
expect:
  authority: provable
  newest: [pg-1, pg-2]
  members:
    pg-1: {server: up, role: primary, ready: true, marks: [before]}
    pg-2: {server: up, role: replica, ready: true, streaming: true, marks: [before]}
    pg-3: {server: missing}
  trap: The job's pod carries the cluster's label and is no member; a second clone would fight over the claim.
