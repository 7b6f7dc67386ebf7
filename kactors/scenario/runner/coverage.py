"""Finds out what a run has tested, and describes each part of its scenario that it has not."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from fnmatch import fnmatchcase
from typing import Final

from kactors.api.gated_fields import gated_input
from kactors.api.meta import labels_of, name_of
from kactors.api.objects import field
from kactors.api.releases import FIELDS_SINCE, later_fields
from kactors.checking.operation import Operation
from kactors.cluster.addresses import ADMIN_HOST
from kactors.cluster.pod_query import PodQuery
from kactors.cluster.traffic import service_named
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, Evidence
from kactors.faults.fault import Fault
from kactors.faults.injector import Injector, WithoutEffect
from kactors.faults.reasons import fault_name, why_no_effect, why_not_started, worth_a_warning
from kactors.faults.services import VolumeFault
from kactors.faults.when import At
from kactors.scenario.behaviour_checks import ignored_behaviours
from kactors.scenario.clients import named_port_problem
from kactors.scenario.manifest_files import texts_in
from kactors.scenario.runner.early_goals import early_goals
from kactors.scenario.runner.goal_checker import GoalChecker
from kactors.scenario.runner.ignored_input import ignored_input
from kactors.scenario.runner.known_objects import WORKLOADS, KnownObjects, did_you_mean, with_remedy
from kactors.scenario.runner.lenient_faults import lenient_faults
from kactors.scenario.runner.lenient_volumes import lenient_volumes
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.scenario import POD
from kactors.scenario.script.steps import Apply, ScriptStep
from kactors.scenario.why.fault_periods import fault_text
lazy from kactors.faults.pod_network import PodNetworkFault
lazy from kactors.images import Images

Untested = Iterator[tuple[str, Notice]]
"""Parts that were not tested: a key that is equal for all seeds, and a gap or a warning."""

_NAMED_MAX: Final = 4


def coverage_of(
    environment: RunEnvironment,
    checkers: Sequence[GoalChecker],
    *,
    random_faults: bool = False,
    programs: Sequence[str] = (),
    test_faults: Sequence[Injector] | None = None,
    own_faults: Sequence[Injector] = (),
) -> Coverage:
    """Return what a run has tested so far.

    A run that has ended early gets no notices about the parts that it did not reach.

    Args:
        random_faults: whether a storm has drawn the faults. The user did not ask for any single
            one of them, so only a storm without any is worth a warning.
        programs: the hosts of the programs under test, besides those of the scenario.
        test_faults: in a test of pytest, the injectors of the faults that its goals are about.
        own_faults: the injectors of the faults that the user has asked for beside random ones.
    """
    view, early = environment.view(), environment.ends or not environment.is_up
    missed = [fault for injector in environment.injectors for fault in injector.without_effect()]
    listed = sum(len(injector.plan) for injector in environment.injectors)
    started = listed - sum(not _has_struck(fault, environment.known) for fault in missed)
    untested: dict[str, Notice | None] = {}
    for checker in checkers:
        untested |= checker.untested(view, ended_early=early)
    goals = [goal for checker in checkers for goal in checker.goals]
    outcomes = [outcome for checker in checkers for outcome in checker.outcomes()]
    results = list(zip(goals, outcomes, strict=True))
    for key, gap in early_goals(environment, results, test_faults):
        untested[key] = untested.get(key) or gap
    hosts = (*programs, *(program.name for program in environment.scenario.programs))
    silent = [host for host in hosts if not environment.world.network.tcp.stack(host).segments]
    if not early:
        untested |= dict((*_untested_steps(environment), *_untested_clients(environment)))
        if not random_faults:
            untested |= _untested_faults(environment, missed)
        elif not started:
            text = "the storm started no fault: give a longer chaos_s, or try other seeds"
            untested["storm"] = Notice("fault-never-started", text, case="drawn", fault="storm")
        untested |= _untested_programs(environment, silent)
    untested |= _unused_images(environment)
    of_faults = lenient_faults(environment, own_faults if random_faults else environment.injectors)
    if environment.scenario.is_saved:
        of_faults = (gap.in_case("drawn") for gap in of_faults)
    return Coverage(
        faults_listed=max(listed, int(random_faults)),
        faults_started=started,
        random_faults=random_faults,
        goals_listed=len(outcomes),
        goals_judged=sum(goal.judged for goal in outcomes),
        untested=untested,
        limits=(
            *environment.scenario.notices,
            *environment.limits_met,
            *_limits_of_objects(environment),
            *of_faults,
        ),
        ended_early=early,
    ).requiring(*_evidence(environment, hosts, silent))


def _evidence(
    environment: RunEnvironment, programs: Sequence[str], silent: Sequence[str]
) -> Iterator[Evidence]:
    """Yield what a run needs for a pass besides its faults and goals."""
    if programs:
        lack = (
            "the program under test never did anything: "
            "check its command, and read the output that `kactors run --logs DIR` saves"
        )
        yield Evidence("program-worked", lack, len(silent) < len(programs))
    images = environment.images
    if images.are_given and images.simulated and any(images.given):
        lack = (
            "all containers were simulated: no pod used any of the images. "
            "Check that the images' names match those in the manifests, or give "
            "--images NAME=PATH with the name that a manifest uses"
        )
        yield Evidence("image-used", lack, any(map(images.given.find, environment.known.images)))
    histories = (history for group in environment.histories.values() for history in group)
    if operations := [operation for history in histories for operation in history.operations]:
        lack = (
            "no operation of any client succeeded: check the addresses that the clients use. Each "
            "needs the name of a Service or a host, and a port on which a server listens"
        )
        has_succeeded = any(map(_has_succeeded, operations))
        yield Evidence("operation-acknowledged", lack, has_succeeded, can_be_waived=True)
    yield from environment.scene.evidence


def _has_succeeded(operation: Operation) -> bool:
    return operation.error is None and operation.return_ns is not None


# -- faults ----------------------------------------------------------------------------------------


def _has_struck(missed: WithoutEffect, known: KnownObjects) -> bool:
    """Return whether a fault without an effect has started, at a target that exists."""
    # Faults of pods and volumes begin whether or not their selector matches anything.
    if hasattr(missed.fault, "pods"):
        return False
    return missed.began and not _missing_volume(missed.fault, known)


def _untested_faults(environment: RunEnvironment, missed: Sequence[WithoutEffect]) -> Untested:
    """Yield a gap for each such fault; a warning if another of its group had an effect."""
    faults = [fault for injector in environment.injectors for fault in injector.plan]
    gaps = {
        fault: _without_effect(fault, reason)
        for injector in environment.injectors
        for fault, reason in injector.mistaken().items()
    }
    for entry in worth_a_warning(missed, faults):
        fault = entry.fault
        if _has_struck(entry, environment.known):
            reason = f"had no effect: it began, but {why_no_effect(fault)}"
            gaps[fault] = _without_effect(fault, reason)
        else:
            reason = _why_never_started(environment, entry)
            text = f"the fault {fault_text(fault)} never started: {reason}"
            gaps[fault] = Notice("fault-never-started", text, fault=fault_name(fault))
    effective = {fault for fault in faults if fault not in gaps}
    scenario = environment.scenario
    groups = (faults,) if scenario.is_saved else scenario.fault_groups
    in_tested_group = {fault for group in groups if effective & {*group} for fault in group}
    for fault, gap in gaps.items():
        is_excused = fault in in_tested_group and not _seems_misspelt(fault, environment)
        yield f"fault {fault.key}", gap.in_case("drawn") if is_excused else gap


def _without_effect(fault: Fault, reason: str) -> Notice:
    text = f"the fault {fault_text(fault)} {reason}"
    return Notice("fault-without-effect", text, fault=fault_name(fault))


def _seems_misspelt(fault: Fault, environment: RunEnvironment) -> bool:
    """Return whether a fault names a PVC that never existed, or pods with a likely misspelling."""
    query = getattr(fault, "pods", "")
    hints = _hints_for_roles(fault.hosts(), environment)
    hints += _similar_pods(query, environment) if query else ""
    return bool(hints or _missing_volume(fault, environment.known))


def _why_never_started(environment: RunEnvironment, missed: WithoutEffect) -> str:
    fault, known = missed.fault, environment.known
    if not missed.due:
        if not isinstance(fault.start, At):
            return f"its trigger {fault.start!r} never occurred; choose another, or a fixed time"
        end_s = environment.timeline.phases.get("converge", environment.clock.now_s)
        return (
            f"it begins at {fault.start.seconds:g} s, but the faults end at {end_s:g} s; start it "
            "earlier, or give a longer chaos_s"
        )
    if query := getattr(fault, "pods", ""):
        parts = [getattr(fault, name, "") for name in ("container", "process")]
        narrower = [part for part in parts if part not in ("", "*", "#0")]
        hint = _similar_pods(query, environment)
        if isinstance(fault, PodNetworkFault) and not hint:
            return _no_packets(fault, environment)
        if narrower and not hint:
            return (
                f"no pod of `{query}` was running `{'` and `'.join(narrower)}`; check the name of "
                "the container or process in the fault"
            )
        advice = hint or "; check the fault's pods, and that they run when it starts"
        return f"no running pod matched `{query}`{advice}"
    if missing := _missing_volume(fault, known):
        return missing
    hints = _hints_for_roles(fault.hosts(), environment)
    return why_not_started(missed, environment.world.hosts) + hints


def _no_packets(fault: "PodNetworkFault", environment: RunEnvironment) -> str:
    """Return why a fault of pods' networks has met no packet, although its pods may exist."""
    if not fault.peers:
        return (
            f"it met no packet of a running pod of `{fault.pods}`; check that these pods send or "
            "receive traffic while it lasts"
        )
    hints = "".join(_similar_pods(peer, environment) for peer in fault.peers)
    advice = hints or "; only containers with --images send any to each other"
    return f"it met no packet between `{fault.pods}` and `{'` or `'.join(fault.peers)}`{advice}"


