"""Stories and their traces, which are plain JSON.

A story is a list of steps, and a step is a list of actions. After each step the control plane comes
to rest. An action has these keys:

``do``
    A verb of the API, ``evict``, ``undo`` (as ``kubectl rollout undo``), ``kubelet`` (which reports
    the state ``to``), or one of `OUTAGE_VERBS`.
``on``, ``api``, ``sub``
    The resource, its API version unless that is the usual one, and the subresource. For an outage,
    ``on`` is the component.
``name``, or ``pick`` and ``among``
    The object: by its name, or by its position among those in a state of `pictures.states_of`.
    With ``every``, the kubelet takes all of them.
``body``, ``how``, ``query``, ``owners``
    The request's body, the type of a patch, the options, and the positions of an object's owners.

``$NS`` stands for the story's namespace. It is part of the name of each object without a namespace,
so that many stories can share a control plane.
"""

import re
from typing import Any, Final, TypedDict

from kactors.api.objects import Object

Action = dict[str, Any]
Step = list[Action]
Story = list[Step]

OUTAGE_VERBS: Final = ("stop", "start", "restart")
#: The field managers of stories. What components manage depends on the order of their writes.
MANAGERS: Final = ("user", "helm", "argo")
#: The resources that are compared after each step. Others are compared in the API's answers.
WATCHED: Final = (
    *("deployments", "replicasets", "statefulsets", "daemonsets", "controllerrevisions"),
    *("replicationcontrollers", "cronjobs", "jobs", "pods", "nodes", "poddisruptionbudgets"),
    *("services", "endpoints", "endpointslices", "configmaps", "resourcequotas", "limitranges"),
    *("persistentvolumeclaims", "persistentvolumes", "horizontalpodautoscalers"),
    *("customresourcedefinitions", "namespaces", "events"),
)
NAMESPACE: Final = re.compile(r"story\d{4}")


class Outcome(TypedDict):
    """What one step has done.

    Attributes:
        answers: one for each action; None if the user has sent no request.
        changes: the changed objects by ``RESOURCE/UID``; None for those that are gone.
    """

    answers: list[Object | None]
    changes: dict[str, Object | None]


#: One run of a story. It ends early at a step after which the story did not come to rest.
Trace = list[Outcome]


def namespace_of(obj: Object) -> str:
    """Return the namespace of the story to which an object belongs; empty if there is none."""
    metadata = obj["metadata"]
    found = NAMESPACE.search(f"{metadata.get('namespace')} {metadata['name']}")
    return found[0] if found else ""


def outages_of(story: Story) -> tuple[tuple[int, str, str], ...]:
    """Return the step, verb and component of each action that all stories of a group must share."""
    return tuple(
        (number, action["do"], action["on"])
        for number, step in enumerate(story)
        for action in step
        if action["do"] in OUTAGE_VERBS
    )
