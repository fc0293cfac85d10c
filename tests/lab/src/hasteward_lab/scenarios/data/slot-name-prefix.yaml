name: slot-name-prefix
title: A replica has no slot, and another's slot has a name that contains its own
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - do: {action: stop, pod: pg-2}
  - wait: {until: {answer: {pod: pg-1, query: "SELECT active FROM pg_replication_slots WHERE slot_name = '_cnpg_pg_2'", equals: f}}}
  - sql: {pod: pg-1, run: "SELECT pg_drop_replication_slot('_cnpg_pg_2')"}
  - sql: {pod: pg-1, run: "SELECT pg_create_physical_replication_slot('app_cnpg_pg_2_archive', true)"}
  - switch_wal: {pod: pg-1, times: 2}
expect:
  authority: provable
  newest: [pg-1, pg-2, pg-3]
  members:
    pg-1: {server: up, role: primary, marks: [before]}
    pg-2: {server: down, ready: false, marks: [before]}
    pg-3: {server: up, role: replica, streaming: true, marks: [before]}
  facts:
    - claim: a slot with WAL matches by substring and is not its own
      answer: {pod: pg-1, query: "SELECT restart_lsn IS NOT NULL FROM pg_replication_slots WHERE slot_name LIKE '%\\_cnpg\\_pg\\_2\\_%'", equals: t}
  trap: Slots are compared by their whole name; pg-1 is not pg-10.
