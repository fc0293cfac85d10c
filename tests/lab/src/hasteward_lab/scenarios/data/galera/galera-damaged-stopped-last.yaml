name: galera-damaged-stopped-last
title: The member that stopped last has a damaged ibdata1, and the operator starts the cluster from it
source: seen on mariadb-operator 26.6
engine: galera
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - operator: down
  - shut_down: db-0
  - wait: {until: {wsrep: {db-2: Synced 2}}}
  - shut_down: db-1
  - wait: {until: {wsrep: {db-2: Synced 1}}}
  - shut_down: db-2
  - wait: {until: {value: {object: pods/db-2, path: status.containerStatuses.0.state.running, equals: null}}}
  - do: {action: corrupt, pod: db-2, path: ibdata1, how: ones}
  - do: {action: start, pod: db-0}
  - do: {action: start, pod: db-1}
  - operator: up
  - wait: {until: {value: {path: status.galeraRecovery.bootstrap.pod, equals: db-2}}, within: 60}
  - operator: down
  - scale: 0
expect:
  authority: undeterminable
  newest: [db-0, db-1]
  members:
    db-0: {server: missing, verdict: stopped, marks: [before]}
    db-1: {server: missing, verdict: stopped, marks: [before]}
    db-2: {server: missing, verdict: unreadable, marks: unreadable}
  remedies: {db-0: restart, db-1: bootstrap, db-2: reseed}
  facts:
    - claim: the latch is set
      condition: {GaleraReady: 'False'}
  trap: It has safe_to_bootstrap, so no Job ever opens its files; and its seqno is the highest.
