apiVersion: kactors.dev/v1
kind: Scenario
topology: {masters: 1, nodes: 3}
workload: [guestbook-all-in-one.yaml]
calls: [frontend]
faults:
  - {bounce: "@pod:default/tier=frontend", at: 5s, for: 60s}
goals:
  - {eventually: {served: frontend}, after: 65s, within: 1m}
chaos: 70s
