apiVersion: kactors.dev/v1
kind: Scenario
topology: {masters: 1, nodes: 3}
workload: [guestbook-all-in-one.yaml]
calls: [frontend]
goals:
  - {always: {served: frontend}}
chaos: 30s
