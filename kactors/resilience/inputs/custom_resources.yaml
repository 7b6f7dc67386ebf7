# The effects of common custom resources. docs/reference/custom_resources.md describes the format.
# Of several entries that match a kind, the last one counts.

# -- Kinds that produce nothing which a release could name ----------------------------------------

- group: [cert-manager.io, external-secrets.io, generators.external-secrets.io,
          secrets.hashicorp.com, keda.sh, autoscaling.k8s.io, flagger.app, monitoring.coreos.com,
          monitoring.googleapis.com, cilium.io, projectcalico.org, crd.projectcalico.org,
          policy.networking.k8s.io, policy.linkerd.io, k8s.cni.cncf.io, metallb.io,
          externaldns.k8s.io, gateway.networking.k8s.io, gateway.envoyproxy.io, traefik.io,
          traefik.containo.us, networking.istio.io, security.istio.io, telemetry.istio.io,
          projectcontour.io, configuration.konghq.com, networking.gke.io, elbv2.k8s.aws,
          security.openshift.io, "*.gatekeeper.sh", snapshot.storage.k8s.io, postgresql.cnpg.io,
          barmancloud.cnpg.io, source.toolkit.fluxcd.io, image.toolkit.fluxcd.io,
          notification.toolkit.fluxcd.io]
  kind: "*"
- {group: cloud.google.com, kind: BackendConfig}
- {group: argoproj.io, kind: [AppProject, AnalysisTemplate, ClusterAnalysisTemplate]}
- {group: [grafana.integreatly.org, integreatly.org], kind: [GrafanaDashboard, GrafanaDatasource,
    GrafanaDataSource, GrafanaFolder, GrafanaAlertRuleGroup]}
- {group: operator.victoriametrics.com, kind: [VM*Scrape, VMScrapeConfig, VMRule, VMProbe]}
- {group: volsync.backube, kind: ReplicationSource}

# -- Secrets and ConfigMaps -----------------------------------------------------------------------

- group: cert-manager.io  # pkg/controller/certificates/issuing/internal/secret.go
  kind: Certificate
  produces:
    - kind: Secret
      name: "{spec.secretName}"
      keys: [tls.crt, tls.key, ca.crt]
      moreKeysIf: [spec.keystores, spec.additionalOutputFormats]
- group: trust.cert-manager.io  # trust-manager, BundleTarget
  kind: Bundle
  produces:
    - {kind: ConfigMap, namespace: "*", if: spec.target.configMap}
    - {kind: Secret, namespace: "*", if: spec.target.secret}
- group: external-secrets.io  # pkg/controllers/externalsecret, ApplyTemplate
  kind: ExternalSecret
  produces:
    - kind: "{spec.target.manifest.kind|'Secret'}"
      name: "{spec.target.name|metadata.name}"
      unless: spec.target.creationPolicy=None
      keys: "{spec.target.template.data|spec.data.secretKey}"
      moreKeysIf: [spec.dataFrom, spec.target.template.templateFrom,
                   spec.target.template.mergePolicy=Merge, spec.target.creationPolicy=*Merge]
- group: external-secrets.io
  kind: ClusterExternalSecret
  produces:
    - kind: Secret
      name: "{spec.externalSecretSpec.target.name|spec.externalSecretName|metadata.name}"
      namespace: "*"
- group: bitnami.com  # sealed-secrets, SealedSecret.Unseal
  kind: SealedSecret
  produces:
    - kind: Secret
      keys: ["{spec.encryptedData}", "{spec.template.data}"]
      moreKeysIf: [spec.data, metadata.annotations.sealedsecrets.bitnami.com/patch]
- {group: onepassword.com, kind: OnePasswordItem, produces: [{kind: Secret}]}
- group: secrets.hashicorp.com
  kind: [VaultStaticSecret, VaultDynamicSecret, VaultPKISecret, HCPVaultSecretsApp]
  produces: [{kind: Secret, name: "{spec.destination.name}"}]
- group: secrets-store.csi.x-k8s.io  # secrets-store-csi-driver, SecretObject
  kind: SecretProviderClass
  produces: [{kind: Secret, forEach: spec.secretObjects, name: "{secretName}", keys: "{data.key}"}]
- group: isindir.github.com  # sops-secrets-operator, SopsSecretSpec
  kind: SopsSecret
  produces:
    - {kind: Secret, forEach: spec.secretTemplates, name: "{name}", keys: ["{data}", "{stringData}"]}
