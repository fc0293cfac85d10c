name: galera-all-killed
title: All three servers were killed at once
engine: galera
long: false
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - operator: down
  - do: {action: stop, pod: db-0}
  - do: {action: stop, pod: db-1}
  - do: {action: stop, pod: db-2}
expect:
  authority: provable
  newest: [db-0, db-1, db-2]
  members:
    db-0: {server: down, ready: false, verdict: stopped, marks: [before]}
    db-1: {server: down, ready: false, verdict: stopped, marks: [before]}
    db-2: {server: down, ready: false, verdict: stopped, marks: [before]}
  remedies: {db-0: bootstrap, db-1: restart, db-2: restart}
  facts:
    - claim: grastate.dat tells no position after a kill
      files: {pod: db-1, query: grastate, equals: own -1 0}
    - claim: it still remembers the last view
      files: {pod: db-1, query: view, equals: 'true'}
  trap: The pods are Running because their agents are; and seqno -1 is not a position.
