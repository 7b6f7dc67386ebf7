"""An operator with everything that it needs in a cluster, read from its own manifests."""

import json
import re
import shlex
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path
from typing import Final

from kactors.api.meta import annotations_of, kind_of, labels_of, name_of, namespace_of
from kactors.api.objects import Object, core_object, field
from kactors.api.releases import DEFAULT_RELEASE, internal_registry, minor_of
from kactors.api.resource import Resource
from kactors.api.volume_binding import default_storage_class as default_class_of
from kactors.cluster.builtin_manifests import (
    DEFAULT_STORAGE_CLASS,
    authentication_config_map,
    default_storage_class,
)
from kactors.cluster.cert_manager import GROUP, CertManager, cert_manager_definitions
from kactors.cluster.custom_components import CustomProgram
from kactors.controllers.certificates.authority import SigningAuthority
from kactors.evidence.notice import Notice
from kactors.images import Images, load_images
from kactors.operators.inputs.manifests import (
    Repository,
    first_of_each_name,
    identity_of,
    is_valid,
    pruned,
)
from kactors.operators.inputs.operator_pod import (
    account_of,
    administrator_binding,
    arguments_of,
    command_in,
    pod_of,
    pod_spec,
    runs,
    with_probed_ports,
)
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_files import leaves_of, texts_in
from kactors.scenario.manifest_rendering import ChartOptions

_NAMED_MAX: Final = 8
_UNKNOWN_KINDS: Final = "the cluster does not know their kinds"
_INVALID: Final = "they are patches or have invalid values"
_DEFINITION: Final = "CustomResourceDefinition"
_WORKLOADS: Final = ("Deployment", "StatefulSet")
_BINDINGS: Final = ("ClusterRoleBinding", "RoleBinding")
_ALWAYS: Final = (_DEFINITION, "Namespace", "ServiceAccount", "ClusterRole", "Role", *_BINDINGS)
#: Kinds that need the operator's real pod, or a network that its host is not a part of.
_NEED_POD: Final = ("APIService", "HorizontalPodAutoscaler", "NetworkPolicy")
#: Built-in kinds that users hand to an operator with a label or an annotation.
_HANDED_OVER: Final = (*_WORKLOADS, "CronJob", "DaemonSet", "Ingress", "Job", "Pod")
_WITH_DATA: Final = ("ConfigMap", "Secret", "StorageClass")
_WEBHOOKS: Final = ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration")
#: Operators that serve an API of their own get this role, to read one ConfigMap at their start.
_TRUST_READER: Final = "extension-apiserver-authentication-reader"