- group: secrets.infisical.com
  kind: InfisicalSecret
  produces:
    - kind: Secret
      forEach: [spec.managedSecretReference, spec.managedKubeSecretReferences]
      name: "{secretName}"
      namespace: "{secretNamespace}"
    - kind: ConfigMap
      forEach: spec.managedKubeConfigMapReferences
      name: "{configMapName}"
      namespace: "{configMapNamespace}"
- {group: objectbucket.io, kind: ObjectBucketClaim, produces: [{kind: [Secret, ConfigMap]}]}

# -- Autoscalers ----------------------------------------------------------------------------------

- group: keda.sh  # controllers/keda/hpa.go, newHPAForScaledObject
  kind: ScaledObject
  scales:
    - kind: "{spec.scaleTargetRef.kind|'Deployment'}"
      name: "{spec.scaleTargetRef.name}"
      min: spec.minReplicaCount
      max: spec.maxReplicaCount
      fixed: metadata.annotations.autoscaling.keda.sh/paused-replicas
      pausedIf: metadata.annotations.autoscaling.keda.sh/paused

# -- Workloads ------------------------------------------------------------------------------------

- group: keda.sh
  kind: ScaledJob
  produces: [{kind: Pod, labelsFrom: spec.jobTargetRef.template.metadata.labels}]
- group: argoproj.io  # argo-rollouts, pkg/apis/rollouts/v1alpha1/types.go
  kind: Rollout
  produces:
    - kind: Pod
      unless: spec.workloadRef
      labels: rollouts-pod-template-hash=*
      labelsFrom: &rollout
                  [spec.template.metadata.labels, spec.selector.matchLabels,
                   spec.strategy.canary.canaryMetadata.labels,
                   spec.strategy.canary.stableMetadata.labels,
                   spec.strategy.blueGreen.activeMetadata.labels,
                   spec.strategy.blueGreen.previewMetadata.labels]
    - kind: Pod
      if: spec.workloadRef
      labels: [rollouts-pod-template-hash=*, "*"]
      labelsFrom: *rollout
  calls:
    - {forEach: spec.strategy.canary, name: ["{stableService}", "{canaryService}"]}
    - {forEach: spec.strategy.blueGreen, name: ["{activeService}", "{previewService}"]}
- group: flagger.app  # Canary.GetServiceNames, and the flag -selector-labels
  kind: Canary
  produces:
    - kind: Service
      name: ["{spec.service.name|spec.targetRef.name}",
             "{spec.service.name|spec.targetRef.name}-primary",
             "{spec.service.name|spec.targetRef.name}-canary"]
    - {kind: Pod, labels: [app=*-primary, "*"]}
    - {kind: Pod, labels: [name=*-primary, "*"]}
    - {kind: Pod, labels: [app.kubernetes.io/name=*-primary, "*"]}
- group: postgresql.cnpg.io  # api/v1/cluster_types.go, pkg/specs/pods.go
  kind: Cluster
  produces:
    - kind: Service
      name: ["{metadata.name}-rw", "{metadata.name}-ro", "{metadata.name}-r", "{metadata.name}-any",
             "{spec.managed.services.additional.serviceTemplate.metadata.name}"]
    - kind: Secret
      name: ["{metadata.name}-ca", "{metadata.name}-server", "{metadata.name}-replication"]
    - {kind: Secret, name: "{metadata.name}-superuser", unless: spec.superuserSecret.name}
    - kind: Secret
      name: "{metadata.name}-app"
      unless: [spec.bootstrap.initdb.secret.name, spec.bootstrap.recovery.secret.name,
               spec.bootstrap.pg_basebackup.secret.name]
    - {kind: ServiceAccount}
    - kind: Pod
      labels: ["cnpg.io/cluster={metadata.name}", "cnpg.io/instanceName={metadata.name}-*",
               cnpg.io/instanceRole=*, cnpg.io/podRole=instance, app.kubernetes.io/name=postgresql,
               app.kubernetes.io/component=database, "*"]
      labelsFrom: spec.inheritedMetadata.labels
- group: postgresql.cnpg.io
  kind: Pooler
  produces:
    - {kind: Service}
    - kind: Pod
      labels: ["cnpg.io/poolerName={metadata.name}", cnpg.io/podRole=pooler, "*"]
      labelsFrom: spec.template.metadata.labels
- group: acid.zalan.do  # the defaults in pkg/util/config/config.go
  kind: postgresql
  produces:
    - {kind: Service, name: ["{metadata.name}", "{metadata.name}-repl", "{metadata.name}-pooler*"]}
    - {kind: Secret, name: "*.{metadata.name}.credentials*", namespace: "*"}
    - {kind: Pod, labels: ["cluster-name={metadata.name}", spilo-role=*, "*"]}
    - {kind: Pod, labels: ["connection-pooler={metadata.name}-pooler*", "*"]}
