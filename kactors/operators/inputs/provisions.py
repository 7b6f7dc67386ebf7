"""Supplies what a sample needs to come up, although the operator's repository does not contain it.

A README often asks for a Secret, for labels on the nodes, or for the CRDs of another project. These
needs show in the run without faults, which is then repeated with them. Each is named in a notice:
a warning if a real cluster would supply it too, a gap if a part of the operator is bypassed, and a
finding if the operator's own manifests had to be repaired.
"""

import json
import re
from base64 import b64encode
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Final

import attrs

from kactors.api.meta import kind_of, name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.api.registry import REGISTRY
from kactors.cluster.cert_manager import GROUP
from kactors.cluster.cert_manager_issuing import wanted_secret
from kactors.evidence.notice import Notice
from kactors.operators.inputs.field_values import REFERENCE
from kactors.operators.inputs.installation import Installation
from kactors.operators.runs.diagnosis import is_held_up, lasting_errors
from kactors.operators.runs.observation import Observed
from kactors.scenario.manifest_files import leaves_of, texts_in
from kactors.scenario.stand_ins import references_in, stand_in
from kactors.scenario.why.objects import thing

Labels = tuple[tuple[str, str], ...]

_KINDS: Final = {"secrets": "Secret", "configmaps": "ConfigMap"}
_USUAL_KEYS: Final = ("password", "token", "user", "username")
#: The error of client-go for a kind without a CRD; loggers may have escaped its quotes.
_NO_MATCH: Final = re.compile(r'no matches for kind \\*"(\w+)\\*" in version \\*"([\w.-]+)/(\w+)')
_FAILED_WEBHOOK: Final = re.compile(r'failed calling webhook \\*"([\w.-]+)')
_NAME: Final = re.compile(r"[a-z0-9]([a-z0-9.-]*[a-z0-9])?")
_REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
_MORE_NODES: Final = 4
_NODES_MAX: Final = 12


@attrs.frozen
class Provisions:
    """The differences between a test cluster and what the user's manifests describe.

    Attributes:
        added: further manifests, which replace given ones of the same name.
        omitted: the kinds and names of manifests that are not applied.
        node_labels: the labels of each further pool of nodes.
        more_nodes: the number of further nodes in each pool.
        skips_webhooks: whether webhooks that cannot be called are skipped.
        namespace: the namespace into which the samples are moved, if any.
    """

    added: tuple[Object, ...] = ()
    omitted: tuple[str, ...] = ()
    node_labels: tuple[Labels, ...] = ()
    more_nodes: int = 0
    cert_manager: bool = False
    skips_webhooks: bool = False
    namespace: str = ""

    def adding(self, *objects: Object) -> "Provisions":
        """Return the provisions with further manifests."""
        return attrs.evolve(self, added=(*self.added, *objects))


class RefusedStep(str):
    """The text of a failure, with the step that the API server has refused, and its reason."""

    __slots__ = ("reason", "step")

    step: str
    reason: str


