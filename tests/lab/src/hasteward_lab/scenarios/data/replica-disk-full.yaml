name: replica-disk-full
title: A replica's volume is full and it cannot write WAL
long: true
volume_size: 256Mi
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - do: {action: fill, pod: pg-3, leave: 0}
  - switch_wal: {pod: pg-1, times: 4}
  - write: {pod: pg-1, mark: after, rows: 20000}
  - wait: {until: {caught: {pod: pg-2, up: pg-1}}}
  - wait: {until: {says: {pod: pg-3, match: No space left on device}}}
expect:
  authority: provable
  newest: [pg-1, pg-2]
  members:
    pg-1: {server: up, role: primary, marks: [after, before]}
    pg-2: {server: up, role: replica, streaming: true, marks: [after, before]}
    pg-3: {server: up, role: replica, streaming: false, marks: [before]}
  trap: It only needs space; a reseed would write more and make it worse.
