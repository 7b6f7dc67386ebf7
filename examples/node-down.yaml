apiVersion: kactors.dev/v1
kind: Scenario
topology: {masters: 1, nodes: 3}     # one control plane node and three worker nodes
workload:
  - deployment: web                  # or a path to your own manifests or chart
    replicas: 1
  - service: web
calls: [web]                         # simulated clients call the Service
faults:
  - bounce: "@pod:default/app=web"   # the node of a web pod loses power, and boots when the fault ends
    at: 5s
    for: 2m
goals:
  - eventually: {served: web}
    name: clients are served again
    after: 65s                       # the test fails unless this happens between 65 s and 95 s
    within: 30s
chaos: 130s                          # the length of the period with faults
