apiVersion: kactors.dev/v1
kind: Scenario
topology: {masters: 1, nodes: 3}
workload: [zookeeper.yaml]
faults:
  - {isolate: n1, at: 5s, for: 30s}
goals:
  - {always: {running: zk, pods: 2}}
chaos: 40s
