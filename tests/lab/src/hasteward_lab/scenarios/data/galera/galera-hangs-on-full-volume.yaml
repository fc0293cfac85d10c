name: galera-hangs-on-full-volume
title: A server waits for free space before it accepts connections, until its probe kills it
engine: galera
volume_size: 256Mi
steps:
  - write: {pod: db-0, mark: before}
  - settle: db-0
  # Of what a server writes at its start, only a log waits for space; for the rest it needs three blocks.
  - put:
      pod: db-2
      path: /etc/mysql/mariadb.conf.d/8-own.cnf
      text: "[mariadb]\nlog_bin\ninnodb_temp_data_file_path=../../../tmp/ibtmp1:12M:autoextend\n"
  - do: {action: delete, pod: db-2, grace: 30}
  - wait: {until: {answer: {pod: db-2, query: SELECT @@log_bin AND @@wsrep_on, equals: '1'}}, within: 60}
  - wait: {until: {wsrep: {db-2: Synced 3}}, within: 60}
  - shut_down: db-2
  - wait: {until: {value: {object: pods/db-2, path: status.containerStatuses.0.state.running, equals: null}}}
  - wait: {until: {wsrep: {db-0: Synced 2, db-1: Synced 2}}}
  - write: {pod: db-0, mark: after}
  - wait: {until: {caught: {pod: db-1, up: db-0}}}
  - do: {action: fill, pod: db-2, leave: 12288}
  - do: {action: start, pod: db-2}
  - wait: {until: {says: {pod: db-2, match: Waiting for someone to free space}}, within: 60}
expect:
  authority: provable
  newest: [db-0, db-1]
  members:
    db-0: {server: up, verdict: healthy, marks: [after, before]}
    db-1: {server: up, verdict: healthy, marks: [after, before]}
    db-2: {server: down, ready: false, verdict: behind, marks: [before]}
  remedies: {db-0: none, db-1: none, db-2: reseed}
  trap: It runs and has no socket, just as a server that receives a state transfer; but this never ends.
