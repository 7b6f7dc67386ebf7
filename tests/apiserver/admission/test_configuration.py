"""The configuration of admission plugins from a file, as upstream's option has it."""

import json
from pathlib import Path
from typing import Any

import pytest

from kactors.api.errors import Forbidden
from kactors.api.objects import Object
from kactors.apiserver.config import ApiServerConfig
from kactors.apiserver.errors import BadServerConfig
from tests.apiserver.cluster import AUTHORITY, Api, Cluster, pod, refusal, service_account
from tests.apiserver.test_config import ETCD

pytestmark = pytest.mark.usefixtures("without_default_roles")

PODS = {
    "apiVersion": "pod-security.admission.config.k8s.io/v1",
    "kind": "PodSecurityConfiguration",
}
QUOTAS = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "ResourceQuotaConfiguration"}


def written(directory: Path, *plugins: Object) -> str:
    """Write the configuration of some plugins; return the path."""
    kind = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration"}
    file = directory / "admission.yaml"
    file.write_text(json.dumps({**kind, "plugins": plugins}))
    return str(file)


def test_namespaces_without_labels_have_the_configured_standards(tmp_path: Path) -> None:
    security = {
        **PODS,
        "defaults": {"enforce": "baseline", "warn": "restricted"},
        "exemptions": {"namespaces": ["kube-system"], "runtimeClasses": ["gvisor"]},
    }
    (tmp_path / "quotas.yaml").write_text(
        json.dumps({**QUOTAS, "limitedResources": [{"resource": "pods", "matchContains": ["cpu"]}]})
    )
    file = written(
        tmp_path,
        {"name": "PodSecurity", "configuration": security},
        {"name": "ResourceQuota", "path": "quotas.yaml"},
    )
    enforce = "pod-security.kubernetes.io/enforce"

    async def story(api: Api) -> None:
        await api.create(service_account())
        await api.create(service_account(namespace="kube-system"))
        kind = {"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "handler": "runsc"}
        await api.create({**kind, "metadata": {"name": "gvisor"}})

        problem = await refusal(api.create(pod("host", hostNetwork=True)))
        assert 'violates PodSecurity "baseline:latest"' in str(problem)
        warned = await api.ask("create", "pods", "default", body=pod("plain"))
        assert warned.warnings[0].startswith('would violate PodSecurity "restricted:latest": ')
        await api.create(pod("sandboxed", hostNetwork=True, runtimeClassName="gvisor"))
        await api.create(pod("exempt", "kube-system", hostNetwork=True))
        merge = {"content_type": "application/merge-patch+json"}
        body = {"metadata": {"labels": {enforce: "restricted"}}}
        answer = await api.ask("patch", "namespaces", "", "kube-system", body=body, **merge)
        (warning,) = answer.warnings
        assert warning == (
            'namespace "kube-system" is exempt from Pod Security, and the policy '
            "(enforce=restricted:latest) will be ignored"
        )
        labels = {enforce: "privileged"}
        await api.patch("namespaces", "", "default", {"metadata": {"labels": labels}})
        await api.create(pod("host", hostNetwork=True))

        wants = {"name": "main", "image": "x", "resources": {"requests": {"cpu": "1"}}}
        problem = await refusal(api.create(pod("busy", containers=[wants])))
        assert isinstance(problem, Forbidden)
        assert "insufficient quota to consume: cpu,requests.cpu" in str(problem)

    with Cluster(admission_control_config_file=file) as cluster:
        cluster.run(story)


@pytest.mark.parametrize(
    ("plugin", "said"),
    [
        ({"name": "PodSecurty"}, r"plugins\[0\].name is 'PodSecurty': give one of PodSecurity, "),
        ({"name": "PodSecurity", "path": "none.yaml"}, "none.yaml cannot be read: No such file"),
        ({"name": "PodSecurity", "configuration": QUOTAS}, "and the kind PodSecurityConfiguration"),
        ({"name": "PodSecurity", "configuration": {**PODS, "defaults": {"enforce": "baseln"}}},
         r"defaults.enforce is 'baseln': give one of privileged, baseline, restricted"),
        ({"name": "PodSecurity", "configuration": {**PODS, "defaults": {"warn-version": "1.30"}}},
         "defaults.warn-version is '1.30'"),
        ({"name": "PodSecurity",
          "configuration": {**PODS, "exemptions": {"namespaces": ["a", "a"]}}},
         r"exemptions.namespaces\[1\] is 'a': it is listed twice, so remove one"),
        ({"name": "PodSecurity", "configuration": {**PODS, "exemptions": {"usernames": [""]}}},
         "must not be empty"),
        ({"name": "PodSecurity", "configuration": {**PODS, "exemption": {}}},
         "exemption is unknown: give defaults, exemptions"),
        ({"name": "ResourceQuota", "configuration": {**QUOTAS, "limitedResources": [{}]}},
         r"limitedResources\[0\].resource is missing"),
        ({"name": "ResourceQuota", "configuration": {**QUOTAS, "limitedResources": ["pods"]}},
         r"limitedResources\[0\] is 'pods': give an object"),
    ],
)  # fmt: skip
def test_invalid_configurations_are_refused(tmp_path: Path, plugin: Object, said: str) -> None:
    """Before the apiserver starts, with the place and the remedy."""
    config: dict[str, Any] = {"admission_control_config_file": written(tmp_path, plugin)}
    with pytest.raises(BadServerConfig, match=said):
        ApiServerConfig(etcd=ETCD, authority=AUTHORITY, **config)


@pytest.mark.parametrize("text", ["", "{", "- 1", "kind: Pod", "a: 1\n---\nb: 2"])
def test_other_files_are_refused(tmp_path: Path, text: str) -> None:
    file = tmp_path / "file.yaml"
    file.write_text(text)
    with pytest.raises(BadServerConfig, match=str(file)):
        ApiServerConfig(etcd=ETCD, authority=AUTHORITY, admission_control_config_file=str(file))


def test_limited_resources_are_given_as_in_the_configuration() -> None:
    """So that they can be the setting of a topology, or of the command line."""
    scope = {"scopeName": "PriorityClass", "operator": "Exists"}
    given: Any = [{"apiGroup": "apps", "resource": "deployments", "matchScopes": [scope]}]
    config = ApiServerConfig(etcd=ETCD, authority=AUTHORITY, limited_resources=given)

    (found,) = config.limited_resources
    assert (found.api_group, found.resource, found.match_scopes) == (
        "apps",
        "deployments",
        (scope,),
    )
    for wrong in ("pods", [{"resource": "pods", "matchScopes": [{"scopeName": "x"}]}], [1]):
        with pytest.raises(BadServerConfig, match="limited_resources"):
            ApiServerConfig(etcd=ETCD, authority=AUTHORITY, limited_resources=wrong)
