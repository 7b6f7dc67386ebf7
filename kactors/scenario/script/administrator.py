"""Executes the steps of a script, with retries."""

from collections.abc import Awaitable, Callable, Container, Iterable
from functools import partial
from itertools import takewhile

from kactors.actors.errors import RequestError
from kactors.api.errors import (
    BY_WEBHOOK,
    ApiError,
    BadRequest,
    Forbidden,
    Invalid,
    NotFound,
    UnknownKind,
)
from kactors.api.meta import annotations_of, name_of
from kactors.api.objects import Object
from kactors.api.redaction import Redactor
from kactors.api.requests import ApiRequest
from kactors.apiserver.storage import ETCD_ERRORS
from kactors.client.errors import ClientError
from kactors.client.rest import Client
from kactors.cluster.addresses import ADMIN_HOST
from kactors.cluster.simulated import SimulatedCluster
from kactors.faults.worlds import SimTarget
from kactors.interpreter import classes
from kactors.runtime import Event, move_on_after, open_nursery, sleep
from kactors.scenario.errors import InvalidScenario, StepFailed
from kactors.scenario.manifest_files import texts_in
from kactors.scenario.manifest_rendering import RELEASE_NAME
from kactors.scenario.runner.view import ScenarioClock
from kactors.scenario.script.etcd_steps import AddMember, AnyStep, EtcdStep, PromoteMember
from kactors.scenario.script.helm import HelmFailed, HelmUpgrade
from kactors.scenario.script.hooks import phases_of
from kactors.scenario.script.node_steps import DrainInTurn, drain_in_turn
from kactors.scenario.script.release_client import Failure
from kactors.scenario.script.steps import (
    Apply,
    Cordon,
    Drain,
    Exec,
    Uncordon,
    evict_pods,
    step_text,
)

#: Permanent errors: the scenario's request is invalid.
_WRONG = (BadRequest, Forbidden, Invalid, UnknownKind)
_PASSING = (ApiError, ClientError, RequestError, *ETCD_ERRORS)
#: The steps that take their time even without faults.
_LASTING = (Drain, Exec, HelmUpgrade)
#: The steps that complete an earlier one, whose host has lost its role since.
_FOLLOWING = (Uncordon, AddMember, PromoteMember)
#: A controller creates this account, so only a fault keeps it from existing.
_NO_DEFAULT_ACCOUNT = 'serviceaccount "default" not found'
_PAUSE_S = 1.0
_EARLY_REFUSALS = 3
_SHOWN_MAX = 400


@classes.frozen
class Performed:
    """The record of an executed step.

    Attributes:
        step: as it prints, with hosts for roles, and without the data of Secrets and the values of
            variables.
        begun_s, ended_s: scenario time.
        done: whether it was carried out; otherwise patience ended first.
        tries: the number of attempts.
        problem: the error of the last attempt, if the step was not executed.
        may_fail: whether the step may remain undone.
        summary: the step in a few words.
        output: what the command of an `Exec` has printed.
        label: the summary with the files of the objects; unlike that, it is not part of any id.
    """

    step: str
    begun_s: float
    ended_s: float
    done: bool
    tries: int
    problem: str = ""
    may_fail: bool = False
    summary: str = ""
    output: str = ""
    label: str = ""


