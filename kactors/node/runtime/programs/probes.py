"""The probes and lifecycle hooks of containers that are programs."""

from typing import Final

from kactors.api.objects import Object
from kactors.node.errors import ProbeErrored
from kactors.node.runtime.addresses import describe_timeout, ports_of
from kactors.node.runtime.cri import SandboxStatus
from kactors.node.runtime.pod_networks import PodNetworks
from kactors.node.runtime.programs.container import ProgramContainer
from kactors.runtime import move_on_after, sleep

#: Source: ``maxReadLength`` of kubernetes pkg/probe/exec/exec.go.
_OUTPUT_MAX: Final = 10 * 1024
_HOOK_SECONDS: Final = 3600.0


async def run_probe(
    program: ProgramContainer, probe: Object, networks: PodNetworks, sandbox: SandboxStatus
) -> str:
    """Execute a probe; return its error, or an empty text if it succeeds.

    Raises:
        ProbeErrored: its command or its port does not exist.
    """
    seconds = float(probe.get("timeoutSeconds") or 1)
    if not program.is_alive:
        return "the container does not run"
    if "exec" in probe:
        return await _execute(program, probe["exec"], seconds)
    return await networks.ask(sandbox, probe, ports_of(program.spec), seconds)


async def run_hook(
    program: ProgramContainer, handler: Object, networks: PodNetworks, sandbox: SandboxStatus
) -> bool:
    """Execute a hook; return whether it succeeds."""
    if "sleep" in handler:
        await sleep(float(handler["sleep"].get("seconds") or 0))
        return True
    if not program.is_alive:
        return False
    if "exec" not in handler:
        return not await networks.call_hook(sandbox, handler, ports_of(program.spec))
    try:
        return not await _execute(program, handler["exec"], _HOOK_SECONDS)
    except ProbeErrored:
        return False


async def _execute(program: ProgramContainer, action: Object, seconds: float) -> str:
    """Run a command; return its error, or an empty text. Raises: `ProbeErrored`."""
    output = bytearray()

    def keep(data: bytes, _is_error: bool) -> None:
        """Collect the output, up to a limit."""
        output.extend(data[: _OUTPUT_MAX - len(output)])

    command = program.execute(action.get("command") or ("",), keep)
    try:
        with move_on_after(seconds):
            await command.ended.wait()
    finally:
        if timed_out := not command.ended.is_set():
            command.kill()
    if timed_out:
        return describe_timeout(action.get("command") or (), seconds)
    if command.start_error and program.is_alive:
        raise ProbeErrored(f"OCI runtime exec failed: {command.start_error}")
    if not command.exit_code:
        return ""
    message = output.decode(errors="replace")
    return message or f"command terminated with exit code {command.exit_code}"
