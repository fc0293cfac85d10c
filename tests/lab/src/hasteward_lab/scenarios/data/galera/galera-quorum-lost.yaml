name: galera-quorum-lost
title: Two of three were killed, and the survivor takes no writes
engine: galera
spec: {livenessProbe: {failureThreshold: 100}}
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - operator: down
  - do: {action: stop, pod: db-1}
  - do: {action: stop, pod: db-2}
  - wait: {until: {wsrep: {db-0: non-Primary 1}}, within: 30}
expect:
  authority: provable
  newest: [db-0, db-1, db-2]
  members:
    db-0: {server: up, wsrep: non-Primary 1, verdict: stopped, marks: [before]}
    db-1: {server: down, verdict: stopped, marks: [before]}
    db-2: {server: down, verdict: stopped, marks: [before]}
  remedies: {db-0: bootstrap, db-1: restart, db-2: restart}
  trap: The survivor answers and is not Primary; its last_committed is no proof that the others have no more.