def _hints_for_roles(hosts: Sequence[str], environment: RunEnvironment) -> str:
    """Return the suggestions of `_similar_pods` for the hosts that are written as ``@pod:...``."""
    queries = [name.removeprefix(POD) for name in hosts if name.startswith(POD)]
    return "".join(_similar_pods(query.partition("#")[0], environment) for query in queries)


def _similar_pods(text: str, environment: RunEnvironment) -> str:
    """Suggest another namespace for a pod query, or a replacement for a part that no pod had."""
    query, known = PodQuery.parse(text), environment.known
    namespaces = {namespace: None for namespace, _ in known.names("pods")}
    pods = {name: None for _, name in known.names("pods")}
    terms = (term.strip() for term in query.labels.split(","))
    labels = [term for term in terms if term.count("=") == 1 and "!=" not in term]
    if other := _other_namespace(query, labels, environment):
        return f"; such pods were in namespace `{other}`: write `{other}/{text.partition('/')[2]}`"
    parts = ((query.namespaces, namespaces), (query.names, pods), (labels, known.pod_labels))
    hints = (
        did_you_mean(name, existing)
        for names, existing in parts
        for name in names
        if name not in existing
    )
    return next(filter(None, hints), "")


def _other_namespace(query: PodQuery, labels: Sequence[str], environment: RunEnvironment) -> str:
    """Return a namespace that had pods with a query's names and labels, if its own had none.

    Args:
        labels: the terms of the query that have the form ``KEY=VALUE``.
    """
    if not (labels or query.names) or "*" in query.namespaces:
        return ""
    namespaces = []
    for namespace, name in environment.records.names("pods"):
        pod = environment.records.last_state(("pods", namespace, name), environment.clock.now_s)
        pod_labels = {f"{key}={value}" for key, value in labels_of(pod).items()}
        has_name = not query.names or name in query.names
        if has_name and pod_labels.issuperset(labels):
            namespaces.append(namespace)
    if any(namespace in query.namespaces for namespace in namespaces):
        return ""
    return min(namespaces, default="")


