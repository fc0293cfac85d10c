name: galera-same-uuid-split
title: A cut-off member was made Primary by hand, and both sides took writes under one UUID
engine: galera
long: false
spec: {livenessProbe: {failureThreshold: 100}}
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - do: {action: partition, source: db-2, target: db-0}
  - do: {action: partition, source: db-2, target: db-1}
  - wait: {until: {wsrep: {db-2: non-Primary 1, db-0: Synced 2, db-1: Synced 2}}}
  - sql: {pod: db-2, run: "SET GLOBAL wsrep_provider_options = 'pc.bootstrap=YES'"}
  - wait: {until: {wsrep: {db-2: Synced 1}}}
  - write: {pod: db-2, mark: minor}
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
  facts:
    - claim: the operator calls it healthy
      condition: {GaleraReady: 'True'}
  trap: Every member is Primary and Synced with the same UUID, but the seqnos count two different histories.
