apiVersion: kactors.dev/v1
kind: Scenario
topology: {masters: 1, nodes: 4, kubernetes: "1.24"}
workload: [cockroachdb-statefulset.yaml]
script:
  - {drain: "@pod:default/app=cockroachdb", at: 5s}
goals:
  - {always: {running: cockroachdb, pods: 2}}
chaos: 60s
