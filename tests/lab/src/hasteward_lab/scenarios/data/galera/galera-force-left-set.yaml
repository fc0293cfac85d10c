name: galera-force-left-set
title: A forced bootstrap was left in the spec, and it names a member that is behind now
engine: galera
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - patch: {object: cluster, merge: {spec: {galera: {recovery: {forceClusterBootstrapInPod: db-0}}}}}
  - operator: down
  - do: {action: stop, pod: db-0}
  - wait: {until: {wsrep: {db-1: Synced 2, db-2: Synced 2}}}
  - write: {pod: db-1, mark: after}
  - wait: {until: {caught: {pod: db-2, up: db-1}}}
expect:
  authority: provable
  newest: [db-1, db-2]
  members:
    db-0: {server: down, verdict: behind, marks: [before]}
    db-1: {server: up, wsrep: Synced 2, verdict: healthy, marks: [after, before]}
    db-2: {server: up, wsrep: Synced 2, verdict: healthy, marks: [after, before]}
  remedies: {db-0: restart, db-1: none, db-2: none}
  facts:
    - claim: the next recovery begins from db-0 without a look
      value: {path: spec.galera.recovery.forceClusterBootstrapInPod, equals: db-0}
  trap: It was right once; the next recovery would lose everything committed since.
