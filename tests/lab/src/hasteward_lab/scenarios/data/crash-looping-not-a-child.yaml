name: crash-looping-not-a-child
title: A replica that replayed past the fork cannot start any more
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - do: {action: partition, source: pg-2, target: pg-1}
  - do: {action: partition, source: pg-2, target: pg-3}
  - write: {pod: pg-1, mark: only-old}
  - checkpoint: pg-1
  - wait: {until: {caught: {pod: pg-3, up: pg-1}}}
  - checkpoint: pg-3
  - promote: pg-2
  - write: {pod: pg-2, mark: only-new}
  - do: {action: partition, source: pg-3, target: pg-1}
  - do: {action: partition, source: pg-3, target: pg-2}
  - copy_file: {source: pg-2, target: pg-3, path: pg_wal/00000002.history}
  - do: {action: kill, pod: pg-3}
  - wait: {until: {says: {pod: pg-3, match: requested timeline 2 is not a child of this server's history}}}
  - wait: {until: {not_ready: [pg-3]}}
expect:
  authority: diverged
  newest: []
  members:
    pg-1: {server: up, role: primary, timeline: 1, marks: [before, only-old]}
    pg-2: {server: up, role: primary, timeline: 2, marks: [before, only-new]}
    pg-3: {server: down, ready: false, timeline: 1}
  facts:
    - claim: before its restart nothing gave it away, the checkpoint lies behind the fork
      control: {pod: pg-3, query: Database cluster state, equals: in archive recovery}
  trap: It fails at a routine restart, but the cause is the earlier divergence.
