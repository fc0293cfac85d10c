name: primary-stopped-by-slot
title: The slot of an absent replica has filled the primary's volume, and its copy that of the standby
long: true
members: 3
volume_size: 256Mi
steps:
  - patch: {object: cluster, merge: {spec: {postgresql: {parameters: {wal_keep_size: "0", min_wal_size: 32MB}}}}}
  - wait: {until: {answer: {pod: pg-1, query: SHOW wal_keep_size, equals: "0"}}, within: 60}
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  # A copy that was made before pg-3 first connected has no position, and never gets one. The next copy has.
  - sql: {pod: pg-2, run: SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE restart_lsn IS NULL}
  - wait: {until: {answer: {pod: pg-2, query: "SELECT count(restart_lsn) FROM pg_replication_slots", equals: "1"}}, within: 60}
  - operator: idle
  - do: {action: stop, pod: pg-3}
  - switch_wal: {pod: pg-1, times: 7}
  - write: {pod: pg-1, mark: after}
  - sql: {pod: pg-1, run: CREATE TABLE acknowledged AS SELECT 1 AS n}
  - wait: {until: {caught: {pod: pg-2, up: pg-1}}}
  - checkpoint: pg-2
  - do: {action: fill, pod: pg-2, leave: 4000000}
  - do: {action: fill, pod: pg-1, leave: 4000000}
  - run:
      pod: pg-1
      script: |
        psql -X -U postgres -c "SELECT pg_logical_emit_message(false, 'lab', repeat('x', 1000000)) FROM generate_series(1, 200)" || true
  - wait: {until: {value: {object: pods/pg-1, path: status.containerStatuses.0.lastState.terminated.exitCode, equals: 4}}, within: 60}
expect:
  authority: provable
  newest: [pg-1, pg-2]
  members:
    pg-1: {server: down, ready: false, marks: [after, before]}
    pg-2: {server: up, role: replica, marks: [after, before]}
    pg-3: {server: down, ready: false, marks: [before]}
  facts:
    - claim: the copy of the slot retains the same WAL on the standby
      answer: {pod: pg-2, query: "SELECT pg_last_wal_replay_lsn() - restart_lsn > 90e6 FROM pg_replication_slots", equals: t}
  trap: pg-3 needs the primary to catch up, and the primary needs pg-3 to catch up. Dropping the slot leaves its copy.
