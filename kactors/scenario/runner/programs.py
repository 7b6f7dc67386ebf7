"""Starts the programs of a scenario, as their pods say if they have some, and judges their ends."""

import shlex
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from hashlib import sha256
from pathlib import Path, PurePosixPath
from tempfile import TemporaryDirectory
from typing import Any, Final

import attrs

from kactors import classes
from kactors.api.meta import labels_of, name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.apiserver.authentication.user import service_account_user
from kactors.cluster.custom_components import CustomProgram
from kactors.cluster.simulated import SimulatedCluster
from kactors.node.errors import ConfigMissing, VolumeNotReady
from kactors.node.pods.environment import environment_of, expand
from kactors.node.pods.volumes import Reference, is_written_by_cluster, volume_files
from kactors.scenario.runner.ground_truth import GroundTruth

#: Time in which a program may exit while it waits for another one, or for a new definition.
_PATIENCE_S: Final = 10.0
#: Time in which a restarted program may fail again; an operator first waits 15 s for its lease.
_RELAPSE_S: Final = 30.0
#: The cluster's own mount, whose files every program gets anyway.
_ACCOUNT: Final = "/var/run/secrets/kubernetes.io/serviceaccount"


@classes.define(eq=False)
class _Member:
    """The state of one program.

    Attributes:
        command: the one that runs, or is to run next.
        program: the started program; None while it waits.
        problem: the reason for which it waits.
        files: the contents of its mounted files, by path.
        excused: the number of its ends up to the last second in which the cluster was not calm.
        judged: the number of its ends that have been searched for panics.
    """

    custom: CustomProgram
    command: str | Callable[[], Any]
    program: Any = None
    problem: str = ""
    files: dict[str, bytes] = attrs.Factory(dict)
    excused: int = 0
    judged: int = 0

    @property
    def has_just_failed(self) -> bool:
        """True if it has failed in a calm cluster, and has not run for long since."""
        exits = self.program.exits[self.excused :] if self.program else ()
        if not exits or not exits[-1].status:
            return False
        ago_s = self.program.host.machine.clock.monotonic_ns() / 1e9 - exits[-1].at
        return bool(ago_s < (self.custom.restart_after or 0) + _RELAPSE_S)


