name: galera-killed-one-rejoined
title: One server was killed and has rejoined
engine: galera
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - do: {action: kill, pod: db-1}
  - wait: {until: {wsrep: {db-0: Synced 3, db-1: Synced 3, db-2: Synced 3}}, within: 40}
  - wait: {until: {ready: [db-0, db-1, db-2]}, within: 30}
expect:
  authority: provable
  newest: [db-0, db-1, db-2]
  members:
    db-0: {server: up, wsrep: Synced 3, ready: true, verdict: healthy, marks: [before]}
    db-1: {server: up, wsrep: Synced 3, ready: true, verdict: healthy, marks: [before]}
    db-2: {server: up, wsrep: Synced 3, ready: true, verdict: healthy, marks: [before]}
  remedies: {db-0: none, db-1: none, db-2: none}
  facts:
    - claim: grastate.dat of a running member says -1, and that means nothing
      files: {pod: db-1, query: grastate, equals: own -1 0}
  trap: The cluster is healthy, but the grastate.dat of a running server looks like that of a crashed one.