class Administrator:
    """A client outside of the cluster that executes the steps.

    Args:
        cluster: the cluster.
        clock: the scenario time.
        note: called with the record of each finished step.
        redactor: learns the values in the steps, and masks them in errors and output.

    Attributes:
        pending: the number of unfinished steps.
        problems: the last error of each step that is still repeated, by its summary.
        aimed: each step that has begun, with hosts for its roles, by its repr.
        performed: the record of each finished step, by its repr.
        ignored_fields: the warning about a field that the API server dropped, by the step's repr.
        helm_failures: the reasons for which steps of Helm have failed.
        helm_patience_s: if positive, the installation of a release waits this long for each hook,
            and then goes on.
        spared: the uids of the pods that drains have given up on, and leave on their nodes.
        has_faults: whether the run has faults.
        script: the steps of the scenario, by which an error says which one was refused.
        refused: the error of a step that apiservers always refuse, which ends the run.
        on_request: called with a step and each of its requests.
        label_of: returns the label of a step; see `Performed`.
    """

    def __init__(
        self,
        cluster: SimulatedCluster,
        clock: ScenarioClock,
        note: Callable[[Performed], None],
        redactor: Redactor,
    ) -> None:
        self.pending = 0
        self.problems: dict[str, str] = {}
        self.aimed: dict[str, AnyStep] = {}
        self.performed: dict[str, Performed] = {}
        self.ignored_fields: dict[str, str] = {}
        self.helm_failures: list[Failure] = []
        self.helm_patience_s = 0.0
        self.spared: set[str] = set()
        self.has_faults = self._is_installing = False
        self.script: tuple[AnyStep, ...] = ()
        self.refused: InvalidScenario | None = None
        self.on_request: Callable[[AnyStep, ApiRequest], None] = lambda _step, _request: None
        self.label_of: Callable[[AnyStep], str] = lambda step: step.summary
        self._cluster = cluster
        self._clock = clock
        self._note = note
        self._redactor = redactor
        self._accepted: list[Object] = []
        #: The host that each role had for the latest step that named it.
        self._hosts: dict[str, str] = {}

    def apply(self, manifests: tuple[Object, ...], *, patience_s: float) -> None:
        """Start to apply objects in the background.

        They are applied separately, so that one that has to wait does not delay the others. Those
        of a chart are then installed as by Helm.
        """
        release = [obj for obj in manifests if RELEASE_NAME in annotations_of(obj)]
        others = [obj for obj in manifests if RELEASE_NAME not in annotations_of(obj)]
        steps = [Apply((manifest,), at_s=0.0, patience_s=patience_s) for manifest in others]
        if release:
            self._is_installing = True
            # The run waits for the workloads anyway, and knows which pods may stay pending.
            wait = any("post-install" in phases_of(obj) for obj in release)
            installation = HelmUpgrade(
                release,
                at_s=_PAUSE_S,
                patience_s=patience_s,
                wait=wait,
                timeout_s=self.helm_patience_s or 0.8 * patience_s,
                keep_going=bool(self.helm_patience_s),
            )
            steps.append(installation)
        self.start(steps)

    def start(self, script: Iterable[AnyStep], *, in_order: bool = False) -> None:
        """Start to execute each step at its time, in the background.

        Args:
            in_order: whether a step waits for earlier ones with an object of the same name.
                Faults could let it overtake them, so then it waits in any case: for the cordon of
                a `Drain`, but not for other lasting steps, nor for those that lack an object.
        """
        steps = tuple(script)
        self.pending += len(steps)
        machine = self._cluster.world.hosts[ADMIN_HOST].machine
        machine.spawn(self._perform_all, steps, in_order, name="script")

    async def _perform_all(self, script: tuple[AnyStep, ...], in_order: bool) -> None:
        latest: dict[str, Event] = {}
        async with open_nursery() as nursery:
            for step in _by_time(script):
                names = map(name_of, step.manifests if isinstance(step, Apply) else ())
                ends = dict.fromkeys(filter(None, (_name_of(step), *names)), ended := Event())
                earlier = [latest[name] for name in ends if name in latest]
                is_awaited = type(step) is Drain or not isinstance(step, _LASTING)
                if in_order or (self.has_faults and is_awaited):
                    latest |= ends
                nursery.start_soon(self._perform_in_turn, step, earlier, ended, in_order)

    async def _perform_in_turn(
        self, step: AnyStep, earlier: list[Event], ended: Event, in_order: bool
    ) -> None:
        """Perform a step at its time, but not before the ends of earlier ones."""
        await sleep(step.at_s)
        for event in earlier:
            if not event.is_set():
                await event.wait()
        await self._perform(step, Event() if in_order else ended)
        ended.set()

    async def _perform(self, step: AnyStep, passable: Event) -> None:
        """Perform and record a step; set ``passable`` if later ones need not wait for its end."""
        begun_s = self._clock.now_s
        shown, mask = step_text(step, self._redactor), self._redactor.mask
        aimed, attempt = step, None
        tries, refusals, done = 0, 0, False
        text = f"it had not ended after its patience of {step.patience_s:g} s"
        with move_on_after(step.patience_s):
            while True:
                tries += 1
                try:
                    if attempt is None:
                        aimed = step.with_hosts(partial(self._host_of, step))
                        self.aimed[repr(step)] = aimed
                        attempt = self._attempt_of(aimed, passable, partial(self._warned, step))
                    output = await attempt()
                except StepFailed as failure:
                    text = str(failure)
                    if isinstance(failure, HelmFailed):
                        self.helm_failures += failure.failures
                    break
                except _WRONG as refusal:
                    text, is_lacking = str(refusal), _names_missing_object(refusal)
                    refusals += not self._follows_unfinished_apply(step)
                    if not (
                        _may_be_early(step, refusal, refusals)
                        or self._is_webhooks_fault(step, refusal)
                        or (self._is_installing and isinstance(refusal, UnknownKind))
                    ):
                        self._refuse(step, shown, text)
                        break
                except _PASSING as problem:
                    text, is_lacking = str(problem), isinstance(problem, NotFound)
                else:
                    done, text = True, output if isinstance(output, str) else ""
                    break
                if is_lacking and not self._follows_unfinished_apply(step):
                    passable.set()  # a later step may create the object
                self.problems[step.summary] = mask(text)
                await sleep(_PAUSE_S)
        self.problems.pop(step.summary, None)
        self._is_installing &= not isinstance(step, HelmUpgrade)
        if self.refused is not None:
            return
        self.pending -= 1
        if done and isinstance(step, Apply):
            self._accepted += step.manifests
        self.performed[repr(step)] = record = Performed(
            step=mask(step_text(aimed) if step.named_roles() else shown),
            begun_s=begun_s,
            ended_s=self._clock.now_s,
            done=done,
            tries=tries,
            problem="" if done else mask(text),
            may_fail=step.may_fail,
            summary=aimed.summary if done else step.summary,
            output=mask(text) if done else "",
            label=self.label_of(aimed if done else step),
        )
        self._note(record)

    def _refuse(self, step: AnyStep, shown: str, refusal: str) -> None:
        """Declare the scenario invalid, unless the step may fail."""
        if not step.may_fail:
            is_legible = len(shown) <= _SHOWN_MAX and not isinstance(step, Apply)
            label = shown if is_legible else step.summary
            message = self._redactor.mask(f"{label} is refused: {refusal}: make it fit the cluster")
            self.refused = InvalidScenario(message, literal=_name_of(step))
            self.refused.refusal = self._redactor.mask(label), self._redactor.mask(refusal)
            self.refused.step = self.script.index(step) if step in self.script else None

    def _follows_unfinished_apply(self, step: AnyStep) -> bool:
        earlier = takewhile(lambda other: other is not step, _by_time(self.script))
        return any(type(other) is Apply and repr(other) not in self.performed for other in earlier)

    def _is_webhooks_fault(self, step: AnyStep, refusal: Exception) -> bool:
        """Return whether a webhook's denial says more about the webhook than about the step.

        That is so if faults may have misled it, or if it has accepted the same objects before.
        """
        if step.may_fail or not str(refusal).startswith(BY_WEBHOOK):
            return False
        is_repeated = isinstance(step, Apply) and all(
            map(self._accepted.__contains__, step.manifests)
        )
        return self.has_faults or is_repeated

    def _host_of(self, step: AnyStep, name: str) -> str:
        """Return the host that a name in a step means. Raises `NotFound` if none has that role."""
        if name not in step.named_roles():
            return name
        if not (isinstance(step, _FOLLOWING) and name in self._hosts):
            if (host := SimTarget(self._cluster.world).resolve(name)) is None:
                raise NotFound("host", name)
            self._hosts[name] = host
        return self._hosts[name]

    def _attempt_of(
        self, step: AnyStep, passable: Event, on_warning: Callable[[str], None]
    ) -> Callable[[], Awaitable[str | None]]:
        """Return a function that tries a step once, always with the same client."""
        if isinstance(step, EtcdStep):
            return partial(step.perform, self._cluster.etcd_client())
        client = self._cluster.client(
            on_warning=on_warning, on_request=partial(self.on_request, step)
        )
        if type(step) is DrainInTurn:  # a new beginning would leave a later node cordoned
            return partial(drain_in_turn, client, list(step.nodes), self.spared)
        if type(step) is Drain:
            return partial(_drain, client, step.node, Event(), passable, self.spared)
        return partial(step.perform, client)

    def _warned(self, step: AnyStep, warning: str) -> None:
        if warning.startswith("unknown field"):
            self.ignored_fields.setdefault(repr(step), self._redactor.mask(warning))


