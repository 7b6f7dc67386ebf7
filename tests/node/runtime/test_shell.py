"""Scripts in simulated containers, as hooks and as commands."""

import pytest

from kactors.runtime import current_time, open_nursery, sleep
from kactors.runtime.sim import run
from tests.node.objects import pod
from tests.node.runtime.test_simulated import runtime, started


class Screen:
    """A terminal without input that keeps the standard output."""

    text = ""

    async def read(self) -> bytes:
        return b""

    async def write(self, data: bytes, *, error: bool = False) -> None:
        self.text += "" if error else data.decode()


@pytest.mark.parametrize("options", ["-c", "-ec", "-e -c --"])
@pytest.mark.parametrize(
    ("script", "succeeds", "seconds"),
    [
        ("# Don't stop yet.\nsleep 5", True, 5),
        ("exec sleep 1m", True, 60),
        ('sleep "${DELAY:-5}"', True, 5),
        ("touch /tmp/drain && \\\n  sleep 5", True, 5),
        ("rm /tmp/ready && sleep 5", True, 5),
        ("(drain; sleep 5)", True, 5),
        ("drain & sleep 5", True, 5),
        ("while true; do echo done; sleep 6h; done &", True, 0),
        ("sleep 2; (sleep 60; init) >/dev/null 2>&1 &\nsleep 3", True, 5),
        ("sleep 5 & wait $!", True, 5),
        ("sleep 5 >& /dev/null", True, 5),
        ("(sleep 2); { sleep 3; }", True, 5),
        ("DELAY=5; sleep $DELAY", True, 5),
        ("cat <<'END' > /x\nsleep 1h\nit's\nEND\nsleep 5", True, 5),
        ("if [ -f /x ]; then sleep 5; fi", True, 5),
        ("cat /etc/hosts > /tmp/hosts", True, 0),
        ("register || exit 1; sleep 5", True, 5),
        ('if [ -z "$HOME" ]; then\n  exit 1\nfi', True, 0),
        ("sleep 2; exit 1; sleep 5", False, 2),
        ("false &&\n  sleep 5", False, 0),
    ],
)
def test_a_hook_sleeps_and_does_not_fail_for_lack_of_its_image(options, script, succeeds, seconds):
    async def main() -> None:
        made = runtime()
        container, began = await started(made, pod()), current_time()
        hook = {"exec": {"command": ["sh", *options.split(), script]}}
        assert await made.run_hook(container.id, hook) is succeeds
        assert current_time() - began == pytest.approx(seconds)

    run(main)


@pytest.mark.parametrize(
    ("script", "status", "printed"),
    [
        ("echo a > /x; > /x; cat /x", 0, ""),
        ("echo a2>/x; echo b >> /x 2>&1; cat /x 2>/dev/null", 0, "a2\nb\n"),
        ("rm -rf /x", 0, ""),
        ("rm /x", 1, ""),
        ("echo '$HOME' \"$HOME\" ';' a#b 'c\nd'", 0, "$HOME /root ; a#b c\nd\n"),
        ("unknown && echo a", 127, ""),
        ("unknown || exit 3", 3, ""),
        ("echo 'a", 2, ""),
    ],
)
def test_a_script_has_the_result_that_it_has_in_a_posix_shell(script, status, printed):
    async def main() -> None:
        made, screen = runtime(), Screen()
        container = await started(made, pod())
        assert await made.access.execute(pod(), container, ["sh", "-c", script], screen) == status
        assert screen.text == printed

    run(main)


def test_a_container_may_be_removed_while_a_command_starts():
    async def main() -> None:
        made = runtime()
        container = await started(made, pod())
        async with open_nursery() as nursery:
            nursery.start_soon(made.access.execute, pod(), container, ["true"], Screen())
            await sleep(0.1)
            made.remove_container(container.id)

    run(main)
