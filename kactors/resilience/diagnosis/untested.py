"""The notices about the parts of a release that the events of a check did not test."""

from collections.abc import Collection, Iterable, Iterator, Sequence

from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.api.pods import all_containers
from kactors.console.plain_text import listed
from kactors.evidence.notice import Notice
from kactors.resilience.diagnosis.findings import Finding
from kactors.resilience.diagnosis.services import untested_services
from kactors.resilience.inputs.release import template_of
from kactors.resilience.runs.installation import Installation
from kactors.resilience.runs.trial import Trial
from kactors.resilience.terms import Severity
from kactors.scenario.runner.coverage import unused_images
from kactors.scenario.runner.ignored_input import unsafe_sysctls
from kactors.scenario.script.helm import HelmFailed
lazy from kactors.images import Images


def untested_parts(
    trial: Trial, findings: Sequence[Finding], events: Collection[str]
) -> Iterator[Notice]:
    """Yield a notice for each part of the release that the events did not test."""
    installation = trial.installation
    release = installation.release
    for notice in trial.warnings:
        # Simulated containers read no data, so an empty volume does as well as a restored one.
        is_harmless = notice.fields.get("input") == "dataSource" and not installation.images
        yield notice.in_case("tuning") if is_harmless else notice
    yield from trial.doubts  # failures of Helm that the simulation may have caused
    for _, failure in trial.failures:
        if (failure.reason, failure.obj["kind"]) == ("not-ready", "Job"):
            text = (
                f"the check went on although a Job did not succeed: {HelmFailed([failure])}; "
                "correct the Job, or supply what it waits for"
            )
            yield Notice("job-not-finished", text, name=name_of(failure.obj))
    yield from untested_services(release)
    yield from installation.warnings()
    yield from _unsafe_sysctls(installation)
    yield from _untested_workloads(trial, findings, events)
    zones = {node.zone for node in installation.cluster.nodes}
    if "zone-loss" in events and len(zones) == 1:
        text = (
            "the loss of a zone was not tested, because the cluster has only one: leave out "
            "--cluster to test it in a cluster with several zones"
        )
        yield Notice("single-zone", text)


def _untested_workloads(
    trial: Trial, findings: Sequence[Finding], events: Collection[str]
) -> Iterator[Notice]:
    """Yield a notice for each workload to which some or all events could not be applied."""
    broken = {finding.workload for finding in findings if finding.severity == Severity.BROKEN}
    for workload in trial.installation.release.workloads:
        label = workload.label  # its name in the table
        if label in trial.down:
            text = f"{label} was not tested, because it did not come up"
            if label in broken:
                text += ": correct its finding first"
            else:
                text += f": {trial.down[label]}; correct that, or supply what it waits for"
            yield Notice("workload-not-tested", text, workload=label, reason="down")
        elif not trial.is_complete:
            continue  # events may be missing only because the trial was interrupted
        elif not trial.installation.cluster.fewest_pods(workload):
            text = (
                f"{label} was not tested, because it has no pods: give it a replica, or a node "
                "that it may run on"
            )
            yield Notice("workload-not-tested", text, workload=label, reason="no-pods")
        elif not workload.rolls_out and workload.kind != "Pod":
            text = (
                f"{label} had no rollout, because a change does not replace all its pods: "
                f"{workload.rollout_obstacle}; change that to have its rollout tested"
            )
            yield Notice(
                "workload-not-tested", text, case="no-rollout", workload=label, reason="rollout"
            )
        elif (
            workload.rolls_out and "bad-rollout" in events and "bad-rollout" not in trial.row(label)
        ):
            text = (
                f"{label} had no bad rollout: without a probe or a Service, nothing notices one; "
                "add a readiness probe"
            )
            yield Notice(
                "workload-not-tested", text, case="no-rollout", workload=label, reason="bad-rollout"
            )


def _unsafe_sysctls(installation: Installation) -> Iterator[Notice]:
    minor = installation.cluster.topology.minor
    for owner in (*installation.release.workloads, *installation.release.jobs):
        yield from unsafe_sysctls(owner.label, {"spec": owner.spec}, minor)


def simulated_images(trial: Trial, images: Images, *, are_shared: bool) -> Iterator[Notice]:
    """Yield notices if the release uses images that were not given with ``--images``.

    Args:
        are_shared: whether the images are for other releases, too.
    """
    installation = trial.installation
    own = _images_in(installation.release.objects)
    if not (missing := [image for image in own if not installation.is_real(image)]):
        return
    text = (
        f"--images lacks {listed(missing)}, so these containers were simulated: add their "
        "images to run the real programs"
    )
    yield Notice("containers-simulated", text)
    references = [*own, *trial.images, *_images_in(installation.lifecycle.previous or ())]
    for gap in unused_images(images, references, missing):
        yield gap.in_case("shared") if are_shared else gap


def _images_in(objects: Iterable[Object]) -> list[str]:
    templates = filter(None, map(template_of, objects))
    return [*dict.fromkeys(one["image"] for pod in templates for one in all_containers(pod))]
