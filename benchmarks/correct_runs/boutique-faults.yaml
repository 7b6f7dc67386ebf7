apiVersion: kactors.dev/v1
kind: Scenario
topology: {masters: 3, nodes: 3}
workload: [boutique.yaml]
faults:
  - {slowDisk: n1, at: 5s, for: 20s}
  - {bounce: m2, at: 10s, for: 20s}
goals:
  - {eventually: {ready: frontend}, after: 30s, within: 2m}
  - {eventually: {ready: cartservice}, after: 30s, within: 2m}
chaos: 35s
