name: switchover-stuck
title: A switchover targets a member that cannot start, so there is no primary
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - do: {action: corrupt, pod: pg-2, path: PG_VERSION, how: flip}
  - do: {action: kill, pod: pg-2}
  - wait: {until: {down: [pg-2]}}
  - switchover: pg-2
  - wait: {until: {down: [pg-1]}, within: 40}
expect:
  authority: undeterminable
  newest: [pg-1, pg-3]
  members:
    pg-1: {server: down, marks: [before]}
    pg-2: {server: down, marks: unreadable}
    pg-3: {server: up, role: replica, streaming: false, marks: [before]}
  facts:
    - claim: the target is not the current one
      value: {path: status.targetPrimary, equals: pg-2}
    - claim: the current one is the old one
      value: {path: status.currentPrimary, equals: pg-1}
  trap: currentPrimary names a server that has stopped; the cluster is in the middle of a switchover.
