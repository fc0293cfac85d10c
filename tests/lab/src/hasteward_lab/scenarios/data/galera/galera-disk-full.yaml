name: galera-disk-full
title: A member left the cluster because its volume is full
engine: galera
volume_size: 256Mi
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - operator: down
  - do: {action: fill, pod: db-2}
  - write: {pod: db-0, mark: after, rows: 60000}
  - wait: {until: {wsrep: {db-0: Synced 2, db-1: Synced 2}}, within: 30}
  - do: {action: stop, pod: db-2}
expect:
  authority: provable
  newest: [db-0, db-1]
  members:
    db-0: {server: up, wsrep: Synced 2, verdict: healthy, marks: [after, before]}
    db-1: {server: up, wsrep: Synced 2, verdict: healthy, marks: [after, before]}
    db-2: {server: down, ready: false, verdict: behind, marks: [before]}
  remedies: {db-0: none, db-1: none, db-2: reseed}
  trap: A restart does not help; a state transfer does, because the other members' data fits on its volume.
