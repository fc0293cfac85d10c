name: idle-divergence
title: A stray timeline with 100 MB of WAL and not one commit
long: false
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - do: {action: partition, source: pg-3, target: pg-1}
  - do: {action: partition, source: pg-3, target: pg-2}
  - promote: pg-3
  - switch_wal: {pod: pg-3, times: 6}
  - write: {pod: pg-1, mark: business, rows: 10}
  - wait: {until: {caught: {pod: pg-2, up: pg-1}}}
expect:
  authority: provable
  newest: [pg-1, pg-2]
  members:
    pg-1: {server: up, role: primary, timeline: 1, marks: [before, business]}
    pg-2: {server: up, role: replica, streaming: true, marks: [before, business]}
    pg-3: {server: up, role: primary, timeline: 2, marks: [before]}
  facts:
    - claim: the stray one is far ahead in bytes
      answer: {pod: pg-3, query: "SELECT pg_current_wal_lsn() - '0/0' > 90000000", equals: t}
  trap: WAL volume says nothing about value; the ten rows are on the member with less WAL.