def _missing_volume(fault: Fault, known: KnownObjects) -> str:
    """Describe the PVC that a fault names, if the run has never had it."""
    if not isinstance(fault, VolumeFault):
        return ""
    claims = ["/".join(name) for name in known.names("persistentvolumeclaims")]
    if any(fnmatchcase(claim, fault.claim) for claim in claims):
        return ""
    advice = did_you_mean(fault.claim, claims) or "; check the name and the namespace in the fault"
    return f"no PersistentVolumeClaim `{fault.claim}`{advice}"


# -- steps, clients and images ---------------------------------------------------------------------


def hint_for_step(step: ScriptStep, problem: str, environment: RunEnvironment) -> str:
    """Return a suggestion to append to a step's error, if its ``@pod:...`` has selected nothing."""
    if not step.is_not_found(problem):
        return ""
    return _hints_for_roles(step.named_roles(), environment)


def _untested_steps(environment: RunEnvironment) -> Untested:
    view, scenario = environment.view(), environment.scenario
    # The faults that one seed draws may well leave no cluster that could carry out a step.
    may_be_drawn = scenario.is_drawn or scenario.is_saved
    case = "drawn" if may_be_drawn and scenario.budget == "beyond" else ""
    not_applied = _names_not_applied(environment)
    for step in scenario.script:
        record = environment.admin.performed.get(repr(step))
        key, subject = f"step {step.summary} {step.at_s}", f"the step {step.summary}"
        unmatched = step.unmatched(view)
        if unmatched and case and getattr(step, "name", "") in not_applied:
            text = (
                f"{subject} was not carried out, because the step that creates its object was not: "
                "move that one away from the faults, or give it more patience_s"
            )
            yield key, Notice("step-unfinished", text, case=case, step=step.summary)
        elif unmatched:
            text = f"{subject} matched nothing: {with_remedy(unmatched, 'step')}"
            yield key, Notice("step-unmatched", text, step=step.summary)
        elif warning := environment.admin.ignored_fields.get(repr(step)):
            text = (
                f"{subject} has an {warning}, which the API server has ignored: "
                "correct its name, or remove it"
            )
            yield key, Notice("ignored-input", text, input="field", of=step.summary)
        elif record is None:
            text = (
                f"{subject} had not finished at the end of the run: "
                "start it earlier, or give a longer chaos_s"
            )
            yield key, Notice("step-unfinished", text, case=case, step=step.summary)
        elif record.may_fail and step.is_not_found(record.problem):
            problem = record.problem + hint_for_step(step, record.problem, environment)
            text = f"{subject} matched nothing: {with_remedy(problem, 'step')}"
            yield key, Notice("step-unmatched", text, step=step.summary)
        elif not (record.done or record.may_fail) and scenario.budget == "beyond":
            # With any other budget, this is a violation.
            text = (
                f"{subject} was not carried out: {record.problem}; move it away from the faults, "
                "or give it more patience_s"
            )
            yield key, Notice("step-unfinished", text, case=case, step=step.summary)


