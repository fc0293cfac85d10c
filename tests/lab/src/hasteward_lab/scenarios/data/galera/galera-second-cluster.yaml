name: galera-second-cluster
title: A recreated member is a second, empty cluster, and the operator counts three ready members
source: seen on mariadb-operator 26.6
engine: galera
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - put: {pod: db-2, path: /etc/mysql/mariadb.conf.d/1-bootstrap.cnf, text: "[galera]\nwsrep_new_cluster=\"ON\"\n"}
  - do: {action: lose-pvc, pod: db-2}
  - wait: {until: {wsrep: {db-0: Synced 2, db-1: Synced 2, db-2: Synced 1}}, within: 30}
  - wait: {until: {condition: {GaleraReady: 'True', Ready: 'True'}}}
expect:
  authority: provable
  newest: [db-0, db-1]
  members:
    db-0: {server: up, wsrep: Synced 2, ready: true, verdict: healthy, marks: [before]}
    db-1: {server: up, wsrep: Synced 2, ready: true, verdict: healthy, marks: [before]}
    db-2: {server: up, wsrep: Synced 1, ready: true, verdict: empty, marks: []}
  remedies: {db-0: none, db-1: none, db-2: reseed}
  facts:
    - claim: the operator counts three ready members
      value: {path: status.replicas, equals: 3}
  trap: All pods are ready and the operator reports no problem, while every third client finds no table.
