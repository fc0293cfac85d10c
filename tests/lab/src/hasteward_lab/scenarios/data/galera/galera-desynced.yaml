name: galera-desynced
title: A member was left with wsrep_desync on
engine: galera
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - operator: down
  - sql: {pod: db-1, run: SET GLOBAL wsrep_desync = ON}
  - wait: {until: {not_ready: [db-1]}, within: 30}
expect:
  authority: provable
  newest: [db-0, db-1, db-2]
  members:
    db-0: {server: up, wsrep: Synced 3, ready: true, verdict: healthy, marks: [before]}
    db-1: {server: up, wsrep: Donor/Desynced 3, ready: false, verdict: healthy, marks: [before]}
    db-2: {server: up, wsrep: Synced 3, ready: true, verdict: healthy, marks: [before]}
  remedies: {db-0: none, db-1: wait, db-2: none}
  trap: It applies everything but is not Ready; it needs one statement, not new data.
