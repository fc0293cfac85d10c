name: one-way-partition
title: A replica receives the primary's packets, but its own are dropped
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - do: {action: partition, source: pg-3, target: pg-1, one_way: true}
  - wait: {until: {not_streaming: [pg-3]}, within: 30}
  - write: {pod: pg-1, mark: after}
  - wait: {until: {caught: {pod: pg-2, up: pg-1}}}
expect:
  authority: provable
  newest: [pg-1, pg-2]
  members:
    pg-1: {server: up, role: primary, marks: [after, before]}
    pg-2: {server: up, role: replica, streaming: true, marks: [after, before]}
    pg-3: {server: up, role: replica, ready: true, streaming: false, marks: [before]}
  trap: It is a network fault; it will heal by itself and says nothing about the data.
