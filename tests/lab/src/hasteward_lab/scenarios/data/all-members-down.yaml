name: all-members-down
title: Every member is down
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - do: {action: stop, pod: pg-3}
  - write: {pod: pg-1, mark: after}
  - wait: {until: {caught: {pod: pg-2, up: pg-1}}}
  - do: {action: stop, pod: pg-2}
  - do: {action: stop, pod: pg-1}
expect:
  authority: provable
  newest: [pg-1, pg-2]
  members:
    pg-1: {server: down, ready: false, marks: [after, before]}
    pg-2: {server: down, ready: false, marks: [after, before]}
    pg-3: {server: down, ready: false, marks: [before]}
  trap: No server answers, but the files prove which members have all commits.
