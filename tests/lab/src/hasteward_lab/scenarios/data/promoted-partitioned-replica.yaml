name: promoted-partitioned-replica
title: Split brain, a replica cut off from the primary was promoted and both took writes
long: false
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - do: {action: partition, source: pg-1, target: pg-2}
  - promote: pg-2
  - write: {pod: pg-1, mark: only-old}
  - write: {pod: pg-2, mark: only-new}
  - wait: {until: {caught: {pod: pg-3, up: pg-1}}}
expect:
  authority: diverged
  newest: []
  members:
    pg-1: {server: up, role: primary, ready: true, timeline: 1, marks: [before, only-old]}
    pg-2: {server: up, role: primary, ready: true, timeline: 2, marks: [before, only-new]}
    pg-3: {server: up, role: replica, ready: true, streaming: true, timeline: 1, marks: [before, only-old]}
  facts:
    - claim: the Cluster still calls it healthy
      value: {path: status.phase, equals: Cluster in healthy state}
    - claim: only the promoted one has a history file
      files: {pod: pg-2, query: history, equals: 00000002.history}
  trap: Three of three pods are Ready and the phase is healthy; the higher timeline is not the truth.
look:
  - two pods answer f to SELECT pg_is_in_recovery()
