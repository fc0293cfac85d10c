name: galera-lineage-split
title: A member bootstrapped its own cluster, with a new UUID
source: "mariadb-operator #1905"
engine: galera
spec: {livenessProbe: {failureThreshold: 100}}
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - do: {action: partition, source: db-2, target: db-0}
  - do: {action: partition, source: db-2, target: db-1}
  - do: {action: stop, pod: db-2}
  - do: {action: lose, pod: db-2, pattern: grastate.dat}
  - put: {pod: db-2, path: /etc/mysql/mariadb.conf.d/1-bootstrap.cnf, text: "[galera]\nwsrep_new_cluster=\"ON\"\n"}
  - do: {action: start, pod: db-2}
  - wait: {until: {wsrep: {db-2: Synced 1, db-0: Synced 2}}, within: 30}
  - write: {pod: db-2, mark: minor, rows: 3000}
  - write: {pod: db-0, mark: major}
  - wait: {until: {caught: {pod: db-1, up: db-0}}}
expect:
  authority: diverged
  newest: []
  members:
    db-0: {server: up, wsrep: Synced 2, verdict: diverged, marks: [before, major]}
    db-1: {server: up, wsrep: Synced 2, verdict: diverged, marks: [before, major]}
    db-2: {server: up, wsrep: Synced 1, verdict: diverged, marks: [before, minor]}
  remedies: {db-0: none, db-1: none, db-2: none}
  trap: Seqnos of two histories cannot be compared, and a larger one proves nothing.
