name: two-promoted-to-one-timeline
title: Both replicas were promoted at the same position, and write two timelines with the number 2
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - do: {action: shut-down, pod: pg-1}
  - wait: {until: {not_streaming: [pg-2, pg-3]}}
  - patch: {object: cluster/status, merge: {status: {currentPrimary: pg-2, targetPrimary: pg-2}}}
  - wait: {until: {answer: {pod: pg-2, query: SELECT pg_is_in_recovery(), equals: f}}, within: 60}
  - promote: pg-3
  - write: {pod: pg-2, mark: only-named}
  - write: {pod: pg-3, mark: only-other}
expect:
  authority: diverged
  newest: []
  members:
    pg-1: {server: down, timeline: 1, marks: [before]}
    pg-2: {server: up, role: primary, timeline: 2, marks: [before, only-named]}
    pg-3: {server: up, role: primary, timeline: 2, marks: [before, only-other]}
  trap: The history files are equal, so pg_rewind finds nothing to do and leaves the other's rows in place.