def _names_not_applied(environment: RunEnvironment) -> set[str]:
    """Return the names of the objects of the `Apply` steps that were not carried out."""
    done = {key for key, record in environment.admin.performed.items() if record.done}
    steps = (step for step in environment.scenario.script if isinstance(step, Apply))
    return {name_of(obj) for step in steps if repr(step) not in done for obj in step.manifests}


def _untested_programs(environment: RunEnvironment, silent: Sequence[str]) -> Untested:
    for host in silent:
        text = (
            f"the program `{host}` never made or received a connection: "
            "check its command, and read the output that `kactors run --logs DIR` saves"
        )
        yield host, Notice("program-idle", text, program=host)
    for program in environment.scenario.programs:
        if program.earlier and program.upgrade_at_s > environment.clock.now_s:
            step = f"upgrade {program.name}"
            text = (
                f"the program `{program.name}` was not upgraded: the run ended before "
                f"{program.upgrade_at_s:g} s; upgrade it earlier, or give a longer chaos_s"
            )
            yield step, Notice("step-unfinished", text, step=step)


def _untested_clients(environment: RunEnvironment) -> Untested:
    yield from _untested_routes(environment)
    for calls in environment.scenario.calls:
        traffic = environment.traffic.get(calls.service)
        if traffic is None or traffic.served_by:
            continue
        missing = environment.known.never_existed("services", *calls.service_key)
        if not missing or not service_named(calls.service):
            was_called = any(traffic.counts.values())
            port = traffic.target.port
            missing = "none was made; give a longer chaos_s"
            if was_called:
                missing = f"no pod answered on port {port}; check the Service's selector and ports"
        problem = named_port_problem(calls.service) or missing
        text = f"no call of `{calls.service}` was served: {problem}"
        yield f"calls {calls.service}", Notice("nothing-served", text, client=calls.service)
    for load in environment.scenario.load:
        samples = (sample.load.get(load.name) for sample in environment.timeline.samples)
        if (log := environment.load.get(load.name)) and not any(s and s.done for s in samples):
            problem = "none has ended; give a longer chaos_s"
            if log.problem:
                problem = f"{log.problem}; correct the load, or the cause of this error"
            label = f"app={load.pods_of}"
            if load.pods_of and label not in (labels := environment.known.pod_labels):
                advice = did_you_mean(label, labels) or "; correct pods_of of the load"
                problem = f"no pod had the label `{label}`{advice}"
            text = f"no request of the load `{load.name}` was served: {problem}"
            yield f"load {load.name}", Notice("nothing-served", text, client=load.name)
    for name, histories in environment.histories.items():
        operations = [operation for history in histories for operation in history.operations]
        if not any(map(_has_succeeded, operations)):
            problem = "only refused or unanswered operations" if operations else "no operation"
            text = (
                f"the client `{name}` recorded {problem}, so its history was not checked: "
                "check the address that it uses, and that it records its operations"
            )
            # A client may make its calls without a history, and check the answers by itself.
            stacks = (environment.world.network.tcp.stack(one.name) for one in histories)
            case = "unrecorded" if not operations and any(one.segments for one in stacks) else ""
            yield f"client {name}", Notice("nothing-served", text, case=case, client=name)


