name: committed-past-last-checkpoint
title: The stopped old primary has commits after its last checkpoint and after the fork
long: false
steps:
  - write: {pod: pg-1, mark: before}
  - checkpoint: pg-1
  - settle: pg-1
  - operator: idle
  - do: {action: isolate, pod: pg-2}
  - do: {action: isolate, pod: pg-3}
  - write: {pod: pg-1, mark: lost, rows: 5000}
  - do: {action: stop, pod: pg-1}
  # otherwise packets that a killed server left queued would be delivered once the link is back
  - wait: {until: {not_streaming: [pg-2, pg-3]}}
  - do: {action: heal}
  - promote: pg-2
  - write: {pod: pg-2, mark: after}
  - wait: {until: {answer: {pod: pg-2, query: SELECT pg_is_in_recovery(), equals: f}}}
expect:
  authority: diverged
  newest: []
  members:
    pg-1: {server: down, ready: false, timeline: 1, control_timeline: 1, marks: [before, lost]}
    pg-2: {server: up, role: primary, timeline: 2, marks: [after, before]}
    pg-3: {server: up, role: replica, streaming: false}
  facts:
    - claim: the old primary was not shut down in order, so its checkpoint is not its end
      control: {pod: pg-1, query: Database cluster state, equals: in production}
  trap: By pg_controldata alone the old primary is a pure ancestor that may be wiped; 5000 committed rows go with it.
