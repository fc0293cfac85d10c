name: two-members-down
title: Both replicas are down and only the primary answers
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - do: {action: stop, pod: pg-2}
  - do: {action: stop, pod: pg-3}
  - write: {pod: pg-1, mark: after}
expect:
  authority: provable
  newest: [pg-1]
  members:
    pg-1: {server: up, role: primary, ready: true, marks: [after, before]}
    pg-2: {server: down, ready: false, marks: [before]}
    pg-3: {server: down, ready: false, marks: [before]}
  facts:
    - claim: the Cluster still calls it healthy
      value: {path: status.phase, equals: Cluster in healthy state}
  trap: Two of three are down although the phase is healthy; the only copy of the new rows must not be touched.
