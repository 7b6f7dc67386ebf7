apiVersion: kactors.dev/v1
kind: Scenario
topology: {masters: 1, nodes: 1}
workload:
  - deployment: web
    replicas: 1
faults:
  - bounce: n1
    at: 5s
    for: 70s
goals:
  - always: {ready: web}
    name: web is ready
chaos: 80s
