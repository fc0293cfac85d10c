name: galera-aborted-transfer
title: A member's state transfer was aborted, and its data is incomplete
source: "mariadb-operator #1108"
engine: galera
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - operator: down
  - do: {action: lose-pvc, pod: db-2}
  - wait: {until: {says: {pod: db-2, match: mariabackup SST started on joiner}}, within: 30}
  - do: {action: stop, pod: db-2}
  - wait: {until: {wsrep: {db-0: Synced 2, db-1: Synced 2}}, within: 30}
expect:
  authority: provable
  newest: [db-0, db-1]
  members:
    db-0: {server: up, wsrep: Synced 2, verdict: healthy, marks: [before]}
    db-1: {server: up, wsrep: Synced 2, verdict: healthy, marks: [before]}
    db-2: {server: down, ready: false, verdict: empty}
  remedies: {db-0: none, db-1: none, db-2: restart}
  trap: A recreated server looks complete before its transfer, and has safe_to_bootstrap.