class Installation:
    """An operator with everything that it needs in a cluster, read from its own manifests.

    Args:
        command: the command line that starts it; empty to take it from the Deployment's image.
        paths: files, folders, charts or kustomizations with its CRDs, its sample resources, and
            the objects that these need.
        deployment: such a path with its Deployment, whose pod the program then stands for;
            ``FILE:NAME`` chooses one of several.
        cert_manager: whether to run a stand-in for cert-manager even if no manifest needs one.
        values: files with values for the charts.
        images: the paths of images, among which is the operator's if there is no command.
        kubernetes: the release for which charts are rendered, and whose kinds are known.
        added: further manifests, which replace given ones of the same name.
        omitted: the kinds and names of manifests to leave out.
        namespace: a namespace into which all custom resources are moved.

    Attributes:
        objects: the workload of a scenario.
        controllers: the controllers of a scenario.
        definitions: the definitions by group and kind.
        samples: the objects of the defined kinds, of kinds that one of these defines, and built-in
            objects with a label or an annotation of the operator's API group.
        has_unknown_kinds: whether manifests were left out because no CRD defines their kinds.
        notes: sentences on files that were left out, and on the program's rights.
        left_out: a notice for each part of the manifests that is not applied as it is.

    Raises:
        InvalidScenario: a path is missing, or the file has no such Deployment.
    """

    def __init__(
        self,
        command: str,
        paths: Sequence[str],
        deployment: str = "",
        *,
        cert_manager: bool = False,
        values: Sequence[str] = (),
        images: Sequence[str] = (),
        kubernetes: str = DEFAULT_RELEASE,
        added: Sequence[Object] = (),
        omitted: Collection[str] = (),
        namespace: str = "",
    ) -> None:
        self.notes: list[str] = []
        self.left_out: list[Notice] = []
        self._command, self._moved_to = command, namespace
        self._root = self._directory = ""
        self._unused: dict[str, list[str]] = defaultdict(list)
        self._registry = internal_registry(minor_of(kubernetes))
        repository = Repository(ChartOptions(values=values, kubernetes=kubernetes))
        given = [obj for path in paths for obj in repository.objects_at(Path(path))]
        own, workload = self._read_deployment(repository, deployment) if deployment else ((), None)
        if not command:
            workload = self._take_from_image(load_images(images), [workload] if workload else given)
        workload = workload and with_probed_ports(workload)
        self.left_out += repository.left_out
        self.notes += repository.left_out
        replaced = set(map(identity_of, added))
        manifests = [
            obj
            for obj in (*own, *given)
            if identity_of(obj) not in replaced and f"{kind_of(obj)} {name_of(obj)}" not in omitted
        ]
        manifests += added
        self._namespace = "default" if workload is None else _home_of(workload, manifests)
        self.definitions = {
            (obj["spec"].get("group"), obj["spec"]["names"].get("kind")): obj
            for obj in manifests
            if kind_of(obj) == _DEFINITION and field(obj, "spec", "names")
        }
        manifests = [
            self._placed(self._pruned(obj)) for obj in manifests if kind_of(obj) != _DEFINITION
        ]
        samples = self._samples_among(manifests, list(map(self._placed, own)))
        self.samples = tuple({json.dumps(obj, sort_keys=True): obj for obj in samples}.values())
        self._pod = None if workload is None else pod_of(self._placed(workload))
        if self._pod is not None and not command:  # else its container would run a second time
            containers = self._pod["spec"]["containers"]
            containers[0] = {**containers[0], "image": "operator"}
        self._install(manifests, workload, cert_manager=cert_manager)
        self._note_unused(manifests)
        self.has_unknown_kinds = _UNKNOWN_KINDS in self._unused

    def _pruned(self, obj: Object) -> Object:
        if (definition := self.definition_of(obj)) is None:
            return obj
        known, reasons = pruned(obj, definition)
        if reasons:
            text = (
                f"these parts of {name_of(obj)} were left out, because its CRD refuses them: "
                f"{', '.join(reasons)}; correct the sample or the CRD"
            )
            self.left_out.append(Notice("fields-dropped", text, names=name_of(obj)))
            self.notes.append(self.left_out[-1])
        return known

    def _install(
        self, manifests: Sequence[Object], workload: Object | None, *, cert_manager: bool
    ) -> None:
        """Choose the objects and the controllers of the scenarios."""
        installed = self._without_unserved(
            [*self.definitions.values(), *self._needed_manifests(manifests)]
        )
        certificates = [
            obj for obj in manifests if _api_group_of(obj) == GROUP and obj not in self.samples
        ]
        self.controllers = (CertManager,) if cert_manager or certificates else ()
        if self.controllers:
            installed += (*cert_manager_definitions(), *certificates)
        if workload is not None and self._pod is not None:
            idle = {**self._placed(workload), "spec": {**workload["spec"], "replicas": 0}}
            installed += (idle, *self._account(self._pod, installed), self._pod)
        else:
            self.notes.append(
                "the program is an administrator: --deployment gives it its own rights"
            )
        if any(field(obj, "roleRef", "name") == _TRUST_READER for obj in installed):
            authority = SigningAuthority.from_seed(0).pem
            installed.append(authentication_config_map(authority, authority, []))
        self._aliases = tuple(
            f"{name_of(obj)}.{namespace_of(obj)}.svc" for obj in installed if self._selects_pod(obj)
        )
        installed = [
            self._without_selector(obj) if self._selects_pod(obj) else obj for obj in installed
        ]
        namespaces = {namespace_of(obj) for obj in (*installed, *self.samples)} - {""}
        storage = {**default_storage_class(DEFAULT_STORAGE_CLASS), "allowVolumeExpansion": True}
        classes = [obj for obj in installed if kind_of(obj) == "StorageClass"]
        self.objects = first_of_each_name(
            *installed,
            *(core_object("Namespace", name) for name in sorted(namespaces)),
            *([] if default_class_of(classes) else [storage]),
            *self._storage_classes(storage),
        )

    def _note_unused(self, manifests: Sequence[Object]) -> None:
        """Name the manifests that are neither applied nor samples, with the reasons."""
        used = {identity_of(obj): obj for obj in (*self.samples, *self.objects)}
        explained = {title for titles in self._unused.values() for title in titles}
        for obj in manifests:
            title, applied = f"{kind_of(obj)} {name_of(obj)}", used.get(identity_of(obj))
            if applied is None and title not in explained:
                self._unused["nothing here would serve them"].append(title)
            elif kind_of(obj) in _WITH_DATA and applied not in (None, obj):
                self._unused["an earlier one has the same name"].append(title)
        mistaken = {f"{kind_of(obj)} {name_of(obj)}" for obj in self._mistaken(manifests)}
        for reason, titles in self._unused.items():
            names = list(dict.fromkeys(titles))
            more = f" and {len(names) - _NAMED_MAX} more" if names[_NAMED_MAX:] else ""
            listed = ", ".join(names[:_NAMED_MAX]) + more
            if reason == _INVALID:
                case, advice = "", "correct them, or leave them out of --samples"
            elif wrong := ", ".join(name for name in names if name in mistaken):
                what = "apiVersion and kind" if reason == _UNKNOWN_KINDS else "Service's selector"
                case, advice = "", f"correct the {what} of {wrong}, or leave that out of --samples"
            else:
                case, advice = "auxiliary", "check that the operator needs none of them"
            text = f"these manifests were not applied, because {reason}: {listed}; {advice}"
            fields = {"reason": "not-applied", "names": " ".join(sorted(names))}
            self.left_out.append(Notice("objects-left-out", text, case=case, **fields))

    def _mistaken(self, manifests: Sequence[Object]) -> Iterator[Object]:
        """Yield the manifests that would not work in a real cluster either.

        These are unknown kinds of a known API group, and webhooks whose Service selects nothing.
        """
        groups = {group for group, _ in self.definitions} | {one.group for one in self._registry}
        groups.add("extensions")  # Later releases have no kind left in it.
        dead_ends = [one for one in _with_selectors(manifests) if not _selects_any(one, manifests)]
        for obj in manifests:
            is_known = self._built_in(obj) or self.definition_of(obj)
            if kind_of(obj) in _WEBHOOKS:
                if self._pod is not None and _calls_any(obj, dead_ends):
                    yield obj
            elif _api_group_of(obj) in groups and not is_known:
                yield obj

    def _take_from_image(self, images: Images, manifests: Sequence[Object]) -> Object:
        """Take the command and the files from an image; return the Deployment that uses it."""
        workloads = [obj for obj in manifests if kind_of(obj) in _WORKLOADS and pod_spec(obj)]
        containers = [pod_of(workload)["spec"]["containers"][0] for workload in workloads]
        for workload, container in zip(workloads, containers, strict=True):
            if (image := images.find(container["image"])) and image.root:
                self._directory = container.get("workingDir") or image.directory or "/"
                self._command = command_in(image, container, self._directory)
                self._root = image.root
                return workload
        names = " or ".join(dict.fromkeys(container["image"] for container in containers))
        raise InvalidScenario(
            f"give --program COMMAND, or the image {names} with --images; NAME=FILE renames one"
            if names
            else "give --program COMMAND, or the operator's Deployment and its image"
        )

    def program(self, earlier: str = "", upgrade_at_s: float = 0.0) -> CustomProgram:
        """Return the program; for the arguments see `CustomProgram`."""
        containers = self._pod["spec"]["containers"] if self._pod else [{}]
        words = arguments_of(containers[0], skips_shell=not self._root)
        arguments = "".join(f" {shlex.quote(word)}" for word in words)
        return CustomProgram(
            self._command if self._root else self._command + arguments,
            pod=f"{self._namespace}/{name_of(self._pod)}" if self._pod else "",
            aliases=self._aliases,
            earlier=earlier and earlier + arguments,
            upgrade_at_s=upgrade_at_s,
            root=self._root,
            directory=self._directory,
            must_pause=True,
        )

    def definition_of(self, obj: Object) -> Object | None:
        """Return the definition of an object's kind; None if the operator has none."""
        return self.definitions.get((_api_group_of(obj), kind_of(obj)))

    def _built_in(self, obj: Object) -> Resource | None:
        return self._registry.find_kind(obj["apiVersion"], kind_of(obj))

    def resource_of(self, sample: Object) -> str:
        """Return the name of a sample's resource, as steps take it."""
        if (definition := self.definition_of(sample)) is not None:
            return name_of(definition)
        built_in = self._built_in(sample)
        return built_in.plural if built_in else f"{kind_of(sample).lower()}.{_api_group_of(sample)}"

    def with_named(self, sample: Object) -> tuple[Object, ...]:
        """Return a sample, after its parts and those that it names or that define its kind."""
        chosen = [sample]
        for obj in chosen:
            taken = {(kind_of(one), name_of(one)) for one in chosen}
            named = (
                other
                for other in self.samples
                if (kind_of(other), name_of(other)) not in taken
                if _refers_to(obj, other) or self._defines(other, obj) or self._is_part(other, obj)
            )
            chosen += first_of_each_name(*named)
        return tuple(reversed(chosen))

    def _is_part(self, sample: Object, obj: Object) -> bool:
        """Return whether a custom resource names another in a label of the operator's domain."""
        group = f".{_api_group_of(obj)}"
        return self.definition_of(sample) is not None and any(
            value == name_of(obj) and "/" in key and group.endswith(f".{key.partition('/')[0]}")
            for key, value in labels_of(sample).items()
        )

    def _defines(self, sample: Object, obj: Object) -> bool:
        """Return whether the operator makes a definition for an object's kind from a sample."""
        group = _api_group_of(obj)
        if self.definition_of(obj) or group == GROUP or self._built_in(obj):
            return False
        return {kind_of(obj), group} <= {*texts_in(sample.get("spec")), _api_group_of(sample)}

    def _samples_among(self, manifests: Sequence[Object], own: Sequence[Object]) -> list[Object]:
        defined = [obj for obj in manifests if self.definition_of(obj) is not None]
        domains = tuple(f".{group}" for group, _ in self.definitions)

        def is_handed_over(obj: Object) -> bool:
            parts = (obj, field(obj, "spec", "template") or {})
            keys = (key for part in parts for key in (*labels_of(part), *annotations_of(part)))
            return any(f".{key.partition('/')[0]}".endswith(domains) for key in keys)

        return defined + [
            obj
            for obj in manifests
            if any(self._defines(sample, obj) for sample in defined)
            or (kind_of(obj) in _HANDED_OVER and obj not in own and is_handed_over(obj))
        ]

    def _read_deployment(
        self, repository: Repository, deployment: str
    ) -> tuple[Sequence[Object], Object]:
        """Return the objects of the operator's own file, and its Deployment among them."""
        file, _, name = (
            (deployment, "", "") if Path(deployment).exists() else deployment.rpartition(":")
        )
        own = repository.objects_at(Path(file)) if file and Path(file).exists() else ()
        workloads: dict[str, Object] = {}
        for obj in own:
            # A patch of kustomize has containers, too, but no selector.
            if kind_of(obj) in _WORKLOADS and pod_spec(obj):
                known = workloads.get(name_of(obj))
                if known is None or not field(known, "spec", "selector"):
                    workloads[name_of(obj)] = obj
        if not workloads:
            raise InvalidScenario(
                f"{deployment} is no file with a Deployment or StatefulSet: give the operator's "
                "manifest with --deployment"
            )
        if name and name not in workloads:
            raise InvalidScenario(f"{file} has no Deployment {name}, only {', '.join(workloads)}")
        if not name:
            executable = Path(self._command.partition(" ")[0]).name
            alike = (key for key, workload in workloads.items() if runs(workload, executable))
            name = next(alike, next(iter(workloads)))
            if others := ", ".join(other for other in workloads if other != name):
                self.notes.append(
                    f"the program stands for the Deployment {name}, and the others do not run: "
                    f"--deployment {file}:NAME chooses one of {others}"
                )
        return own, workloads[name]

    def _without_unserved(self, installed: list[Object]) -> list[Object]:
        """Leave out the webhooks of other Deployments, which would refuse every request."""
        unserved = [obj for obj in _with_selectors(installed) if not self._selects_pod(obj)]
        kept = []
        for obj in first_of_each_name(*installed):
            if _calls_any(obj, unserved):
                self.notes.append(
                    f"{kind_of(obj)} {name_of(obj)} is left out: the operator does not serve it"
                )
            else:
                kept.append(obj)
        return kept

    def _placed(self, obj: Object) -> Object:
        """Return an object in the operator's namespace, unless it names one or cannot have one."""
        built_in, definition = self._built_in(obj), self.definition_of(obj)
        is_global = not built_in.namespaced if built_in else kind_of(obj).startswith("Cluster")
        if definition is not None:
            is_global = definition["spec"].get("scope") == "Cluster"
        namespace = (definition and self._moved_to) or namespace_of(obj) or self._namespace
        if is_global or namespace == namespace_of(obj):
            return obj
        return {**obj, "metadata": {**obj["metadata"], "namespace": namespace}}

    def _needed_manifests(self, manifests: Sequence[Object]) -> Iterator[Object]:
        """Yield the built-in objects that can be applied, and note why the others cannot."""
        named = " ".join(texts_in([*self.samples, self._pod]))
        words = set(re.findall(r"[a-z0-9][a-z0-9-]*", named)) | set(named.split())
        own_pod = name_of(self._pod) if self._pod else ""
        for obj in manifests:
            is_own = kind_of(obj) in _WORKLOADS and f"{name_of(obj)}-pod" == own_pod
            if not is_own and obj not in self.samples and _api_group_of(obj) != GROUP:
                if reason := self._reason_against(obj, words):
                    self._unused[reason].append(f"{kind_of(obj)} {name_of(obj)}")
                else:
                    yield obj

    def _reason_against(self, obj: Object, named: Collection[str]) -> str:
        kind, resource = kind_of(obj), self._built_in(obj)
        if kind in _ALWAYS:
            return ""
        if resource is None and kind not in _WEBHOOKS:
            return _UNKNOWN_KINDS
        if kind in _NEED_POD or (kind in _WEBHOOKS and self._pod is None):
            return "they need the operator's pod"
        if kind in _HANDED_OVER and name_of(obj) not in named:
            return "no sample refers to them"
        fits = obj.get("webhooks") if kind in _WEBHOOKS else resource and is_valid(resource, obj)
        return "" if fits else _INVALID

    def _storage_classes(self, default: Object) -> Iterator[Object]:
        """Yield a class like the default one for each that the samples name."""
        for path, value in leaves_of(list(self.samples)):
            is_class = str(path[-1]).lower().endswith(("storageclass", "storageclassname"))
            if is_class and value and isinstance(value, str):
                yield {**default, "metadata": {"name": value}}

    def _account(self, pod: Object, installed: Sequence[Object]) -> Iterator[Object]:
        """Yield the pod's service account; with all rights, if the manifests bind no role at all.

        Bindings that miss the account are applied as they are, so that a run shows the mistake.
        """
        name = pod["spec"]["serviceAccountName"]
        yield core_object("ServiceAccount", name, namespace=self._namespace)
        if not any(kind_of(obj) in _BINDINGS for obj in installed):
            text = (
                f"no manifest binds a role, so {self._namespace}/{name} got all rights, and its "
                "own were not tested; give its roles and their bindings with --samples"
            )
            self.left_out.append(Notice("setup-changed", text, case="bypass", change="all-rights"))
            self.notes.append(text)
            yield administrator_binding(pod)

    def administrator_binding(self) -> Object | None:
        """Return a binding that gives the operator all permissions; None if it has them."""
        binding = self._pod and administrator_binding(self._pod)
        return None if binding in self.objects else binding

    def _selects_pod(self, obj: Object) -> bool:
        selector = field(obj, "spec", "selector") if kind_of(obj) == "Service" else None
        if self._pod is None or not selector or namespace_of(obj) != self._namespace:
            return False
        return bool(selector.items() <= self._pod["metadata"]["labels"].items())

    def _without_selector(self, service: Object) -> Object:
        """Return a Service without its selector, so that the program's host stands in for it."""
        assert self._pod is not None, "the Service selects it"
        declared = self._pod["spec"]["containers"][0].get("ports") or ()
        numbers = {port["name"]: port["containerPort"] for port in declared if "name" in port}
        ports = [
            {**port, "targetPort": numbers[port["targetPort"]]}
            if port.get("targetPort") in numbers
            else port
            for port in service["spec"].get("ports") or ()
        ]
        spec = {key: value for key, value in service["spec"].items() if key != "selector"}
        return {**service, "spec": {**spec, "ports": ports}}


