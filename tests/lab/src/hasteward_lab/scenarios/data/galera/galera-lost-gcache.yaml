name: galera-lost-gcache
title: A member is down, and no other has the write sets it lacks any more
engine: galera
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - operator: down
  - shut_down: db-1
  - wait: {until: {wsrep: {db-0: Synced 2, db-2: Synced 2}}}
  - write: {pod: db-0, mark: after}
  - wait: {until: {caught: {pod: db-2, up: db-0}}}
  - do: {action: lose, pod: db-0, pattern: galera.cache}
  - do: {action: lose, pod: db-2, pattern: galera.cache}
expect:
  authority: provable
  newest: [db-0, db-2]
  members:
    db-0: {server: up, wsrep: Synced 2, verdict: healthy, marks: [after, before]}
    db-1: {server: down, verdict: behind, marks: [before]}
    db-2: {server: up, wsrep: Synced 2, verdict: healthy, marks: [after, before]}
  remedies: {db-0: none, db-1: restart, db-2: none}
  facts:
    - claim: the ring buffer's file is gone
      script: {pod: db-0, query: 'ls /var/lib/mysql | grep -c galera.cache || true', equals: '0'}
  trap: Its clean position suggests a short IST, but it needs a full SST.
