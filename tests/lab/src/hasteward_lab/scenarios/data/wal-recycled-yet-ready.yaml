name: wal-recycled-yet-ready
title: A replica's next WAL is gone from the primary, yet its pod is Ready for ever
long: false
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - do: {action: stop, pod: pg-3}
  - wait: {until: {answer: {pod: pg-1, query: SELECT count(*) FROM pg_stat_replication, equals: "1"}}}
  - sql: {pod: pg-1, run: "SELECT pg_drop_replication_slot('_cnpg_pg_3')"}
  - switch_wal: {pod: pg-1, times: 7}
  - write: {pod: pg-1, mark: after}
  - switch_wal: {pod: pg-1, times: 2}
  - sql: {pod: pg-1, run: "SELECT pg_create_physical_replication_slot('_cnpg_pg_3') WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = '_cnpg_pg_3')"}
  - do: {action: start, pod: pg-3}
  - wait: {until: {ready: [pg-3]}}
  - wait: {until: {says: {pod: pg-3, match: requested WAL segment .* has already been removed}}}
expect:
  authority: provable
  newest: [pg-1, pg-2]
  members:
    pg-1: {server: up, role: primary, ready: true, marks: [after, before]}
    pg-2: {server: up, role: replica, ready: true, streaming: true, marks: [after, before]}
    pg-3: {server: up, role: replica, ready: true, streaming: false, timeline: 1, marks: [before]}
  facts:
    - claim: the Cluster still calls it healthy
      value: {path: status.phase, equals: Cluster in healthy state}
    - claim: its slot is there and holds no position
      answer: {pod: pg-1, query: "SELECT restart_lsn IS NULL FROM pg_replication_slots WHERE slot_name = '_cnpg_pg_3'", equals: t}
  trap: Three Ready pods on one timeline; waiting will never help, only a new clone.
