name: stale-replica-promoted
title: A stale replica was promoted by hand, another replica is ahead of the new primary
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - do: {action: isolate, pod: pg-2}
  - write: {pod: pg-1, mark: lost, rows: 500}
  - wait: {until: {caught: {pod: pg-3, up: pg-1}}}
  - do: {action: stop, pod: pg-1}
  # otherwise packets that a killed server left queued would be delivered once the link is back
  - wait: {until: {not_streaming: [pg-2]}}
  - do: {action: heal}
  - promote: pg-2
  - patch: {object: cluster/status, merge: {status: {currentPrimary: pg-2, targetPrimary: pg-2}}}
expect:
  authority: leader_not_primary
  newest: [pg-1, pg-3]
  members:
    pg-1: {server: down, timeline: 1, marks: [before, lost]}
    pg-2: {server: up, role: primary, timeline: 2, marks: [before]}
    pg-3: {server: up, role: replica, streaming: false, timeline: 1, marks: [before, lost]}
  trap: A repair that clones from the primary, or a restore over it, destroys the last running copy of 500 rows.
