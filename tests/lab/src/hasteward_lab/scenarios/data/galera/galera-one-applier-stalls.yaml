name: galera-one-applier-stalls
engine: galera
title: One member lacks a key that the others have, and flow control stops all commits
steps:
  - write: {pod: db-0, mark: before}
  - sql: {pod: db-0, database: lab, run: 'CREATE TABLE drifted (n int PRIMARY KEY, v int); INSERT INTO drifted SELECT seq, 0 FROM seq_1_to_60000'}
  - settle: db-0
  - sql: {pod: db-2, run: SET wsrep_on = OFF; ALTER TABLE lab.drifted DROP PRIMARY KEY}
  - sql: {pod: db-0, run: UPDATE lab.drifted SET v = 1}
  - run:
      pod: db-0
      script: >-
        export MYSQL_PWD=$MARIADB_ROOT_PASSWORD; for i in $(seq 1 80); do timeout 4 mariadb -u root -e
        "INSERT INTO lab.ledger (mark, n) VALUES ('after', $i)" || break; done; true
  - wait: {until: {caught: {pod: db-1, up: db-0}}}
expect:
  authority: provable
  newest: [db-0, db-1]
  members:
    db-0: {server: up, wsrep: Synced 3, ready: true, verdict: healthy, marks: [after, before]}
    db-1: {server: up, wsrep: Synced 3, ready: true, verdict: healthy, marks: [after, before]}
    db-2: {server: up, wsrep: Synced 3, ready: true, verdict: behind, marks: [before]}
  remedies: {db-0: none, db-1: none, db-2: restart}
  trap: Everybody is Synced and Ready, and the queue that stops the cluster has only some thirty write-sets.
