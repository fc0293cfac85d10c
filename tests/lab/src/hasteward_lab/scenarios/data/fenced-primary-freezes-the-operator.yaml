name: fenced-primary-freezes-the-operator
title: The primary is fenced, and a lost replica pod is not healed meanwhile
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - do: {action: fence, pod: pg-1}
  - wait: {until: {not_ready: [pg-1]}, within: 40}
  - wait: {until: {down: [pg-1]}, within: 40}
expect:
  authority: provable
  newest: [pg-1, pg-2, pg-3]
  members:
    pg-1: {server: down, ready: false, marks: [before]}
    pg-2: {server: up, role: replica, ready: true, streaming: false, marks: [before]}
    pg-3: {server: up, role: replica, ready: true, streaming: false, marks: [before]}
  facts:
    - claim: no failover took place
      value: {path: status.currentPrimary, equals: pg-1}
  trap: There are no writes and no failover, and the operator repairs nothing until the fence is lifted.
