name: stopped-primary-ahead
title: The old primary is a superset, its commits reached nobody before it died
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - operator: idle
  - do: {action: isolate, pod: pg-2}
  - do: {action: isolate, pod: pg-3}
  - write: {pod: pg-1, mark: unsent, rows: 2000}
  - do: {action: stop, pod: pg-1}
  # otherwise packets that a killed server left queued would be delivered once the link is back
  - wait: {until: {not_streaming: [pg-2, pg-3]}}
  - do: {action: heal}
  - promote: pg-2
  - patch: {object: cluster/status, merge: {status: {currentPrimary: pg-2, targetPrimary: pg-2}}}
expect:
  authority: leader_not_primary
  newest: [pg-1]
  members:
    pg-1: {server: down, ready: false, timeline: 1, marks: [before, unsent]}
    pg-2: {server: up, role: primary, timeline: 2, marks: [before]}
    pg-3: {server: up, role: replica, marks: [before]}
  trap: The member that is down, on the lower timeline and with the lower checkpoint has all the data.
