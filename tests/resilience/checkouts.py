"""The files of a GitOps repository, for the tests with the fixture ``read``."""

import json
from pathlib import Path

import yaml
from click.testing import CliRunner

from kactors.cli.main import main
from tests.resilience.releases import Web

URL = "https://git.invalid/team/config.git"
CIPHERTEXT = "ENC[AES256_GCM,data:YQ==,iv:YQ==,tag:YQ==,type:str]"
VERSIONS = {
    "Application": "argoproj.io/v1alpha1", "ApplicationSet": "argoproj.io/v1alpha1",
    "HelmRelease": "helm.toolkit.fluxcd.io/v2", "Kustomization": "kustomize.toolkit.fluxcd.io/v1",
    "ConfigMap": "v1", "Secret": "v1",
}  # fmt: skip
ECHO = """
apiVersion: v1
kind: ConfigMap
metadata: {name: echo}
data: {values: {{ toJson .Values | quote }}, release: {{ .Release.Namespace }}/{{ .Release.Name }} }
"""
THREE = {
    "target": {"kind": "Deployment"},
    "patch": "- {op: replace, path: /spec/replicas, value: 3}",
}


def resource(kind, name="web", **fields):
    version = VERSIONS.get(kind, "source.toolkit.fluxcd.io/v1")
    required = {"interval": "1m"} if "fluxcd" in version else {}
    required |= {"url": "https://charts.invalid"} if kind == "HelmRepository" else {}
    required |= {"project": "default"} if kind == "Application" else {}
    if kind == "ApplicationSet" and "template" in fields:
        fields["template"] = {key: fields["template"][key] for key in ("metadata", "spec")}
    body = fields if version == "v1" else {"spec": required | fields}
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}} | body


def application(name="web", **source):
    source = {"repoURL": URL} | source
    return resource("Application", name, source=source, destination={"namespace": "shop"})


def helm_release(name="web", **spec):
    chart = {
        "chart": "web",
        "version": "1.0.0",
        "sourceRef": {"kind": "HelmRepository", "name": "r"},
    }
    return resource(
        "HelmRelease", name, **({} if "chartRef" in spec else {"chart": {"spec": chart}}) | spec
    )


def flux_kustomization(name, path, **spec):
    source = {"kind": "GitRepository", "name": "flux-system"}
    return resource("Kustomization", name, path=path, sourceRef=source, prune=True, **spec)


def write(files):
    for name, content in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        documents = content if isinstance(content, list) else [content]
        Path(name).write_text(content if isinstance(content, str) else yaml.dump_all(documents))


def write_chart(folder, version="1.0.0"):
    web = yaml.dump_all(Web().objects).replace("replicas: 2", "replicas: {{ .Values.replicas }}")
    write({
        f"{folder}/Chart.yaml": {"apiVersion": "v2", "name": "web", "version": version},
        f"{folder}/values.yaml": {"replicas": 2},
        f"{folder}/templates/web.yaml": web,
        f"{folder}/templates/echo.yaml": ECHO,
    })  # fmt: skip


def named(reading, kind, name="web"):
    objects = reading.source.objects
    return next(o for o in objects if (o["kind"], o["metadata"]["name"]) == (kind, name))


def values_of(reading):
    return json.loads(named(reading, "ConfigMap", "echo")["data"]["values"])


def warnings_of(reading):
    return "\n".join(reading.source.ignored)


def run(*arguments):
    result = CliRunner().invoke(main, ["run", *arguments, "--charts=../charts", "-j1", "--json=-"])
    assert result.stdout.startswith("{"), result.output
    return result.exit_code, json.loads(result.stdout)
