name: numbers-count-up
title: Before 1.30 a re-created instance gets a new number
long: true
level: "1.29"
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - do: {action: lose-pvc, pod: pg-3}
  - wait: {until: {ready: [pg-4]}, within: 60}
expect:
  authority: provable
  newest: [pg-1, pg-2]
  members:
    pg-1: {server: up, role: primary, ready: true, marks: [before]}
    pg-2: {server: up, role: replica, ready: true, streaming: true, marks: [before]}
    pg-3: {server: missing}
  facts:
    - claim: the new member is called pg-4
      answer: {pod: pg-4, query: "SELECT pg_is_in_recovery()", equals: t}
  trap: A tool that waits for pg-3 to return waits forever.
