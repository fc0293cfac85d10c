name: shadowing-auto-conf
title: A leftover primary_conninfo in postgresql.auto.conf shadows the operator's
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - run: {pod: pg-3, script: "chmod u+w $PGDATA/postgresql.auto.conf; echo \"primary_conninfo = 'host=pg-rw user=streaming_replica sslmode=verify-ca sslkey=/tmp/certs/tls.key sslcert=/tmp/certs/tls.crt sslrootcert=/tmp/certs/ca.crt'\" >> $PGDATA/postgresql.auto.conf"}
  - do: {action: kill, pod: pg-3}
  - wait: {until: {says: {pod: pg-3, match: 'root certificate file .*/tmp/certs/ca.crt.* does not exist'}}}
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
  trap: It was repaired by pg_basebackup -R, is Ready, and has silently never streamed since.
