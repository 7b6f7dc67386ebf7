"""Confirms the suspicions about a sample with ordinary scenarios, and makes findings of them."""

import re
from functools import partial
from math import ceil
from typing import Final

import attrs

from kactors.api.meta import name_of
from kactors.faults.plan import FaultPlan
from kactors.faults.when import At
from kactors.forks.forked_process import Death
from kactors.operators.faults.plans import Perturbed
from kactors.operators.results.findings import Found, Sighting, evidence_of
from kactors.operators.results.ledger import Ledger
from kactors.operators.runs.component import component_of
from kactors.operators.runs.logs import PANIC, panic_place
from kactors.operators.runs.snapshots import Has
from kactors.operators.runs.stage import Stages, Trial
from kactors.operators.specs.probes import Suspicion
from kactors.operators.specs.rules import crash_at
from kactors.operators.specs.sample import Sample
from kactors.scenario.assertions.container_predicates import Logged
from kactors.scenario.assertions.goals import Always, Eventually, Goal
from kactors.scenario.assertions.predicates import Not
from kactors.scenario.oracles.busy_loops import BUSY_LOOP
from kactors.scenario.script.steps import Apply
from kactors.search.runner import Job

PATTERN: Final = "spec"
#: The time that an operator gets in the run that confirms a suspicion, besides that for its pods.
_CONFIRM_S: Final = 100
_ALSO_MAX: Final = 40
#: These end an experiment, so that the other effects of its change are not judged.
_FATAL_RULES: Final = frozenset({"crashes", "busy loop", "violation"})
_HEADLINES: Final = {
    "crashes": "the operator crashes",
    "busy loop": "the operator enters a busy loop",
    "violation": "an invariant is violated",
    "stays": "a value stays after it was removed",
    "not applied": "a change is not applied",
    "no effect": "a field has no effect",
    "no recovery": "no recovery from a bad value",
    "not recreated": "a deleted object is not recreated",
    "never up": "a valid resource does not come up",
}
_INTRODUCTIONS: Final = {
    "stays": "The change was taken back, but ",
    "not applied": "The state differs from that of a resource which is created with this spec: ",
    "never up": "A resource that is created with this spec does not come up: ",
    "not recreated": "Even after a restart of the operator, ",
    "no recovery": "The operator does not recover when the change is taken back: ",
}