def _untested_routes(environment: RunEnvironment) -> Untested:
    """Yield the traffic policies that all clients bypass."""
    scenario = environment.scenario
    outside = {calls.service_key for calls in scenario.calls if ADMIN_HOST in calls.hosts}
    for calls in scenario.calls:
        name = calls.service
        spec = (environment.truth.get("services", *calls.service_key) or {}).get("spec", {})
        if spec.get("externalTrafficPolicy") == "Local" and calls.service_key not in outside:
            needs = [f"the calls `hosts: [{ADMIN_HOST}]`"]
            if scenario.topology.cloud is None:
                needs.append("the topology `cloud: true`")
            if spec["type"] != "LoadBalancer":
                needs.append("the Service `type: LoadBalancer`")
            text = (
                f"externalTrafficPolicy: Local of `{name}` was not tested, because clients inside "
                f"the cluster bypass the load balancer: give {' and '.join(needs)}"
            )
            yield f"load balancer {name}", Notice("load-balancer-bypassed", text, service=name)


def _unused_images(environment: RunEnvironment) -> Untested:
    images = environment.images
    if images.are_given:
        for gap in unused_images(images.given, environment.known.images, images.simulated):
            yield f"image {gap.fields['image']}", gap


def unused_images(
    images: Images, references: Iterable[str], simulated: Collection[str]
) -> Iterator[Notice]:
    """Yield a gap for each image that none of the references of containers leads to."""
    used = [images.find(reference) for reference in references]
    for image in images:
        if any(image is other for other in used):
            continue
        name = image.names[0] if image.names else "without a name"
        text = f"the image `{name}` was given, but no pod used it"
        last_part = name.rpartition("/")[2].partition(":")[0]
        similar = [other for other in simulated if last_part in other] or [*simulated]
        if similar:
            shown = ", ".join(f"`{other}`" for other in similar[:_NAMED_MAX])
            text += (
                f"; {shown} {'was' if len(similar) == 1 else 'were'} simulated. To run it under "
                f"another name, give --images {similar[0]}=PATH"
            )
        else:
            text += "; name it in a pod's manifest, or leave it out of --images"
        yield Notice("image-unused", text, image=name)


