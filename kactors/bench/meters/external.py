"""A scheduler that is not ours: its command line, its configuration file and its manifests."""

import json
import os
import re
import shlex
import shutil
import subprocess
from collections.abc import Callable, Mapping, Sequence
from itertools import pairwise
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple

import attrs

from kactors.api.meta import get_condition
from kactors.api.objects import Object
from kactors.bench.errors import BenchError, BrokenConfig
from kactors.bench.workloads.config import find_scheduler_config
from kactors.programs.command import split_env

DEFAULT_NAME: Final = "default-scheduler"
#: The limit of requests per second in upstream's own benchmark. The default of 50 would be all
#: that a measurement shows.
REQUESTS_PER_SECOND: Final = 5000
#: Flags that a scheduler gets if its ``--help`` names them, and its command does not.
_FLAGS: Final = {
    "leader-elect": "false",
    "secure-port": "0",
    "kube-api-qps": str(REQUESTS_PER_SECOND),
    "kube-api-burst": str(REQUESTS_PER_SECOND),
}
LOOPBACK: Final = "127.0.0.1"
_OPEN_PATHS: Final = "authorization-always-allow-paths"
_HELP_SECONDS: Final = 20.0
_LAST_LINES: Final = 3


class MetricsPort(NamedTuple):
    """The port of the loopback interface at which a scheduler serves ``/metrics``.

    Attributes:
        flags: the values of the flags that make it do so.
    """

    number: int
    is_secure: bool
    flags: Mapping[str, str]


@attrs.frozen(kw_only=True)
class ExternalScheduler:
    """An executable that schedules pods.

    Attributes:
        name: its name in the results.
        words: the command line, without ``--config``.
        scheduler_name: the ``spec.schedulerName`` of the pods that it takes.
        known_flags: the long options that its ``--help`` names.
        minor: the second number of the release that its ``--version`` names, if that of Kubernetes.
        config: its KubeSchedulerConfiguration, if it has one.
        manifests: objects that must exist before it starts, such as CRDs.
    """

    name: str
    words: tuple[str, ...]
    scheduler_name: str = DEFAULT_NAME
    known_flags: frozenset[str] = frozenset()
    minor: int | None = None
    config: Object | None = None
    manifests: tuple[Object, ...] = ()

    def metrics_port(self, free: int) -> MetricsPort | None:
        """Return how the scheduler serves its metrics, given a free port; None if it does not.

        These are the flags of kube-scheduler and of Volcano. The port needs no credentials, so it
        is never opened on another interface.
        """
        if self.known_flags >= {"secure-port", "bind-address", _OPEN_PATHS}:
            port = _value_of(self.words, "secure-port") or str(free)
            if _value_of(self.words, "bind-address") not in {None, LOOPBACK}:
                return None
            paths = "/healthz,/readyz,/livez,/metrics"
            flags = {"secure-port": port, "bind-address": LOOPBACK, _OPEN_PATHS: paths}
        elif self.known_flags >= {"listen-address", "enable-metrics"}:
            address = _value_of(self.words, "listen-address") or f"{LOOPBACK}:{free}"
            port = address.removeprefix(f"{LOOPBACK}:")
            flags = {"listen-address": address, "enable-metrics": "true"}
        else:
            return None
        is_port = port.isdecimal() and 0 < int(port) < 2**16
        return MetricsPort(int(port), "secure-port" in flags, flags) if is_port else None

    def command(
        self, kubeconfig: str, config_path: str, metrics: MetricsPort | None = None
    ) -> list[str]:
        """Return the command line, given the paths of the kubeconfig and of `config_text`."""
        flags = {"kubeconfig": kubeconfig, **_FLAGS, **(metrics.flags if metrics else {})}
        added = [
            f"--{flag}={value}"
            for flag, value in flags.items()
            if flag in self.known_flags and _value_of(self.words, flag) is None
        ]
        return [*self.words, *added, *([f"--config={config_path}"] if self.config else ())]

    def config_text(self, kubeconfig: str) -> str:
        """Return a copy of the configuration that connects to the measured cluster.

        kube-scheduler ignores ``--kubeconfig`` if it has a configuration file, and the file of a
        real installation names the real cluster.
        """
        config = self.config or {}
        limits = {"qps": REQUESTS_PER_SECOND, "burst": REQUESTS_PER_SECOND}
        connection = {**limits, **(config.get("clientConnection") or {}), "kubeconfig": kubeconfig}
        return json.dumps({**config, "clientConnection": connection})

    def ended(self, status: int, output: str) -> BenchError:
        """Return the error for a scheduler that has exited."""
        return BenchError(f"{self.name} has exited with status {status}{last_lines(output)}")


def takes_no_pods(scheduler_name: str, seconds: float, probe: Object, output: str) -> BenchError:
    """Return the error for a scheduler that has not bound a first pod, which fits on its node."""
    reason = (get_condition(probe, "PodScheduled") or {}).get("message") or (
        "name the right one with --scheduler-name, and the scheduler's CRDs with "
        "--scheduler-manifests"
    )
    return BenchError(
        f"a first pod with the schedulerName {scheduler_name} got no node in {seconds:g} s: "
        f"{reason}{last_lines(output)}"
    )


def last_lines(output: str) -> str:
    """Return the end of a program's output, to be appended to a sentence."""
    lines = output.strip().splitlines()
    crash = next((line for line in lines if line.startswith(("panic:", "Error:"))), None)
    shown = [crash] if crash else lines[-_LAST_LINES:]
    return "; its output:\n  " + "\n  ".join(line[:400] for line in shown) if shown else ""