@attrs.define
class Confirmations:
    """Hands out one run for each probable bug, and adds similar suspicions to its finding."""

    stages: Stages
    ledger: Ledger
    #: The index of the finding for each rule and key.
    _findings: dict[tuple[str, str], int] = attrs.Factory(dict)
    _running: set[tuple[str, str]] = attrs.Factory(set)
    _confirmed: set[tuple[str, ...]] = attrs.Factory(set)

    def next_job(self, sample: Sample) -> Job | None:
        """Return a run for a suspicion that is not like an earlier one; None if there is none."""
        suspicions = sample.checks.suspicions
        for suspicion in tuple(suspicions):
            if not suspicion.has_control() or suspicion.cause in self._running:
                continue
            suspicions.remove(suspicion)
            # Another object gets its own run, because it can fail a comparison with a baseline.
            if _subject_of(suspicion) not in self._confirmed:
                self._running.add(suspicion.cause)
                return self._confirmation(sample, suspicion)
            self._add_to_finding(sample, suspicion)
        return None

    def _add_to_finding(self, sample: Sample, suspicion: Suspicion) -> None:
        index = self._findings[suspicion.cause]
        first = self.ledger.findings[index]
        also = first.also
        # One line for each difference, so that many ways to one do not crowd out the others.
        known = (first.outcome.violations[0].text, *also)
        if suspicion.rule == "crashes" or not any(suspicion.text in line for line in known):
            also = (*also, f"{suspicion.description}: {suspicion.text}")[:_ALSO_MAX]
        sightings = first.sightings | _sightings(sample, suspicion)
        ended = sightings if suspicion.rule in _FATAL_RULES else first.ended
        self.ledger.findings[index] = attrs.evolve(
            first, count=first.count + 1, also=also, sightings=sightings, ended=ended
        )

    def _confirmation(self, sample: Sample, suspicion: Suspicion) -> Job:
        probe, key = suspicion.probe, suspicion.cause
        steps, creates, creation_s = suspicion.steps, probe.creates, ceil(sample.full.setup_s)
        if not (creates or sample.settles):  # a scenario's setup has to settle
            delayed = (attrs.evolve(step, at_s=step.at_s + creation_s) for step in steps)
            creation = (step for step in sample.empty.script if isinstance(step, Apply))
            steps, creates = (*creation, *delayed), True
        last_s = max((step.at_s for step in steps), default=0)
        # Until the operator has created the first pods, nothing is unsettled.
        after_s = ceil(last_s) + (creation_s if suspicion.rule == "never up" else 5)
        goals = self._goals(suspicion, after_s, _CONFIRM_S + 2 * creation_s)
        scenario = sample.subject.scenario(probe.workload, steps, goals, creates=creates)
        plan = FaultPlan()
        if suspicion.rule == "not recreated":  # many operators do not watch all that they own
            plan = FaultPlan((component_of(scenario, self.stages.name).restarted(At(last_s + 1)),))
        scenario = attrs.evolve(scenario, faults=plan, chaos_s=scenario.chaos_s + 2 * len(plan))

        def finish(trial: Trial | Death) -> float:
            self._running.remove(key)
            if isinstance(trial, Death):
                self.ledger.lose(probe, trial)
                return 0.0
            # The run of a correct operator need not settle, for example after a bad value.
            if trial.outcome.violations and trial.outcome.violations[0].by != "liveness":
                self._note_finding(sample, suspicion, trial)
            return trial.outcome.timeline.phases["end"]

        run = partial(sample.stage(self.stages, creates=creates).run, scenario)
        return Job(scenario.name, run, finish)

    def _goals(self, suspicion: Suspicion, after_s: int, within_s: int) -> list[Goal]:
        """Return the goals that a correct operator meets."""
        if suspicion.rule == "violation":  # an oracle reports it, so the run only has to last
            return [
                Eventually("the cluster settles", suspicion.expected, after=after_s + _CONFIRM_S)
            ]
        if suspicion.rule == "crashes":
            no_panic = Not(Logged(self.stages.name, PANIC.pattern))
            # The second goal keeps the run going until a crash loop has shown itself.
            later = Eventually("no later panic", no_panic, after=after_s + _CONFIRM_S)
            return [Always("no panic", no_panic), later]
        predicate = suspicion.expected
        if suspicion.wrongs:
            wrong = suspicion.wrongs[0]
            predicate = Has(*wrong.fact) if wrong.is_wanted else Not(Has(*wrong.fact))
        return [Eventually("the state follows the spec", predicate, within_s, after=after_s)]

    def _note_finding(self, sample: Sample, suspicion: Suspicion, trial: Trial) -> None:
        violation, probe, steps = trial.outcome.violations[0], suspicion.probe, suspicion.steps
        # The run is longer than the experiment, and may have a restart, so it may fail otherwise.
        if violation.signature == BUSY_LOOP:
            key = re.sub(r"[\d.]+", "", violation.text)  # the same calls are probably one bug
            suspicion = Suspicion("busy loop", key, probe, steps, violation.text)
        elif violation.by == "program":
            key, text = crash_at(panic_place(trial.observed.log) or "it ends")
            suspicion = Suspicion("crashes", key, probe, steps, text)
        elif violation.by != "goal":
            suspicion = Suspicion("violation", violation.signature, probe, steps, violation.text)
        elif suspicion.rule == "violation":
            return  # it has not come again
        self._confirmed.add(_subject_of(suspicion))
        if suspicion.cause in self._findings:
            self._add_to_finding(sample, suspicion)
            return
        scenario = trial.outcome.scenario
        last_s = max((step.at_s for step in scenario.script), default=0)
        perturbed = Perturbed(PATTERN, suspicion.description, scenario.plan, at_s=last_s)
        about = suspicion.wrongs[0].fact.title if suspicion.wrongs else ""
        evidence = attrs.evolve(evidence_of(perturbed, trial, sample.observed, about), usual=())
        text = _INTRODUCTIONS.get(suspicion.rule, "") + suspicion.text
        if (suspicion.rule, probe.mode) == ("not applied", "in new part"):
            text = f"The change only has an effect if it comes with its part: {suspicion.text}"
        if suspicion.rule == "crashes":
            panics = (line for _, line in evidence.log if PANIC.search(line))
            text = f"{text}: {next(panics, violation.text)[:300]}"
        signature = f"{PATTERN}: {_HEADLINES[suspicion.rule]}"
        violation = attrs.evolve(violation, signature=signature, text=text)
        outcome = attrs.evolve(trial.outcome, violations=(violation,))
        cpu_s, sightings = self.ledger.spent_cpu_s, _sightings(sample, suspicion)
        ended = sightings if suspicion.rule in _FATAL_RULES else frozenset()
        finding = Found(perturbed, outcome, 1, evidence, cpu_s, sightings=sightings, ended=ended)
        self._findings[suspicion.cause] = len(self.ledger.findings)
        self.ledger.findings.append(finding)
        self.ledger.on_found(finding)
        self.ledger.is_stopped |= self.ledger.until(outcome)


def _subject_of(suspicion: Suspicion) -> tuple[str, ...]:
    """Return a suspicion's cause with its object; without one, with the change."""
    if suspicion.wrongs:
        return *suspicion.cause, suspicion.wrongs[0].fact.title
    return *suspicion.cause, "" if suspicion.rule == "crashes" else suspicion.probe.workload


def _sightings(sample: Sample, suspicion: Suspicion) -> frozenset[Sighting]:
    """Return each wrong field of a suspicion; without any, the place of the crash or the change."""
    probe, (rule, key) = suspicion.probe, suspicion.cause
    change = probe.workload
    fields = [f"{wrong.fact.title} {wrong.fact.path}" for wrong in suspicion.wrongs]
    places = fields or [key if rule == "crashes" else change]
    workload = f"{name_of(sample.subject.sample)}-{change}"
    return frozenset(Sighting.of(workload, PATTERN, f"{rule}:", place) for place in places)
