name: diverged-replica-fenced
title: From 1.31 on the operator fences a replica that had more WAL than the promoted one
long: true
level: "1.31"
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - do: {action: isolate, pod: pg-2}
  - write: {pod: pg-1, mark: lost}
  - wait: {until: {caught: {pod: pg-3, up: pg-1}}}
  - do: {action: stop, pod: pg-1}
  - wait: {until: {not_streaming: [pg-2]}}
  - do: {action: heal}
  - promote: pg-2
  - patch: {object: cluster/status, merge: {status: {currentPrimary: pg-2, targetPrimary: pg-2}}}
  - write: {pod: pg-2, mark: after}
  - operator: up
  - do: {action: start, pod: pg-1}
  - wait: {until: {down: [pg-3]}, within: 90}
  - wait: {until: {not_ready: [pg-3]}}
  - wait: {until: {ready: [pg-1]}, within: 90}
  - wait: {until: {caught: {pod: pg-1, up: pg-2}}}
expect:
  authority: diverged
  newest: []
  members:
    pg-1: {server: up, role: replica, streaming: true, marks: [after, before]}
    pg-2: {server: up, role: primary, timeline: 2, marks: [after, before]}
    pg-3: {server: down, ready: false, timeline: 1, marks: [before, lost]}
  facts:
    - claim: the operator has parked it
      value: {path: status.divergedInstances.pg-3.parked, equals: true}
  trap: A rewind leaves it fenced, and `kubectl cnpg destroy` deletes the last copy of acknowledged rows.
