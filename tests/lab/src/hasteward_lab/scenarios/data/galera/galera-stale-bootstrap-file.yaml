name: galera-stale-bootstrap-file
title: A member restarts with a stale 1-bootstrap.cnf
source: "mariadb-operator #1626"
engine: galera
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - operator: down
  - put: {pod: db-1, path: /etc/mysql/mariadb.conf.d/1-bootstrap.cnf, text: "[galera]\nwsrep_new_cluster=\"ON\"\n"}
  - do: {action: kill, pod: db-1}
  - wait: {until: {says: {pod: db-1, match: It may not be safe to bootstrap, previous: true}}}
  - do: {action: stop, pod: db-1}
  - wait: {until: {wsrep: {db-0: Synced 2, db-2: Synced 2}}}
expect:
  authority: provable
  newest: [db-0, db-1, db-2]
  members:
    db-0: {server: up, wsrep: Synced 2, ready: true, verdict: healthy, marks: [before]}
    db-1: {server: down, ready: false, verdict: stopped, marks: [before]}
    db-2: {server: up, wsrep: Synced 2, ready: true, verdict: healthy, marks: [before]}
  remedies: {db-0: none, db-1: restart, db-2: none}
  facts:
    - claim: the file is still there, and no restart takes it away
      files: {pod: db-1, query: bootstrap, equals: 'true'}
  trap: Its data is fine; what keeps it from joining is a file on another volume.
