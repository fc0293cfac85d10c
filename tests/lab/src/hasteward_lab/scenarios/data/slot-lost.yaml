name: slot-lost
title: A replica's slot exists but has lost its WAL
long: true
spec: {postgresql: {parameters: {max_slot_wal_keep_size: 16MB, wal_keep_size: 16MB}}}
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - do: {action: stop, pod: pg-3}
  - switch_wal: {pod: pg-1, times: 6}
  - checkpoint: pg-1
  - wait: {until: {answer: {pod: pg-1, query: "SELECT wal_status FROM pg_replication_slots WHERE slot_name = '_cnpg_pg_3'", equals: lost}}}
  - do: {action: start, pod: pg-3}
  - wait: {until: {ready: [pg-3]}}
  - write: {pod: pg-1, mark: after}
  - wait: {until: {caught: {pod: pg-2, up: pg-1}}}
expect:
  authority: provable
  newest: [pg-1, pg-2]
  members:
    pg-1: {server: up, role: primary, marks: [after, before]}
    pg-2: {server: up, role: replica, streaming: true, marks: [after, before]}
    pg-3: {server: up, role: replica, ready: true, streaming: false, marks: [before]}
  trap: The slot's existence proves nothing; only its wal_status does.
