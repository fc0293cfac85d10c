name: galera-root-password-differs
title: Root's password no longer matches the Secret, so all probes fail
engine: galera
spec: {livenessProbe: {failureThreshold: 100}}
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - operator: down
  - sql: {pod: db-0, run: "ALTER USER root@'%' IDENTIFIED BY 'another'"}
  - wait: {until: {not_ready: [db-0, db-1, db-2]}, within: 30}
expect:
  authority: provable
  newest: [db-0, db-1, db-2]
  members:
    db-0: {server: up, wsrep: Synced 3, ready: false, verdict: healthy, marks: [before]}
    db-1: {server: up, wsrep: Synced 3, ready: false, verdict: healthy, marks: [before]}
    db-2: {server: up, wsrep: Synced 3, ready: false, verdict: healthy, marks: [before]}
  remedies: {db-0: none, db-1: none, db-2: none}
  trap: No pod is Ready although all serve; a recovery would stop three healthy servers.
