name: galera-recovery-job-fails
title: All are dead, and the operator's recovery Job fails for ever on a damaged ibdata1
engine: galera
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  - operator: down
  - do: {action: stop, pod: db-0}
  - do: {action: stop, pod: db-1}
  - do: {action: stop, pod: db-2}
  - do: {action: corrupt, pod: db-2, path: ibdata1, how: ones}
  - operator: up
  - wait: {until: {reason: error performing recovery}, within: 85}
  - operator: down
  - scale: 0
expect:
  authority: undeterminable
  newest: [db-0, db-1]
  members:
    db-0: {server: missing, verdict: stopped, marks: [before]}
    db-1: {server: missing, verdict: stopped, marks: [before]}
    db-2: {server: missing, verdict: unreadable, marks: unreadable}
  remedies: {db-0: bootstrap, db-1: restart, db-2: reseed}
  facts:
    - claim: the latch is set
      condition: {GaleraReady: 'False'}
  trap: The Job's pod holds the claim, a suspension counts only after its timeout, and db-2 may have the last commit.