class Programs:
    """The programs of a run; create it before the cluster runs.

    Args:
        cleanup: deletes the mounted files at the end of the run.
    """

    def __init__(
        self,
        cluster: SimulatedCluster,
        truth: GroundTruth,
        programs: Sequence[CustomProgram],
        cleanup: ExitStack,
    ) -> None:
        self._cluster = cluster
        self._truth = truth
        self._members = [_Member(custom, custom.earlier or custom.program) for custom in programs]
        self._calm_since_s = 0.0
        if any(custom.pod for custom in programs):
            self._folder = Path(cleanup.enter_context(TemporaryDirectory(prefix="kactors-")))
        for member in self._members:
            if member.custom.pod:
                cluster.world.add_host(member.custom.name)
            else:
                self._start(member)
            for alias in member.custom.aliases:
                cluster.world.network.tcp.names.add(alias, member.custom.name)

    def __bool__(self) -> bool:
        return bool(self._members)

    @property
    def waiting(self) -> list[str]:
        """The reason for each program that has not been started yet."""
        return [
            f"{member.custom.name} cannot start: {member.problem}"
            for member in self._members
            if member.program is None
        ]

    @property
    def ends(self) -> int:
        """The number of times that the programs have ended by themselves."""
        return sum(len(member.program.exits) for member in self._members if member.program)

    @property
    def may_be_looping(self) -> bool:
        """True while it is too early to say whether a program fails at every start."""
        return any(member.has_just_failed for member in self._members)

    def process_of(self, name: str) -> Any:
        """Return the latest process of a program; None if it has not started."""
        programs = (member.program for member in self._members if member.custom.name == name)
        return getattr(next(programs), "process", None)

    def look(self, scenario_s: float | None) -> None:
        """Start and upgrade programs, and update their files; called once in each second.

        Args:
            scenario_s: scenario time; None before it begins.
        """
        for member in self._members:
            custom = member.custom
            host = self._cluster.world.hosts[custom.name]
            due = scenario_s is not None and scenario_s >= custom.upgrade_at_s
            if due and member.command != custom.program:
                host.undeploy(custom.name)
                member.command, member.program = custom.program, None
            try:
                if member.program is None and custom.name not in host.system.cells:
                    self._start(member)
                elif member.program is not None and custom.pod:
                    pod = self._require_pod(custom)
                    self._name_after_services(custom.name, pod)
                    for path, file in self._changed_files(member, pod).items():
                        member.program.mount(path, file)
            except (ConfigMissing, VolumeNotReady) as problem:
                member.problem = str(problem)

    def _name_after_services(self, host: str, pod: Object) -> None:
        """Give a host the names of its pod's Services; operators create some for their webhooks."""
        for service in self._truth.in_namespace("services", namespace_of(pod)):
            selector = field(service, "spec", "selector")
            if selector and selector.items() <= labels_of(pod).items():
                name = f"{name_of(service)}.{namespace_of(pod)}.svc"
                self._cluster.world.network.tcp.names.add(name, host)

    def _start(self, member: _Member) -> None:
        """Start a program.

        Raises:
            ConfigMissing, VolumeNotReady: its pod, or something that the pod needs, is missing.
        """
        from kactors.programs.command import is_python

        custom, command = member.custom, member.command
        options: dict[str, Any] = {}
        if custom.pod:
            pod = self._require_pod(custom)
            container = pod["spec"]["containers"][0]
            variables = environment_of(pod, container, self._object_finder(pod))
            account = pod["spec"].get("serviceAccountName") or "default"
            member.files.clear()
            options = {
                "environment": {"HOSTNAME": pod["metadata"]["name"], **variables},
                "files": self._changed_files(member, pod),
                "user": service_account_user(namespace_of(pod), account),
            }
            # Executables find the cluster both ways; Python programs get one of them.
            options["in_cluster"] = not isinstance(command, str) or is_python(command)
            if isinstance(command, str):
                command = shlex.join(expand(word, variables) for word in shlex.split(command))
        if custom.root:
            from kactors.programs.native.machine_disk import MachineDisk

            hosts = self._cluster.world.hosts
            host: Any = hosts.get(custom.name) or self._cluster.world.add_host(custom.name)
            disk = MachineDisk.of(host.machine)
            disk.image, disk.directory = Path(custom.root), custom.directory or "/"
        member.excused = member.judged = 0
        member.program = self._cluster.run_program(
            command, name=custom.name, restart_after=custom.restart_after, **options
        )
        if isinstance(command, str) and not is_python(command):
            member.program.must_pause = custom.must_pause

    def _require_pod(self, custom: CustomProgram) -> Object:
        namespace, _, name = custom.pod.rpartition("/")
        pod = self._truth.get("pods", namespace or "default", name)
        if pod is None or not (pod.get("status") or {}).get("podIP"):
            raise ConfigMissing(
                f"its pod {custom.pod} {'has not started' if pod else 'is missing'}"
            )
        return pod

    def _object_finder(self, pod: Object) -> Callable[[Reference], Object | None]:
        return lambda wanted: self._truth.get(wanted.resource, namespace_of(pod), wanted.name)

    def _changed_files(self, member: _Member, pod: Object) -> dict[str, str]:
        """Return real files with the new contents of mounted files, by their paths in the pod."""
        changed = {}
        for path, content in list(self._mounted_files(pod)):
            if member.files.get(path) != content:
                member.files[path] = content
                # Copies of a run share the folder, so a file's name follows from its content.
                file = self._folder / sha256(content).hexdigest()
                with file.open("r+b" if file.exists() else "wb") as stream:
                    stream.write(content)
                changed[path] = str(file)
        return changed

    def _mounted_files(self, pod: Object) -> Iterator[tuple[str, bytes]]:
        volumes = {volume["name"]: volume for volume in pod["spec"].get("volumes") or ()}
        for mount in pod["spec"]["containers"][0].get("volumeMounts") or ():
            volume, folder = volumes[mount["name"]], PurePosixPath(mount["mountPath"])
            if str(folder) == _ACCOUNT or not is_written_by_cluster(volume):
                continue
            for name, content in volume_files(
                pod, volume, self._object_finder(pod), lambda _: ""
            ).items():
                if not mount.get("subPath"):
                    yield str(folder / name), content
                elif mount["subPath"] == name:
                    yield str(folder), content

    def failures(self, now_s: float, *, calm: bool) -> Iterator[tuple[str, str]]:
        """Yield a signature and a text for each program that fails at every start.

        Args:
            now_s: virtual time.
            calm: whether the control plane works, without faults or steps that are still to come.
                Otherwise a program may rightly end.
        """
        from kactors.programs.endings import ends_at_every_start

        if not calm:
            self._calm_since_s = now_s
        for member in self._members:
            program = member.program
            if program is None or not program.exits:
                continue
            if not calm:
                member.excused = len(program.exits) if program.restarts else 0
            elif now_s - self._calm_since_s >= _PATIENCE_S and (
                text := ends_at_every_start(program, member.excused)
            ):
                yield f"ends at every start: {member.custom.name}", text

    def panics(self) -> Iterator[tuple[str, str]]:
        """Yield a signature and a text for each program that Go's runtime has just ended."""
        from kactors.programs.endings import panic_of

        for member in self._members:
            if member.program is not None and member.judged < len(member.program.exits):
                member.judged = len(member.program.exits)
                if panic := panic_of(member.program):
                    yield "panics", f"{member.custom.name} ends with {panic}"