async def _drain(
    client: Client, node: str, cordoned: Event, passable: Event, spared: Container[str]
) -> None:
    """Try a `Drain`; it cordons only once, since a repetition could undo a later `Uncordon`."""
    if not cordoned.is_set():
        await Cordon(node, at_s=0).perform(client)
        cordoned.set()
        passable.set()
    await evict_pods(client, node, spared)


def _by_time(script: Iterable[AnyStep]) -> list[AnyStep]:
    return sorted(script, key=lambda step: step.at_s)


def _may_be_early(step: AnyStep, refusal: Exception, refusals: int) -> bool:
    """Return whether an object may only lack another one that is on its way.

    That is the service account or the priority class of a pod, or the definition of a kind.
    """
    if isinstance(refusal, UnknownKind):
        # An operator may make the definition from an earlier object, and may be down meanwhile.
        manifests = step.manifests if isinstance(step, Apply) else ()
        earlier = takewhile(lambda manifest: manifest.get("kind") != refusal.kind, manifests)
        named = texts_in([manifest.get("spec") for manifest in earlier])
        return refusals < _EARLY_REFUSALS or refusal.kind in filter(None, named)
    is_early = refusals < _EARLY_REFUSALS and _names_missing_object(refusal)
    return is_early or _NO_DEFAULT_ACCOUNT in str(refusal)


def _names_missing_object(refusal: Exception) -> bool:
    """Return whether admission misses an object that the script has to create."""
    text = str(refusal)
    return isinstance(refusal, Forbidden) and "found" in text and _NO_DEFAULT_ACCOUNT not in text


def _name_of(step: AnyStep) -> str:
    """Return a name in the scenario's source code that identifies the step."""
    if isinstance(step, Apply):
        return str(name_of(step.manifests[0])) if step.manifests else ""
    return str(getattr(step, "name", "") or getattr(step, "node", "") or getattr(step, "host", ""))
