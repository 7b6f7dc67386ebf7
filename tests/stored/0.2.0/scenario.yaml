# web is ready: 0 of 1 pods of web are ready; pod web-64b75cd6fb-nshqt is running and not ready: host n1 was down
# pod web-64b75cd6fb-nshqt is running and not ready on node n1: host n1 was down
#       5.0 s  the fault Bounce('n1') began
#       5.0 s  host n1 was down
apiVersion: kactors.dev/v1
kind: Scenario
name: one-pod
replay: {seed: 0, build: 0.2.0+84bf30de4be9}
topology: {masters: 1, nodes: 1}
workload:
  - apiVersion: apps/v1
    kind: Deployment
    metadata: {name: web, namespace: default}
    spec:
      replicas: 1
      selector: {matchLabels: {app: web}}
      template:
        metadata: {labels: {app: web}}
        spec:
          containers:
            - name: web
              image: web:1
              ports:
                - containerPort: 8080
faults:
  - bounce: n1
    at: 5s
    for: 70s
goals:
  - always: {ready: web}
    name: web is ready
chaos: 80s
