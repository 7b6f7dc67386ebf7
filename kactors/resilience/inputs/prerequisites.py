"""Finds the CRDs and Namespaces that Helm does not create in time, or deletes.

The simulation provides both in any case, so these diagnoses are read from the rendered charts.
"""

from collections.abc import Iterator, Sequence

from kactors.api.meta import annotations_of, name_of, namespace_of
from kactors.api.objects import Object
from kactors.resilience.inputs.intake import with_namespace
from kactors.resilience.terms import INSTALL, Cause, Diagnosis, Refusal, Severity
from kactors.scenario.charts.api import type_of
from kactors.scenario.manifest_files import Source, versions_defined_by
from kactors.scenario.manifest_rendering import RELEASE_NAME
from kactors.scenario.script.hooks import hooks_in_order, is_kept, is_upgrade_hook, phases_of


def early_hooks(
    old: Sequence[Object], new: Sequence[Object], event: str, namespace: str
) -> Iterator[Diagnosis]:
    """Yield the Namespaces that Helm creates after a hook that is in them."""
    phase = "pre-install" if event == INSTALL else "pre-upgrade"
    present = {namespace, *(namespace_of(obj) for obj in old)}
    present |= {name_of(obj) for obj in old if obj["kind"] == "Namespace"}
    later = {name_of(o): o for o in new if o["kind"] == "Namespace" and name_of(o) not in present}
    for hook in hooks_in_order(new, phase):
        is_namespace = hook["kind"] == "Namespace"
        name = name_of(hook) if is_namespace else namespace_of(with_namespace(hook, namespace))
        if (missing := later.pop(name, None)) and not is_namespace:
            yield Diagnosis(
                Severity.BROKEN,
                Cause.HOOK_ORDER,
                f"the {phase} hook {hook['kind']} {name_of(hook)} needs Namespace {name}, which "
                "does not exist then",
                missing,
                event=event,
                effect=f"helm {phase.removeprefix('pre-')} fails",
                detail=name_of(hook),
            )


def undefined_kinds(source: Source) -> Iterator[Refusal]:
    """Yield the custom resources whose CRD is a template: Helm looks up all kinds beforehand."""
    for obj, definition in _custom_resources(source):
        # The kind of a hook is looked up when it runs, which may be before its CRD is applied.
        is_early = "pre-install" in {*phases_of(obj)} - {*phases_of(definition)}
        if not source.is_in_crds(definition) and (is_early or not phases_of(obj)):
            text = (
                f"Helm does not know the kind of {obj['kind']} {name_of(obj)}, because its CRD is "
                "a template, and not in the folder crds"
            )
            yield Refusal(INSTALL, definition, text)


def _custom_resources(source: Source) -> list[tuple[Object, Object]]:
    """Return the objects whose CRD is in the same release, each with that CRD."""
    definitions = {version: obj for obj in source.objects for version in versions_defined_by(obj)}
    return [(o, definitions[type_of(o)]) for o in source.objects if type_of(o) in definitions]


def unknown_kinds(old: Source, new: Source, event: str, policy: str) -> Iterator[Diagnosis]:
    """Yield the CRDs that an upgrade needs, although it ignores the folder ``crds``.

    With the ``policy`` Create, Flux adds new CRDs. With CreateReplace it also updates the others.

    Source: helm pkg/action/install.go, ``installCRDs``, which upgrade.go does not call.
    """
    served = {name for obj in old.objects for name in (type_of(obj), *versions_defined_by(obj))}
    for obj, definition in _custom_resources(new):
        is_sent = not phases_of(obj) or is_upgrade_hook(obj)
        is_new = name_of(definition) not in _crds_of(old)
        is_applied = policy == "CreateReplace" or (policy == "Create" and is_new)
        if is_sent and new.is_in_crds(definition) and not is_applied and type_of(obj) not in served:
            # The output of `helm get manifest` lacks the CRDs of that folder.
            yield Diagnosis(
                Severity.BROKEN if old.chart else Severity.ADVICE,
                Cause.REFUSED,
                f"{obj['kind']} {name_of(obj)} needs {obj['apiVersion']} of the CRD "
                f"{name_of(definition)}, which the old release lacks",
                definition,
                event=event,
                effect="helm upgrade ignores the folder crds, and fails unless you apply it first",
                detail=name_of(obj),
            )


def _crds_of(source: Source) -> dict[str, Object]:
    return {name_of(o): o for o in source.objects if o["kind"] == "CustomResourceDefinition"}


def moved_crds(
    old: Source, new: Source, event: str, at_install: Source, *, takes_ownership: bool
) -> Iterator[Diagnosis]:
    """Yield the CRDs that become templates, which Helm does not own, or cease to be templates.

    Args:
        at_install: the new chart as an installation renders it.
        takes_ownership: whether the upgrade adopts existing objects, as that of Flux does.
    """
    after, wanted = _crds_of(new), _crds_of(at_install)
    for name, crd in _crds_of(old).items():
        heir = after.get(name)
        was_owned = not old.is_in_crds(crd) and not phases_of(crd)
        is_owned = heir is not None and not new.is_in_crds(heir) and not phases_of(heir)
        may_be_taken = was_owned or takes_ownership or RELEASE_NAME in annotations_of(crd)
        if heir and is_owned and not may_be_taken:
            yield Diagnosis(
                Severity.BROKEN if old.chart else Severity.ADVICE,
                Cause.REFUSED,
                f"the CRD {name} becomes a template, but the old release does not own it",
                heir,
                event=event,
                effect="helm upgrade fails without --take-ownership",
                detail="ownership",
            )
        elif was_owned and not is_owned and not is_kept(crd):
            is_sure = old.chart and name in wanted
            yield Diagnosis(
                Severity.BROKEN if is_sure else Severity.ADVICE,
                Cause.LOST_DATA,
                f"the upgrade deletes the CRD {name}, for which it renders no ordinary template",
                wanted.get(name, crd),
                event=event,
                effect="all its custom resources in the cluster are deleted, as the installed CRD "
                "lacks the annotation helm.sh/resource-policy: keep",
            )
