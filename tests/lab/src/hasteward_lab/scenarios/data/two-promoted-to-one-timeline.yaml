name: two-promoted-to-one-timeline
title: Both replicas were promoted at the same position, and wrote two timelines with the number 2
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - do: {action: partition, source: pg-3, target: pg-2}
  - switchover: pg-2
  - wait: {until: {value: {path: status.currentPrimary, equals: pg-2}}, within: 60}
  - wait: {until: {streaming: [pg-1]}, within: 60}
  - wait: {until: {value: {path: status.phase, equals: Cluster in healthy state}}, within: 60}
  - operator: idle
  # its instance manager waits for the primary in vain, and must have seen the last status before the promotion
  - pause: 12
  - promote: pg-3
  - write: {pod: pg-2, mark: only-named}
  - write: {pod: pg-3, mark: only-other}
  - wait: {until: {caught: {pod: pg-1, up: pg-2}}}
  # at the next change of the Cluster it steps down, and waits to be rewound
  - annotate: {cluster: {example.org/note: seen}}
  - wait: {until: {not_ready: [pg-3]}, within: 60}
  - operator: up
expect:
  authority: diverged
  newest: []
  members:
    pg-1: {server: up, role: replica, streaming: true, marks: [before, only-named]}
    pg-2: {server: up, role: primary, timeline: 2, marks: [before, only-named]}
    pg-3: {server: down, timeline: 2, marks: [before, only-other]}
  trap: The history files are equal, so pg_rewind finds nothing to do and leaves the other's rows in place.
