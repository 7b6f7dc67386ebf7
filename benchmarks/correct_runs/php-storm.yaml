apiVersion: kactors.dev/v1
kind: Scenario
topology: {masters: 3, nodes: 3}
workload: [php-apache.yaml, php-apache-hpa.yaml]
calls: [php-apache]
faults: {storm: {}}
goals:
  - {eventually: {served: php-apache}, after: 60s, within: 3m}
chaos: 60s