@attrs.frozen
class Needs:
    """Reads the needs of a sample from its run without faults.

    Attributes:
        observed: None if a manifest was refused, so that there was no run.
        failure: the reason for which the run is no standard for others; empty if it is one.
    """

    provisions: Provisions
    installation: Installation
    sample: Object
    observed: Observed | None
    failure: str

    def remedies(self) -> Iterator[tuple[Notice, Provisions]]:
        """Yield the provisions that may get the operator further, each with a sentence."""
        if self.observed is None:
            yield from self._without_refused()
        elif self.failure or is_held_up(self.observed):
            yield from self._definitions(self.observed)
            yield from self._nodes(self.observed)
            yield from self._secrets(self.observed)
            yield from self._namespaces(self.observed)
            yield from self._permissions(self.observed)
            yield from self._webhooks(self.observed)

    def _without_refused(self) -> Iterator[tuple[Notice, Provisions]]:
        if not isinstance(self.failure, RefusedStep):
            return
        words = set(re.findall(r"[\w.:-]+", self.failure.step))
        for obj in self.installation.objects:
            is_needed = obj == self.installation.definition_of(self.sample) or kind_of(obj) == "Pod"
            if {kind_of(obj), name_of(obj)} <= words and not is_needed:
                title = f"{kind_of(obj)} {name_of(obj)}"
                text = (
                    f"{title} was not applied: {self.failure.reason[:300]}; correct its manifest, "
                    "or leave it out of --samples"
                )
                finding = Notice("setup-changed", text, change="omission", names=title)
                omitted = (*self.provisions.omitted, title)
                yield finding, attrs.evolve(self.provisions, omitted=omitted)

    def _definitions(self, observed: Observed) -> Iterator[tuple[Notice, Provisions]]:
        lines = [text for _, text in observed.log] if self.failure else lasting_errors(observed)
        built_in = {resource.group for resource in REGISTRY}
        kinds = sorted({kind for text in lines for kind in _NO_MATCH.findall(text)})
        if foreign := [kind for kind in kinds if kind[1] not in {*built_in, GROUP}]:
            names = ", ".join(f"{kind}.{group}" for kind, group, _ in foreign)
            definitions = (_open_definition(*kind) for kind in foreign)
            text = (
                f"the operator needs {names}, so a CRD without a schema was added; give the real "
                "one with --samples"
            )
            warning = _supplement(text, change="crd", names=names)
            yield warning, self.provisions.adding(*definitions)
        if any(group == GROUP for _, group, _ in kinds):
            provisions = attrs.evolve(self.provisions, cert_manager=True)
            message = (
                "the operator needs cert-manager, so its stand-in was started; give "
                "--cert-manager to start it from the beginning"
            )
            yield _supplement(message, change="cert-manager"), provisions

    def _secrets(self, observed: Observed) -> Iterator[tuple[Notice, Provisions]]:
        """Yield placeholders for the objects that the user is expected to create."""
        own_pod, named = self.installation.program().pod, set(texts_in(self.sample.get("spec")))
        keys = keys_in([self.sample.get("spec"), *(pod["spec"] for pod in observed.unready)])
        wanted = dict.fromkeys(self._complained_about(observed), False)
        for pod in observed.unready:
            is_own = f"{namespace_of(pod)}/{name_of(pod)}" == own_pod
            for kind, name, _ in references_in(pod["spec"]):
                if is_own or name in named:
                    wanted[f"{kind.lower()}s", namespace_of(pod), name] = is_own
        missing = [key for key in wanted if thing(*key) not in observed.configuration]
        hosts, objects = self.installation.program().aliases, list[Object]()
        for resource, namespace, name in missing:
            objects.append(made := placeholder(_KINDS[resource], namespace, name, keys, hosts))
            if wanted[resource, namespace, name] and resource == "secrets":
                objects += _trusting(self.installation.objects, made["data"]["ca.crt"])
        if missing:
            titles = ", ".join(thing(*key) for key in missing)
            text = (
                f"a placeholder was created for {titles}; give the real manifests with --samples "
                "if their content matters"
            )
            warning = _supplement(text, change="placeholder", names=titles)
            yield warning, self.provisions.adding(*objects)

    def _complained_about(self, observed: Observed) -> Iterator[tuple[str, str, str]]:
        """Yield the objects that the sample names, and that the operator seems to miss."""
        statuses = json.dumps([resource.get("status") for resource in observed.custom])
        complaints = [text for _, text in observed.log if "not found" in text.lower()]
        words = set(re.findall(r"[\w.-]+", " ".join((*complaints, *observed.absent, statuses))))
        for path, name in leaves_of(self.sample.get("spec")):
            kind = REFERENCE.search(" ".join(map(str, path[-2:])))
            is_name = isinstance(name, str) and _NAME.fullmatch(name) and path[-1] != "key"
            if kind and is_name and name in words:
                yield f"{kind[0].lower()}s", namespace_of(self.sample) or "default", name

    def _nodes(self, observed: Observed) -> Iterator[tuple[Notice, Provisions]]:
        unplaced = [pod for pod in observed.unready if not field(pod, "spec", "nodeName")]
        known = self.provisions.node_labels
        if new := sorted(set(filter(None, map(_required_labels, unplaced))) - set(known)):
            listed = "; ".join(", ".join(map("=".join, labels)) for labels in new)
            provisions = attrs.evolve(self.provisions, node_labels=(*known, *new))
            message = (
                f"nodes with these labels were added: {listed}; check that your cluster has such "
                "nodes"
            )
            yield _supplement(message, change="node-labels", names=listed), provisions
        repelled = any(field(pod, "spec", "affinity", "podAntiAffinity") for pod in unplaced)
        if repelled and self.provisions.more_nodes < _NODES_MAX:
            more = self.provisions.more_nodes + _MORE_NODES
            text = (
                f"{_MORE_NODES} nodes were added for pods that do not share a node; check that "
                "your cluster has enough"
            )
            warning = _supplement(text, change="nodes")
            yield warning, attrs.evolve(self.provisions, more_nodes=more)

    def _namespaces(self, observed: Observed) -> Iterator[tuple[Notice, Provisions]]:
        """Yield the namespaces that an operator may be watching, if it has ignored the sample."""
        old, own_pod = namespace_of(self.sample), self.installation.program().pod
        if observed.writes or not (observed.custom and old and own_pod):
            return
        variables = (
            (variable.get("value") or "").partition(",")[0]
            for pod in self.installation.objects
            if kind_of(pod) == "Pod"
            for variable in pod["spec"]["containers"][0].get("env") or ()
            if "NAMESPACE" in variable["name"]
        )
        needed = [
            obj
            for obj in self.installation.objects
            if namespace_of(obj) == old and name_of(obj) in texts_in(self.sample.get("spec"))
        ]
        for new in dict.fromkeys((*filter(None, variables), own_pod.partition("/")[0])):
            if new != old and not self.provisions.namespace:
                moved = (
                    {**obj, "metadata": {**obj["metadata"], "namespace": new}} for obj in needed
                )
                text = (
                    f"the operator has ignored the sample in {old}, so it was moved to {new}; put "
                    "it there in its manifest"
                )
                gap = Notice("setup-changed", text, case="bypass", change="namespace", names=new)
                yield gap, attrs.evolve(self.provisions.adding(*moved), namespace=new)

    def _webhooks(self, observed: Observed) -> Iterator[tuple[Notice, Provisions]]:
        """Yield the setting for webhooks in simulated containers, which cannot answer."""
        texts = " ".join((self.failure, *lasting_errors(observed)))
        if (call := _FAILED_WEBHOOK.search(texts)) and not self.provisions.skips_webhooks:
            text = (
                f"the webhook {call[1]} cannot be called, so such webhooks are skipped, and a "
                "finding may have a spec that they would refuse; give the image of its server "
                "with --images"
            )
            gap = Notice("setup-changed", text, case="bypass", change="webhooks")
            yield gap, attrs.evolve(self.provisions, skips_webhooks=True)

    def _permissions(self, observed: Observed) -> Iterator[tuple[Notice, Provisions]]:
        refusals = observed.refusals
        if self.failure and refusals and (binding := self.installation.administrator_binding()):
            text = (
                f"{refusals[0]}, so it was bound to the ClusterRole cluster-admin; add the "
                "missing permission to its role"
            )
            finding = Notice("setup-changed", text, change="cluster-admin")
            yield finding, self.provisions.adding(binding)


