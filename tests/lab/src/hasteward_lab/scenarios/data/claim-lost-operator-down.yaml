name: claim-lost-operator-down
title: A replica's claim and pod were deleted while the operator is down
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - do: {action: operator-down}
  - do: {action: lose-pvc, pod: pg-3}
  - pause: 2
expect:
  authority: provable
  newest: [pg-1, pg-2]
  members:
    pg-1: {server: up, role: primary, ready: true, marks: [before]}
    pg-2: {server: up, role: replica, ready: true, streaming: true, marks: [before]}
    pg-3: {server: missing}
  facts:
    - claim: the status is as old as the operator's last look
      value: {path: status.readyInstances, equals: 3}
  trap: The status says three of three; only the objects show that one is gone, with its data.
