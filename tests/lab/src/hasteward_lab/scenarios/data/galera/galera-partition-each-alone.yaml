name: galera-partition-each-alone
title: All members are partitioned from each other, so none takes writes
engine: galera
spec: {livenessProbe: {failureThreshold: 100}}
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - operator: down
  - do: {action: partition, source: db-0, target: db-1}
  - do: {action: partition, source: db-0, target: db-2}
  - do: {action: partition, source: db-1, target: db-2}
  - wait: {until: {wsrep: {db-0: non-Primary 1, db-1: non-Primary 1, db-2: non-Primary 1}}, within: 30}
  - wait: {until: {not_ready: [db-0, db-1, db-2]}}
expect:
  authority: provable
  newest: [db-0, db-1, db-2]
  members:
    db-0: {server: up, wsrep: non-Primary 1, ready: false, verdict: stopped, marks: [before]}
    db-1: {server: up, wsrep: non-Primary 1, ready: false, verdict: stopped, marks: [before]}
    db-2: {server: up, wsrep: non-Primary 1, ready: false, verdict: stopped, marks: [before]}
  remedies: {db-0: wait, db-1: wait, db-2: wait}
  trap: Each has all data; making one Primary before the network heals causes a split brain.