def _selects_any(service: Object, workloads: Sequence[Object]) -> bool:
    """Return whether a Service selects the pods of one of some objects."""
    selector = service["spec"]["selector"]
    labels = (field(obj, "spec", "template", "metadata", "labels") for obj in workloads)
    return any(isinstance(one, dict) and selector.items() <= one.items() for one in labels)


def _with_selectors(manifests: Sequence[Object]) -> list[Object]:
    """Return the Services that have a selector."""
    services = (obj for obj in manifests if kind_of(obj) == "Service")
    selecting = (service for service in services if field(service, "spec", "selector"))
    return [service for service in selecting if isinstance(service["spec"]["selector"], dict)]


def _calls_any(configuration: Object, services: Sequence[Object]) -> bool:
    """Return whether an object has a webhook that calls one of some Services."""
    webhooks = configuration.get("webhooks") or ()
    called = [field(webhook, "clientConfig", "service") or {} for webhook in webhooks]
    return any(
        (one.get("namespace"), one.get("name")) == (namespace_of(service), name_of(service))
        for one in called
        for service in services
    )


def _api_group_of(obj: Object) -> str:
    return str(obj["apiVersion"]).rpartition("/")[0]


def _refers_to(obj: Object, other: Object) -> bool:
    """Return whether an object names another. Its own name counts only in a field for that kind."""
    parts = [obj.get("spec"), dict(labels_of(obj)), dict(annotations_of(obj))]
    paths = (str(path).lower() for path, value in leaves_of(parts) if value == name_of(other))
    return any(name_of(other) != name_of(obj) or kind_of(other).lower() in path for path in paths)


def _home_of(workload: Object, manifests: Sequence[Object]) -> str:
    """Return the namespace of a Deployment; ``helm template`` may write it only into bindings."""
    bound = (
        subject["namespace"]
        for binding in manifests
        if kind_of(binding) in _BINDINGS
        for subject in binding.get("subjects") or ()
        if subject.get("name") == account_of(workload) and subject.get("namespace")
    )
    return namespace_of(workload) or next(bound, "default")
