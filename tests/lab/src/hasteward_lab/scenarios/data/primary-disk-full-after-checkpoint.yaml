name: primary-disk-full-after-checkpoint
title: The primary crashed on a full volume, and all its WAL is after the last checkpoint
long: true
volume_size: 256Mi
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - checkpoint: pg-1
  - operator: idle
  - do: {action: fill, pod: pg-1, leave: 50331648}
  - write: {pod: pg-1, mark: during, rows: 1000}
  - settle: pg-1
  - run:
      pod: pg-1
      script: |
        psql -X -U postgres -c "SELECT pg_logical_emit_message(false, 'lab', repeat('x', 1000000)) FROM generate_series(1, 200)" || true
  - wait: {until: {says: {pod: pg-1, match: 'No space left on device', previous: true}}}
  - do: {action: stop, pod: pg-1}
  - do: {action: fill, pod: pg-1, leave: 0}
  - do: {action: start, pod: pg-1}
  - wait: {until: {value: {object: pods/pg-1, path: status.containerStatuses.0.lastState.terminated.exitCode, equals: 4}}, within: 40}
expect:
  authority: provable
  newest: [pg-1, pg-2, pg-3]
  members:
    pg-1: {server: down, ready: false, marks: [before, during]}
    pg-2: {server: up, role: replica, marks: [before, during]}
    pg-3: {server: up, role: replica, marks: [before, during]}
  facts:
    - claim: it did not stop in order
      control: {pod: pg-1, query: Database cluster state, equals: in production}
  trap: No segment may be pruned, each one is needed to start; space must come from elsewhere.
