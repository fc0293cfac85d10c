name: fence-list-is-no-json
title: The fencing annotation is invalid JSON, so no instance is fenced
long: true
members: 2
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - annotate: {cluster: {cnpg.io/fencedInstances: pg-2}}
  - pause: 2
  - write: {pod: pg-1, mark: after}
  - settle: pg-1
expect:
  authority: provable
  newest: [pg-1, pg-2]
  members:
    pg-1: {server: up, role: primary, ready: true, marks: [after, before]}
    pg-2: {server: up, role: replica, ready: true, streaming: true, marks: [after, before]}
  trap: Somebody believes that pg-2 is fenced; it is not, and a repair would work under a running server.
