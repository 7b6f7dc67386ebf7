"""The pod that an operator's program stands for, and the program in the pod's image."""

import re
import shlex
from itertools import dropwhile, pairwise
from pathlib import Path, PurePosixPath
from typing import Final

from kactors.api.meta import labels_of, name_of, namespace_of
from kactors.api.objects import Object, field, replaced
from kactors.cluster.builtin_manifests import cluster_role_binding
from kactors.images import Image
from kactors.images.names import invalid_reference, without_tag
from kactors.images.paths import inside
from kactors.node.runtime.addresses import ports_of
from kactors.scenario.errors import InvalidScenario

_PLACEMENT: Final = ("affinity", "nodeSelector", "runtimeClassName", "topologySpreadConstraints")
_SEARCH_PATH: Final = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_SHELLS: Final = ("ash", "bash", "sh")


def command_in(image: Image, container: Object, directory: str) -> str:
    """Return the command line for a container, with its image's variables, in a working directory.

    Raises:
        InvalidScenario: the image has no such executable.
    """
    command = container.get("command") or ()
    arguments = container.get("args") or (() if command else image.command)
    # Without a command or an entrypoint, the first argument is the executable.
    name, *rest = map(str, (*(command or filter(None, image.entrypoint)), *arguments) or ("",))
    search_path = image.environment.get("PATH", _SEARCH_PATH).split(":")
    folders = [directory] if "/" in name else search_path
    paths = (str(PurePosixPath(folder, name)) for folder in folders)
    path = next((path for path in paths if inside(Path(image.root), path).is_file()), None)
    if path is None:
        raise InvalidScenario(
            f"the image {container['image']} has no executable {name!r}: give --program"
        )
    own = {variable.get("name") for variable in container.get("env") or ()}
    variables = [f"{key}={value}" for key, value in image.environment.items() if key not in own]
    # With `env`, a Python interpreter in the image is not replaced by that of kactors.
    return shlex.join(["env", *variables, path, *rest])


def arguments_of(container: Object, *, skips_shell: bool) -> list[str]:
    """Return the words after a container's executable.

    Args:
        skips_shell: whether the program replaces the last command of a script, not the shell.
    """
    command = container.get("command") or ()
    words = [str(word) for word in (*command[1:], *(container.get("args") or ()))]
    is_shell = command and PurePosixPath(command[0]).name in _SHELLS
    scripts = [word for flag, word in pairwise(words) if re.fullmatch(r"-\w*c\w*", flag)]
    if not (skips_shell and is_shell and scripts and words[0].startswith("-")):
        return words
    last = re.split(r"&&|[;\n]", scripts[0].replace("\\\n", " ").strip().rstrip(";"))[-1]
    try:
        words = shlex.split(re.sub(r"\$\{(\w+)\}|\$(\w+)", r"$(\1\2)", last))
    except ValueError:
        return []
    return list(dropwhile(lambda word: word == "exec" or "=" in word, words))[1:]


def pod_spec(workload: Object) -> Object | None:
    """Return the spec of a workload's pods; None if it has no containers."""
    spec: Object | None = field(workload, "spec", "template", "spec")
    return spec if spec and spec.get("containers") else None


def _containers_of(workload: Object) -> list[Object]:
    """Return the containers of a Deployment, with the operator's before its proxies."""
    containers = workload["spec"]["template"]["spec"]["containers"]
    return sorted(containers, key=lambda container: "proxy" in container.get("name", ""))


def with_probed_ports(workload: Object) -> Object:
    """Return a Deployment whose operator declares the ports of its probes.

    That container only stands for the program, so no verdict depends on its probes.
    """
    own, template = _containers_of(workload)[0], workload["spec"]["template"]
    if not (ports := ports_of(own)):
        return workload
    containers = [
        {**one, "ports": list(ports)} if one is own else one
        for one in template["spec"]["containers"]
    ]
    return replaced(workload, containers, "spec", "template", "spec", "containers")


def runs(workload: Object, executable: str) -> bool:
    """Return whether a Deployment's command or image is named after an executable."""
    container = _containers_of(workload)[0]
    image = without_tag(str(container.get("image", ""))).rpartition("/")[2]
    return any(name.endswith(executable) for name in (*(container.get("command") or ())[:1], image))


def account_of(workload: Object) -> str:
    """Return the service account of a Deployment, which older manifests name in another field."""
    spec = workload["spec"]["template"]["spec"]
    return str(spec.get("serviceAccountName") or spec.get("serviceAccount") or "default")


def pod_of(workload: Object) -> Object:
    """Return the pod of a Deployment, with the operator's container first, for any node."""
    template = workload["spec"]["template"]
    spec = {key: value for key, value in template["spec"].items() if key not in _PLACEMENT}
    # Manifests in a source tree have placeholders, such as ko://PACKAGE or NAME:${VERSION}.
    spec["containers"] = [
        {**container, "image": "operator"}
        if invalid_reference(container.get("image") or "")
        else container
        for container in _containers_of(workload)
    ]
    spec["serviceAccountName"] = account_of(workload)
    metadata = {**(template.get("metadata") or {}), "labels": dict(labels_of(template))}
    metadata |= {"name": f"{name_of(workload)}-pod", "namespace": namespace_of(workload)}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def administrator_binding(pod: Object) -> Object:
    """Return a ClusterRoleBinding that gives a pod's service account all permissions."""
    name = pod["spec"]["serviceAccountName"]
    return cluster_role_binding(f"{name}-administrator", "cluster-admin", name, namespace_of(pod))
