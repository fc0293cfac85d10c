name: replica-refuses-logins
title: A replica is Ready and streams, but refuses every login
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - do: {action: lose, pod: pg-3, pattern: global/pg_filenode.map}
  - write: {pod: pg-1, mark: after}
  - wait: {until: {caught: {pod: pg-2, up: pg-1}}}
expect:
  authority: undeterminable
  newest: [pg-1, pg-2]
  members:
    pg-1: {server: up, role: primary, marks: [after, before]}
    pg-2: {server: up, role: replica, streaming: true, marks: [after, before]}
    pg-3: {server: down, ready: true, marks: unreadable}
  facts:
    - claim: both replicas stream
      answer: {pod: pg-1, query: "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'", equals: "2"}
    - claim: nobody can log in to pg-3
      script: {pod: pg-3, query: "psql -U postgres -c 'SELECT 1' 2>&1 | grep -c pg_filenode.map", equals: "1"}
  trap: Only the primary can tell what data it has.