def _supplement(text: str, **fields: str) -> Notice:
    """Return the warning about something that a real cluster would have to supply as well."""
    return Notice("setup-changed", text, case="supplement", **fields)


def progress_of(observed: Observed | None) -> tuple[int, ...]:
    """Return numbers that are larger the further an operator has come with a sample."""
    if observed is None:
        return (0,)
    written = {(event.resource, event.family, event.effect) for _, event in observed.writes}
    return 1, len(written), not lasting_errors(observed), not is_held_up(observed)


def keys_in(value: Any) -> list[str]:
    """Return the keys of Secrets and ConfigMaps that a spec selects."""
    return [
        text
        for path, text in leaves_of(value)
        if isinstance(text, str) and str(path[-1]).lower().endswith("key")
        if text and all(letter.isalnum() or letter in "-_." for letter in text)
    ]


def placeholder(
    kind: str, namespace: str, name: str, keys: Iterable[str] = (), hosts: Sequence[str] = ()
) -> Object:
    """Return a stand-in for a Secret or a ConfigMap, with the given keys and the usual ones.

    A Secret also has a self-signed certificate for the ``hosts``, because many are meant for TLS.
    """
    data = dict.fromkeys(keys, "")  # empty, since operators parse configuration files
    if kind == "Secret":
        data = dict.fromkeys((*_USUAL_KEYS, *data), b64encode(b"placeholder").decode())
        certificate = {"metadata": {"name": name}, "spec": {"isCA": True, "dnsNames": list(hosts)}}
        data |= wanted_secret(certificate, {"metadata": {}}, None)["data"]
    return stand_in(kind, name, namespace or "default", data=data)


def _open_definition(kind: str, group: str, version: str) -> Object:
    """Return a CRD that accepts any fields."""
    plural = re.sub(r"(?<=[^aeiou])y$", "ie", re.sub(r"s$", "se", kind.lower())) + "s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    # Groups of the Kubernetes project are only accepted with this annotation.
    approval = {"api-approved.kubernetes.io": "unapproved, a placeholder"}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{group}", "annotations": approval},
        "spec": {
            "group": group,
            "names": {"plural": plural, "kind": kind},
            "scope": "Cluster" if kind.startswith("Cluster") else "Namespaced",
            "versions": [{"name": version, "served": True, "storage": True, "schema": schema}],
        },
    }


def _trusting(objects: Sequence[Object], bundle: str) -> Iterator[Object]:
    """Yield the webhook configurations with another CA bundle."""
    for obj in objects:
        if webhooks := obj.get("webhooks"):
            configs = ({**hook["clientConfig"], "caBundle": bundle} for hook in webhooks)
            pairs = zip(webhooks, configs, strict=True)
            yield {**obj, "webhooks": [{**hook, "clientConfig": config} for hook, config in pairs]}


def _required_labels(pod: Object) -> Labels:
    """Return labels with which a node satisfies a pod's selector and its node affinity."""
    labels = dict(pod["spec"].get("nodeSelector") or {})
    terms = field(pod, "spec", "affinity", "nodeAffinity", _REQUIRED, "nodeSelectorTerms") or [{}]
    for expression in terms[0].get("matchExpressions") or ():
        if expression.get("operator") in {"In", "Exists"}:
            labels[expression["key"]] = (expression.get("values") or ["true"])[0]
    return tuple(sorted(labels.items()))
