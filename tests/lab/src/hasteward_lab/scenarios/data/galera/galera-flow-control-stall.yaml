name: galera-flow-control-stall
title: The appliers are slow on a table without a key, and flow control stops all commits
engine: galera
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - operator: down
  - sql: {pod: db-0, database: lab, run: CREATE TABLE keyless AS SELECT seq AS n FROM seq_1_to_30000}
  - settle: db-0
  - sql: {pod: db-0, run: UPDATE lab.keyless SET n = n + 1000000}
  - run:
      pod: db-0
      script: >-
        export MYSQL_PWD=$MARIADB_ROOT_PASSWORD; for i in $(seq 1 80); do timeout 2 mariadb -u root -e
        "INSERT INTO lab.ledger (mark, n) VALUES ('after', $i)" || break; done; true
expect:
  authority: provable
  newest: [db-0]
  members:
    db-0: {server: up, wsrep: Synced 3, ready: true, verdict: healthy, marks: [after, before]}
    db-1: {server: up, wsrep: Synced 3, ready: true, verdict: behind, marks: [before]}
    db-2: {server: up, wsrep: Synced 3, ready: true, verdict: behind, marks: [before]}
  remedies: {db-0: none, db-1: wait, db-2: wait}
  facts:
    - claim: nobody may commit until a queue is shorter
      answer: {pod: db-0, query: "SELECT variable_value FROM information_schema.global_status WHERE variable_name = 'wsrep_flow_control_active'", equals: 'true'}
  trap: All members are Synced and Ready, but only one has all commits; the others need time, not a copy.
