name: galera-retention-deletes
title: The cluster is healthy, but the next recovery would delete every volume
engine: galera
spec: {storage: {pvcRetentionPolicy: {whenScaled: Delete, whenDeleted: Retain}}}
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
expect:
  authority: provable
  newest: [db-0, db-1, db-2]
  members:
    db-0: {server: up, wsrep: Synced 3, ready: true, verdict: healthy, marks: [before]}
    db-1: {server: up, wsrep: Synced 3, ready: true, verdict: healthy, marks: [before]}
    db-2: {server: up, wsrep: Synced 3, ready: true, verdict: healthy, marks: [before]}
  remedies: {db-0: none, db-1: none, db-2: none}
  facts:
    - claim: volumes go with a scale-down
      value: {object: statefulset, path: spec.persistentVolumeClaimRetentionPolicy.whenScaled, equals: Delete}
  trap: A recovery, by the operator or by hand, starts by scaling to zero.
