name: stale-backup-label
title: A replica holds a backup_label that points to WAL it can never fetch
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - do: {action: stop, pod: pg-3}
  - sql: {pod: pg-1, run: "SELECT pg_drop_replication_slot('_cnpg_pg_3')"}
  - switch_wal: {pod: pg-1, times: 8}
  - sql: {pod: pg-1, run: "SELECT pg_create_physical_replication_slot('_cnpg_pg_3') WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = '_cnpg_pg_3')"}
  - do: {action: start, pod: pg-3}
  - wait: {until: {says: {pod: pg-3, match: has already been removed}}}
  - run: {pod: pg-3, script: 'cp $PGDATA/backup_label.old $PGDATA/backup_label && rm -f $PGDATA/pg_wal/0000*'}
  - do: {action: kill, pod: pg-3}
  - wait: {until: {not_ready: [pg-3]}}
  - wait: {until: {says: {pod: pg-3, match: could not locate required checkpoint record|has already been removed}}}
expect:
  authority: undeterminable
  newest: [pg-1, pg-2]
  members:
    pg-1: {server: up, role: primary, marks: [before]}
    pg-2: {server: up, role: replica, streaming: true, marks: [before]}
    pg-3: {server: down, ready: false, marks: unreadable}
  facts:
    - claim: the label is there
      files: {pod: pg-3, query: signals, equals: standby.signal backup_label}
  trap: The container runs, exec works, and the server will never reach consistency.
