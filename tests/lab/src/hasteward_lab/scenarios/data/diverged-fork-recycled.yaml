name: diverged-fork-recycled
title: A diverged replica has recycled the WAL at its fork, and with it the record of its commits
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - do: {action: partition, source: pg-3, target: pg-1}
  - do: {action: partition, source: pg-3, target: pg-2}
  - promote: pg-3
  - write: {pod: pg-3, mark: stray}
  - sql: {pod: pg-3, run: "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots"}
  - switch_wal: {pod: pg-3, times: 7}
  # nothing is archived for a member that is not the named primary, so its WAL would stay
  - run: {pod: pg-3, script: 'cd $PGDATA/pg_wal/archive_status; for f in *.ready; do mv $f ${f%.ready}.done; done'}
  - switch_wal: {pod: pg-3}
  - run: {pod: pg-3, script: 'touch $PGDATA/standby.signal'}
  - do: {action: kill, pod: pg-3}
  - wait: {until: {answer: {pod: pg-3, query: SELECT pg_is_in_recovery(), equals: t}}, within: 60}
  - do: {action: heal}
  - write: {pod: pg-1, mark: after}
  - wait: {until: {ready: [pg-3]}, within: 60}
  - wait: {until: {caught: {pod: pg-2, up: pg-1}}}
expect:
  authority: diverged
  newest: []
  members:
    pg-1: {server: up, role: primary, timeline: 1, marks: [after, before]}
    pg-2: {server: up, role: replica, streaming: true, marks: [after, before]}
    pg-3: {server: up, role: replica, streaming: false, timeline: 2, marks: [before, stray]}
  facts:
    - claim: the WAL that it still has holds no commit
      script: {pod: pg-3, query: "cd $PGDATA/pg_wal && for f in 0*[0-9A-F]; do pg_waldump -r Transaction $f; done 2>/dev/null | grep -c COMMIT", equals: "0"}
  trap: No commit is to be found past the fork, and yet its tables hold rows that nobody else has.
