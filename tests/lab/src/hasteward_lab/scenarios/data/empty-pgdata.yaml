name: empty-pgdata
title: A replica's PGDATA is empty and its claim is bound
long: true
members: 2
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - do: {action: stop, pod: pg-2}
  - do: {action: lose, pod: pg-2, pattern: ./}
  - do: {action: start, pod: pg-2}
  - wait: {until: {not_ready: [pg-2]}}
expect:
  authority: provable
  newest: [pg-1]
  members:
    pg-1: {server: up, role: primary, marks: [before]}
    pg-2: {server: down, ready: false, marks: []}
  facts:
    - claim: nothing is in the data directory
      files: {pod: pg-2, query: there, equals: "false"}
    - claim: the claim is bound
      value: {object: persistentvolumeclaims/pg-2, path: status.phase, equals: Bound}
  trap: The operator does not clone into a claim that exists; it loops.
