name: new-timeline-old-controldata
title: A healthy replica streams on timeline 2 while its pg_controldata says 1
long: false
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - do: {action: stop, pod: pg-1}
  - run: {pod: pg-3, script: 'sed -i "s/host=pg-rw/host=${pg-2}/" $PGDATA/override.conf'}
  - promote: pg-2
  - sql: {pod: pg-2, run: "SELECT pg_create_physical_replication_slot('_cnpg_pg_3') WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = '_cnpg_pg_3')"}
  - sql: {pod: pg-3, run: "SELECT pg_reload_conf()"}
  - wait: {until: {streaming: [pg-3]}}
  - write: {pod: pg-2, mark: after}
  - wait: {until: {caught: {pod: pg-3, up: pg-2}}}
expect:
  authority: leader_not_primary
  newest: [pg-2, pg-3]
  members:
    pg-1: {server: down, ready: false, timeline: 1, marks: [before]}
    pg-2: {server: up, role: primary, timeline: 2, marks: [after, before]}
    pg-3: {server: up, role: replica, streaming: true, timeline: 2, control_timeline: 1, marks: [after, before]}
  trap: A tool that reads pg_controldata calls the streaming replica stale and reseeds it.
