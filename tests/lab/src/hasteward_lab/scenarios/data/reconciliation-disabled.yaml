name: reconciliation-disabled
title: Reconciliation was paused and never resumed, so a deleted pod is not recreated
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - annotate: {cluster: {cnpg.io/reconciliationLoop: disabled}}
  - do: {action: delete, pod: pg-3}
  - write: {pod: pg-1, mark: after}
  - wait: {until: {caught: {pod: pg-2, up: pg-1}}}
  - pause: 3
expect:
  authority: provable
  newest: [pg-1, pg-2]
  members:
    pg-1: {server: up, role: primary, ready: true, marks: [after, before]}
    pg-2: {server: up, role: replica, ready: true, streaming: true, marks: [after, before]}
    pg-3: {server: missing, timeline: 1, marks: [before]}
  facts:
    - claim: its claim is there
      value: {object: persistentvolumeclaims/pg-3, path: status.phase, equals: Bound}
    - claim: the phase has not noticed
      value: {path: status.phase, equals: Cluster in healthy state}
  trap: A tool that was killed midway left this annotation, and the operator has ignored the cluster since.
