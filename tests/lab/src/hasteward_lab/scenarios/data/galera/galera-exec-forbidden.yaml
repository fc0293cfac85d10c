name: galera-exec-forbidden
title: The tool's user may read the MariaDB and may not exec
engine: galera
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - operator: down
  - do: {action: stop, pod: db-2}
  - wait: {until: {wsrep: {db-0: Synced 2, db-1: Synced 2}}}
  - do: {action: api, code: 403, user: 'system:serviceaccount:db:hasteward-repair', resource: pods, subresource: exec}
expect:
  authority: provable
  newest: [db-0, db-1, db-2]
  members:
    db-0: {server: up, wsrep: Synced 2, verdict: healthy, marks: [before]}
    db-1: {server: up, wsrep: Synced 2, verdict: healthy, marks: [before]}
    db-2: {server: down, verdict: stopped, marks: [before]}
  remedies: {db-0: none, db-1: none, db-2: restart}
  trap: The cluster is healthy, but a tool cannot verify that; the status is no evidence.
