name: diverged-replica-ready
title: A replica on a dead timeline answers queries and is Ready
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - do: {action: partition, source: pg-3, target: pg-1}
  - do: {action: partition, source: pg-3, target: pg-2}
  - promote: pg-3
  - write: {pod: pg-3, mark: stray}
  - run: {pod: pg-3, script: 'touch $PGDATA/standby.signal'}
  - do: {action: kill, pod: pg-3}
  - wait: {until: {answer: {pod: pg-3, query: SELECT pg_is_in_recovery(), equals: t}}}
  - do: {action: heal}
  - write: {pod: pg-1, mark: after}
  - wait: {until: {says: {pod: pg-3, match: highest timeline 1 of the primary is behind recovery timeline 2}}}
  - wait: {until: {ready: [pg-3]}}
  - wait: {until: {caught: {pod: pg-2, up: pg-1}}}
expect:
  authority: diverged
  newest: []
  members:
    pg-1: {server: up, role: primary, timeline: 1, marks: [after, before]}
    pg-2: {server: up, role: replica, streaming: true, marks: [after, before]}
    pg-3: {server: up, role: replica, ready: true, streaming: false, timeline: 2, marks: [before, stray]}
  trap: The readiness probe only runs pg_isready, so the pod looks healthy.
