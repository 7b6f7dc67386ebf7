apiVersion: kactors.dev/v1
kind: Scenario
topology: {masters: 1, nodes: 3}
workload: [cassandra-service.yaml, cassandra-statefulset.yaml]
script:
  - {delete: pod/cassandra-1, at: 5s}
goals:
  - {eventually: {ready: cassandra}, after: 10s, within: 2m}
chaos: 30s