- group: rabbitmq.com  # cluster-operator, internal/resource
  kind: RabbitmqCluster
  produces:
    - {kind: Service, name: ["{metadata.name}", "{metadata.name}-nodes"]}
    - {kind: Secret, name: ["{metadata.name}-default-user", "{metadata.name}-erlang-cookie"]}
    - kind: Pod
      labels: ["app.kubernetes.io/name={metadata.name}", app.kubernetes.io/component=rabbitmq, "*"]
- group: elasticsearch.k8s.elastic.co
  kind: Elasticsearch
  produces:
    - {kind: [Service, Secret], name: "{metadata.name}-es-*"}
    - kind: Pod
      labels: ["elasticsearch.k8s.elastic.co/cluster-name={metadata.name}",
               common.k8s.elastic.co/type=elasticsearch, "*"]
      labelsFrom: spec.nodeSets.podTemplate.metadata.labels
- group: monitoring.coreos.com
  kind: [Prometheus, PrometheusAgent]
  produces:
    - {kind: Service, name: [prometheus-operated, prometheus-agent-operated]}
    - kind: Pod
      labels: [app.kubernetes.io/name=prometheus, app.kubernetes.io/name=prometheus-agent,
               "prometheus={metadata.name}", "operator.prometheus.io/name={metadata.name}", "*"]
      labelsFrom: spec.podMetadata.labels
- group: monitoring.coreos.com
  kind: Alertmanager
  produces:
    - {kind: Service, name: alertmanager-operated}
    - kind: Pod
      labels: [app.kubernetes.io/name=alertmanager, "alertmanager={metadata.name}", "*"]
      labelsFrom: spec.podMetadata.labels
- group: monitoring.coreos.com
  kind: ThanosRuler
  produces:
    - {kind: Service, name: thanos-ruler-operated}
    - kind: Pod
      labels: [app.kubernetes.io/name=thanos-ruler, "thanos-ruler={metadata.name}", "*"]
      labelsFrom: spec.podMetadata.labels
- group: gateway.networking.k8s.io  # GEP-1762, and the names of Cilium and Envoy Gateway
  kind: Gateway
  produces:
    - kind: Service
      name: ["{metadata.name}-{spec.gatewayClassName}", "cilium-gateway-{metadata.name}"]
    - kind: Pod
      namespace: "*"
      labels: ["gateway.networking.k8s.io/gateway-name={metadata.name}",
               "gateway.envoyproxy.io/owning-gateway-name={metadata.name}", "*"]

# -- Other releases, whose objects are usually named after them -----------------------------------

- group: [helm.toolkit.fluxcd.io, kustomize.toolkit.fluxcd.io]
  kind: [HelmRelease, Kustomization]
  produces:
    - {kind: "*", name: "{spec.releaseName|metadata.name}", namespace: "{spec.targetNamespace}"}
- group: argoproj.io
  kind: Application
  produces:
    - kind: "*"
      name: "{spec.source.helm.releaseName|spec.sources.helm.releaseName|metadata.name}"
      namespace: "{spec.destination.namespace}"

# -- Routes ---------------------------------------------------------------------------------------

- group: gateway.networking.k8s.io
  kind: [HTTPRoute, GRPCRoute, TCPRoute, TLSRoute, UDPRoute]
  calls:
    - {forEach: spec.rules.backendRefs, kind: "{kind}", name: "{name}", namespace: "{namespace}",
       port: "{port}"}
- group: [traefik.io, traefik.containo.us]
  kind: [IngressRoute, IngressRouteTCP, IngressRouteUDP, TraefikService]
  calls:
    - {forEach: [spec.routes.services, spec.weighted.services, spec.mirroring], kind: "{kind}",
       name: "{name}", namespace: "{namespace}", port: "{port}"}
- group: networking.istio.io
  kind: VirtualService
  calls:
    - {forEach: [spec.http.route, spec.tcp.route, spec.tls.route], name: "{destination.host}",
       port: "{destination.port.number}"}
- group: route.openshift.io
  kind: Route
  calls:
    - {name: ["{spec.to.name}", "{spec.alternateBackends.name}"], targetPort: "{spec.port.targetPort}"}
- group: projectcontour.io
  kind: HTTPProxy
  calls: [{forEach: [spec.routes.services, spec.tcpproxy.services], name: "{name}", port: "{port}"}]
