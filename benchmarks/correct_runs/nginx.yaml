apiVersion: kactors.dev/v1
kind: Scenario
topology: {masters: 1, nodes: 3}
workload: [deployment.yaml]
goals:
  - {eventually: {ready: nginx-deployment}, after: 10s, within: 1m}
chaos: 20s