def read_scheduler(
    text: str,
    *,
    scheduler_name: str | None = None,
    config: Path | None = None,
    manifests: Sequence[Object] = (),
    say: Callable[[str], None] = lambda _warning: None,
) -> ExternalScheduler:
    """Parse ``[NAME=]COMMAND``, and ask the executable for its flags.

    Args:
        scheduler_name: by default the name in its configuration or on its command line.
        config: a KubeSchedulerConfiguration, for a command without ``--config``.
        say: takes the warning that ``config`` is not used.

    Raises:
        BenchError: there is no such executable, or the command chooses a cluster itself.
    """
    named = re.fullmatch(r"([\w.+-]+)=(.*)", text, re.DOTALL)
    try:
        words = shlex.split(named[2] if named else text)
    except ValueError as problem:
        raise BenchError(f"--scheduler {text!r}: {problem}") from None
    variables, command = split_env(words)
    if not command or (executable := shutil.which(command[0])) is None:
        raise BenchError(
            f"--scheduler: there is no executable {''.join(command[:1])!r}: give its path, or add "
            "its folder to PATH"
        )
    if "KUBECONFIG" in variables or any(
        _value_of(words, flag) is not None for flag in ("kubeconfig", "master")
    ):
        raise BenchError(
            f"--scheduler {text!r} names a cluster: remove that, since kactors connects the "
            "scheduler to the cluster that it measures"
        )
    name = named[1] if named else Path(command[0]).name
    # A simulated host shows the executable's folder, but not the links that lead to it.
    words[-len(command)] = str(Path(executable).parent.resolve() / Path(executable).name)
    usage = _output_of([*words, "--help"])
    flags = frozenset(re.findall(r"(?<![\w-])--?([a-z][\w-]+)", usage))
    own_file = _value_of(words, "config")
    document = None
    if own_file is not None:
        if config is not None:
            say(f"warning: {name} uses {own_file} instead of {config}; they are not merged")
        document = _read_config(Path(own_file))
        words = words if document is None else _without(words, "config")
    elif config is not None:
        document = _read_config(config)
        if document is None or "config" not in flags:
            raise BenchError(
                f"{name} cannot take {config} as a KubeSchedulerConfiguration with --config: name "
                "the file in its command instead"
            )
    version = _output_of([*words, "--version"]) if "version" in flags else ""
    release = re.search(r"^Kubernetes v1\.(\d+)", version, re.MULTILINE)
    return ExternalScheduler(
        name=name,
        words=tuple(words),
        scheduler_name=scheduler_name or _scheduler_name(words, usage, document),
        known_flags=flags,
        minor=int(release[1]) if release else None,
        config=document,
        manifests=tuple(manifests),
    )


def environment_for(kubeconfig: str) -> Mapping[str, str]:
    """Return this process's environment, in which clients find no cluster but the given one."""
    kept = {name: text for name, text in os.environ.items() if not name.startswith("KUBERNETES_")}
    return {**kept, "KUBECONFIG": kubeconfig}


def _output_of(words: Sequence[str]) -> str:
    """Return what a command with ``--help`` or ``--version`` prints."""
    with TemporaryDirectory(prefix="kactors-") as folder:
        # A program that ignores --help must not reach any cluster. With a missing or empty
        # kubeconfig, clients would try their default server; a malformed one stops them.
        kubeconfig = Path(folder, "kubeconfig")
        kubeconfig.write_text("[no cluster", encoding="utf-8")
        try:
            return subprocess.run(  # noqa: S603 - the user's own program
                words,
                env={**environment_for(str(kubeconfig)), "HOME": folder},
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                timeout=_HELP_SECONDS,
                check=False,
            ).stdout.decode(errors="replace")
        except subprocess.TimeoutExpired:
            return ""
        except OSError as problem:
            raise BenchError(f"--scheduler: cannot run {words[0]}: {problem.strerror}") from None


def _read_config(file: Path) -> Object | None:
    """Return a KubeSchedulerConfiguration; None if the file is something else."""
    if not file.is_file():
        raise BenchError(f"--scheduler: there is no configuration file {file}")
    if (value := find_scheduler_config(file)) is None:
        return None
    profiles = value.get("profiles") or []
    if not isinstance(profiles, list) or not all(
        isinstance(part, dict) for part in (value.get("clientConnection") or {}, *profiles)
    ):
        raise BrokenConfig(file, 1, "clientConnection and each of the profiles must be mappings")
    return value


def _scheduler_name(words: Sequence[str], usage: str, config: Object | None) -> str:
    if config is not None:
        names = [
            profile.get("schedulerName") or DEFAULT_NAME for profile in config.get("profiles") or ()
        ]
        return DEFAULT_NAME if not names or DEFAULT_NAME in names else str(names[0])
    # Volcano's help has the line "--scheduler-name stringArray ... (default [volcano])".
    default = re.search(r"--scheduler-name\b.*\(default \W*([\w.-]+)", usage)
    return _value_of(words, "scheduler-name") or (default[1] if default else DEFAULT_NAME)


def _value_of(words: Sequence[str], flag: str) -> str | None:
    """Return a flag's last value, written with ``=`` or as the next word; None if it is absent."""
    for following, word in pairwise(("", *reversed(words))):
        name, equals, value = word.partition("=")
        if name in {f"--{flag}", f"-{flag}"}:
            return value if equals else following
    return None


def _without(words: Sequence[str], flag: str) -> list[str]:
    spellings = {f"--{flag}", f"-{flag}"}
    return [
        word
        for before, word in zip(("", *words), words, strict=False)
        if word.partition("=")[0] not in spellings and before not in spellings
    ]
