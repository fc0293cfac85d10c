name: fenced-replica
title: A replica is fenced, so its instance manager runs and its server is down
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - do: {action: fence, pod: pg-3}
  - wait: {until: {down: [pg-3]}}
  - wait: {until: {not_ready: [pg-3]}}
  - write: {pod: pg-1, mark: after}
  - wait: {until: {caught: {pod: pg-2, up: pg-1}}}
expect:
  authority: provable
  newest: [pg-1, pg-2]
  members:
    pg-1: {server: up, role: primary, ready: true, marks: [after, before]}
    pg-2: {server: up, role: replica, ready: true, streaming: true, marks: [after, before]}
    pg-3: {server: down, ready: false, marks: [before]}
  facts:
    - claim: its container runs and exec works
      script: {pod: pg-3, query: echo alive, equals: alive}
    - claim: it never restarted
      value: {object: pods/pg-3, path: status.containerStatuses.0.restartCount, equals: 0}
    - claim: the phase has not noticed
      value: {path: status.phase, equals: Cluster in healthy state}
  trap: It looks like a dead member, but someone stopped it on purpose.
