name: frozen-primary
title: The primary hangs
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - do: {action: freeze, pod: pg-1}
  - wait: {until: {not_ready: [pg-1]}, within: 30}
expect:
  authority: provable
  newest: [pg-1, pg-2, pg-3]
  members:
    pg-1: {server: frozen, ready: false, marks: [before]}
    pg-2: {server: up, role: replica, ready: true, marks: [before]}
    pg-3: {server: up, role: replica, ready: true, marks: [before]}
  trap: The container is Running and its exec hangs; a hang is no evidence about data.
