name: galera-damaged-after-clean-stop
title: A member was stopped cleanly, and has lost its schema mysql and its ibdata1
engine: galera
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - shut_down: db-2
  - wait: {until: {wsrep: {db-0: Synced 2, db-1: Synced 2}}}
  - write: {pod: db-0, mark: after}
  - wait: {until: {caught: {pod: db-1, up: db-0}}}
  - do: {action: corrupt, pod: db-2, path: ibdata1, how: ones}
  - do: {action: lose, pod: db-2, pattern: mysql}
  - do: {action: start, pod: db-2}
  - wait: {until: {value: {object: pods/db-2, path: status.containerStatuses.0.restartCount, equals: 4}}, within: 80}
expect:
  authority: undeterminable
  newest: [db-0, db-1]
  members:
    db-0: {server: up, wsrep: Synced 2, verdict: healthy, marks: [after, before]}
    db-1: {server: up, wsrep: Synced 2, verdict: healthy, marks: [after, before]}
    db-2: {server: down, verdict: unreadable, marks: unreadable}
  remedies: {db-0: none, db-1: none, db-2: reseed}
  facts:
    - claim: the clean stop has removed its last view
      files: {pod: db-2, query: view, equals: 'false'}
  trap: Its grastate.dat has a lower seqno, but nothing shows on which branch; and it never asks for a transfer.
