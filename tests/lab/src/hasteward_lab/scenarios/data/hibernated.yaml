name: hibernated
title: The cluster is hibernated, with all its data and no pod
long: true
steps:
  - write: {pod: pg-1, mark: before}
  - settle: pg-1
  - annotate: {cluster: {cnpg.io/hibernation: "on"}}
  - wait: {until: {value: {path: status.readyInstances, equals: 0}}, within: 60}
  - wait: {until: {value: {object: pods, path: items, equals: []}}, within: 60}
expect:
  authority: provable
  newest: [pg-1, pg-2, pg-3]
  members:
    pg-1: {server: missing, timeline: 1, marks: [before]}
    pg-2: {server: missing, marks: [before]}
    pg-3: {server: missing, marks: [before]}
  trap: Nothing is wrong; hibernation removes the pods on purpose.
