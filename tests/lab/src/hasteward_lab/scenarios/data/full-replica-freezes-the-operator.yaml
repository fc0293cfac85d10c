name: full-replica-freezes-the-operator
title: One full replica stops every repair of the whole cluster
long: true
volume_size: 256Mi
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - do: {action: stop, pod: pg-3}
  - do: {action: fill, pod: pg-3, leave: 1048576}
  - do: {action: start, pod: pg-3}
  - wait: {until: {value: {path: status.phase, equals: Not enough disk space}}, within: 40}
expect:
  authority: provable
  newest: [pg-1, pg-2, pg-3]
  members:
    pg-1: {server: up, role: primary, ready: true, marks: [before]}
    pg-2: {server: up, role: replica, ready: true, streaming: true, marks: [before]}
    pg-3: {server: down, ready: false, marks: [before]}
  facts:
    - claim: its manager left with code 4
      value: {object: pods/pg-3, path: status.containerStatuses.0.lastState.terminated.exitCode, equals: 4}
  trap: The phase blames the cluster's disk, but only one replica is full; failover is off until it has space.