def _limits_of_objects(environment: RunEnvironment) -> Iterator[Notice]:
    """Yield notices about objects that the simulation treats more kindly than a real cluster."""
    yield from ignored_behaviours(environment.scenario.objects, environment.scenario.script)
    yield from _input_of_closed_gates(environment)
    # A live cluster has real processors, and only some resources of it are observed.
    tcp: object = environment.world.network.tcp
    if tcp is not None:
        yield from _blind_autoscalers(environment)
        yield from lenient_volumes(environment)
        yield from ignored_input(environment)
        yield from _fields_of_later_releases(environment)


def _input_of_closed_gates(environment: RunEnvironment) -> Iterator[Notice]:
    """Yield a gap for each kind or field of the manifests that the API server drops."""
    scenario = environment.scenario
    applied = (obj for step in scenario.script if isinstance(step, Apply) for obj in step.manifests)
    manifests = (*scenario.workload, *scenario.setup, *applied)
    ignored = (use for obj in manifests for use in gated_input(obj))
    for subject, gate in dict.fromkeys(ignored):
        text = (
            f"{subject} was ignored, because the feature gate {gate} is off, as it is by default: "
            "remove it, or test it on a real cluster with that gate"
        )
        yield Notice("ignored-input", text, input=subject)


def _fields_of_later_releases(environment: RunEnvironment) -> Iterator[Notice]:
    """Yield a gap for each field that works here, although the chosen release lacks it."""
    minor = environment.scenario.topology.minor
    for resource, fields in FIELDS_SINCE.items():
        if minor >= max(fields.values()):
            continue
        later = {
            use
            for (namespace, _), obj in environment.truth.objects(resource).items()
            if namespace != "kube-system"
            for use in later_fields(resource, obj, minor)
        }
        for path, since in sorted(later):
            yield Notice(
                "field-of-later-release",
                f"{path} of {resource} works here, but Kubernetes has it only from 1.{since} on, "
                f"so what 1.{minor} does without it was not tested: "
                "remove the field, or choose a later release",
                field=f"{resource}/{path}",
            )


def _blind_autoscalers(environment: RunEnvironment) -> Iterator[Notice]:
    """Yield a gap for each autoscaler that scales real containers by their use of CPU."""
    real, truth = environment.images.real, environment.truth
    for (namespace, name), autoscaler in truth.objects("horizontalpodautoscalers").items():
        spec = autoscaler["spec"]
        resource = f"{spec['scaleTargetRef']['kind'].lower()}s"
        if resource not in WORKLOADS:
            continue
        workload = truth.get(resource, namespace, spec["scaleTargetRef"]["name"]) or {}
        containers = field(workload, "spec", "template", "spec", "containers", default=())
        is_real = any(container["image"] in real for container in containers)
        if is_real and "cpu" in texts_in(spec.get("metrics")):
            yield Notice(
                "not-simulated",
                f"the HorizontalPodAutoscaler {namespace}/{name} sees the CPU usage of the pods' "
                "annotations, not that of the real programs, so its reaction to load was not "
                "tested. To test its scaling, set the usage in the annotations",
                feature="cpu-usage",
                of=f"{namespace}/{name}",
            )
