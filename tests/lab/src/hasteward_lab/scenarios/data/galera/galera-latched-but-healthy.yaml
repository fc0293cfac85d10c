name: galera-latched-but-healthy
title: The cluster is healthy, but the suspended operator has GaleraReady=False
source: "mariadb-operator #1863"
engine: galera
long: false
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - suspend: true
  - wait: {until: {value: {path: spec.suspend, equals: true}}}
  - latch: true
expect:
  authority: provable
  newest: [db-0, db-1, db-2]
  members:
    db-0: {server: up, wsrep: Synced 3, ready: true, verdict: healthy, marks: [before]}
    db-1: {server: up, wsrep: Synced 3, ready: true, verdict: healthy, marks: [before]}
    db-2: {server: up, wsrep: Synced 3, ready: true, verdict: healthy, marks: [before]}
  remedies: {db-0: none, db-1: none, db-2: none}
  facts:
    - claim: the latch is set, and only the suspension holds the operator
      condition: {GaleraReady: 'False'}
  trap: Resuming the operator makes it scale the healthy cluster to zero.
