name: galera-recovery-deadlock
title: The operator's recovery waits for a member whose pod finds no node
source: "mariadb-operator #1082"
engine: galera
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - do: {action: unschedulable, pod: db-2}
  - do: {action: delete, pod: db-2}
  - do: {action: stop, pod: db-0}
  - do: {action: stop, pod: db-1}
  - wait: {until: {reason: recovery status not completed}, within: 60}
  - operator: down
  - scale: 0
expect:
  authority: provable
  newest: [db-0, db-1, db-2]
  members:
    db-0: {server: missing, verdict: stopped, marks: [before]}
    db-1: {server: missing, verdict: stopped, marks: [before]}
    db-2: {server: missing, verdict: stopped, marks: [before]}
  remedies: {db-0: bootstrap, db-1: restart, db-2: wait}
  facts:
    - claim: the latch is set
      condition: {GaleraReady: 'False'}
  trap: The two readable members agree and the third never starts, so the operator loops between 3 and 0 pods.
