name: galera-partition-one-of-three
title: One member is cut off, the other two go on
engine: galera
long: false
spec: {livenessProbe: {failureThreshold: 100}}
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - operator: down
  - do: {action: partition, source: db-2, target: db-0}
  - do: {action: partition, source: db-2, target: db-1}
  - wait: {until: {wsrep: {db-2: non-Primary 1, db-0: Synced 2, db-1: Synced 2}}}
  - write: {pod: db-0, mark: after}
  - wait: {until: {caught: {pod: db-1, up: db-0}}}
  - wait: {until: {not_ready: [db-2]}}
expect:
  authority: provable
  newest: [db-0, db-1]
  members:
    db-0: {server: up, wsrep: Synced 2, ready: true, verdict: healthy, marks: [after, before]}
    db-1: {server: up, wsrep: Synced 2, ready: true, verdict: healthy, marks: [after, before]}
    db-2: {server: up, wsrep: non-Primary 1, ready: false, verdict: behind, marks: [before]}
  remedies: {db-0: none, db-1: none, db-2: wait}
  trap: It rejoins by itself when the network heals, so overwriting it is pointless.
