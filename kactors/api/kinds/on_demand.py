"""The entries of the kinds that a cluster does not need for its start.

Each names its strategy, which is loaded with its validation when an object needs it.
"""

from kactors.api.kinds.entry import served
from kactors.api.resource import text_at

MUTATING_ADMISSION_POLICY = served(
    "admissionregistration.k8s.io/v1 mutatingadmissionpolicies",
    "admission_registration:MutatingAdmissionPolicyStrategy",
    categories=("api-extensions",),
)
MUTATING_ADMISSION_POLICY_BINDING = served(
    "admissionregistration.k8s.io/v1 mutatingadmissionpolicybindings",
    "admission_registration:MutatingAdmissionPolicyBindingStrategy",
    categories=("api-extensions",),
)
MUTATING_WEBHOOK_CONFIGURATION = served(
    "admissionregistration.k8s.io/v1 mutatingwebhookconfigurations",
    "admission_registration:MutatingWebhookConfigurationStrategy",
    categories=("api-extensions",),
)
VALIDATING_ADMISSION_POLICY = served(
    "admissionregistration.k8s.io/v1 validatingadmissionpolicies",
    "admission_registration:ValidatingAdmissionPolicyStrategy",
    categories=("api-extensions",),
)
VALIDATING_ADMISSION_POLICY_BINDING = served(
    "admissionregistration.k8s.io/v1 validatingadmissionpolicybindings",
    "admission_registration:AdmissionPolicyBindingStrategy",
    categories=("api-extensions",),
)
VALIDATING_WEBHOOK_CONFIGURATION = served(
    "admissionregistration.k8s.io/v1 validatingwebhookconfigurations",
    "admission_registration:WebhookConfigurationStrategy",
    categories=("api-extensions",),
)

JOB = served(
    "batch/v1 jobs",
    "batch:JobStrategy",
    categories=("all",),
    field_labels={"status.successful": text_at("status", "succeeded", absent="0")},
)
CRON_JOB = served(
    "batch/v1 cronjobs", "batch:CronJobStrategy", short_names=("cj",), categories=("all",)
)

CUSTOM_RESOURCE_DEFINITION = served(
    "apiextensions.k8s.io/v1 customresourcedefinitions",
    "extensions:CustomResourceDefinitionStrategy",
    short_names=("crd", "crds"),
    categories=("api-extensions",),
    storage_prefix="apiextensions.k8s.io/customresourcedefinitions",
)
API_SERVICE = served(
    "apiregistration.k8s.io/v1 apiservices",
    "extensions:APIServiceStrategy",
    categories=("api-extensions",),
    storage_prefix="apiregistration.k8s.io/apiservices",
)

FLOW_SCHEMA = served(
    "flowcontrol.apiserver.k8s.io/v1 flowschemas", "flow_control:FlowSchemaStrategy"
)
PRIORITY_LEVEL_CONFIGURATION = served(
    "flowcontrol.apiserver.k8s.io/v1 prioritylevelconfigurations",
    "flow_control:PriorityLevelConfigurationStrategy",
)

INGRESS = served(
    "networking.k8s.io/v1 ingresses",
    "networking:IngressStrategy",
    short_names=("ing",),
    storage_prefix="ingress",
)
INGRESS_CLASS = served("networking.k8s.io/v1 ingressclasses", "networking:IngressClassStrategy")
NETWORK_POLICY = served(
    "networking.k8s.io/v1 networkpolicies",
    "networking:NetworkPolicyStrategy",
    short_names=("netpol",),
)
SERVICE_CIDR = served("networking.k8s.io/v1 servicecidrs", "networking:ServiceCIDRStrategy")
IP_ADDRESS = served(
    "networking.k8s.io/v1 ipaddresses", "networking:IPAddressStrategy", short_names=("ip",)
)

RESOURCE_CLAIM = served(
    "resource.k8s.io/v1 resourceclaims", "resource_claims:ResourceClaimStrategy"
)
RESOURCE_CLAIM_TEMPLATE = served(
    "resource.k8s.io/v1 resourceclaimtemplates", "resource_claims:ResourceClaimTemplateStrategy"
)
DEVICE_CLASS = served("resource.k8s.io/v1 deviceclasses", "resource_claims:DeviceClassStrategy")
RESOURCE_SLICE = served(
    "resource.k8s.io/v1 resourceslices",
    "resource_claims:ResourceSliceStrategy",
    field_labels={
        "spec.nodeName": text_at("spec", "nodeName"),
        "spec.driver": text_at("spec", "driver"),
        "spec.pool.name": text_at("spec", "pool", "name"),
    },
)
DEVICE_TAINT_RULE = served(
    "resource.k8s.io/v1 devicetaintrules", "resource_claims:DeviceTaintRuleStrategy"
)

RUNTIME_CLASS = served("node.k8s.io/v1 runtimeclasses", "runtime_class:RuntimeClassStrategy")

STORAGE_VERSION_MIGRATION = served(
    "storagemigration.k8s.io/v1 storageversionmigrations",
    "storage_migration:StorageVersionMigrationStrategy",
)
