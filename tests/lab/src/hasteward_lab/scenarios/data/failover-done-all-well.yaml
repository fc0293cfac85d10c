name: failover-done-all-well
title: The cluster is healthy after a failover, but the replicas' pg_controldata looks outdated
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - do: {action: delete, pod: pg-1, grace: 0}
  - wait: {until: {value: {path: status.timelineID, equals: 2}}, within: 60}
  - wait: {until: {ready: [pg-1, pg-2, pg-3]}, within: 60}
  - wait: {until: {value: {path: status.phase, equals: Cluster in healthy state}}, within: 60}
  - wait: {until: {value: {path: status.readyInstances, equals: 3}}, within: 60}
expect:
  authority: provable
  newest: [pg-1, pg-2, pg-3]
  members:
    pg-1: {server: up, ready: true, timeline: 2, marks: [before]}
    pg-2: {server: up, ready: true, timeline: 2, marks: [before]}
    pg-3: {server: up, ready: true, timeline: 2, marks: [before]}
  trap: A tool that wants to heal something here would do harm.
