"""Loads and replays traces that are written in tests."""

import textwrap

from kactors.bench.traces.events import SECOND, PodArrival, make_node
from kactors.bench.traces.readers.loading import load_trace
from kactors.bench.traces.simulation.policies import Policy
from kactors.scheduler.requirements import requirements_of

GIB = 2**30
NODE = make_node("n", (("cpu", 4000), ("memory", 16 * GIB), ("nvidia.com/gpu", 2)))


def written(folder, content, name="trace"):
    file = folder / name
    is_text = isinstance(content, str)
    file.write_bytes(textwrap.dedent(content).lstrip("\n").encode() if is_text else content)
    return file


def read(folder, *contents, **options):
    """Return name, arrival, duration, lifetime, CPU, memory and GPUs of each pod, and the notes."""
    files = [
        written(folder, content, f"trace{index or ''}") for index, content in enumerate(contents)
    ]
    with load_trace(files, nodes=[NODE], **options) as trace:
        pods = [facts(event) for event in trace.events() if isinstance(event, PodArrival)]
        return pods, "\n".join(trace.notes)


def facts(arrival):
    requests = requirements_of(arrival.pod["spec"], "default").requests
    times = (arrival.at_ns, arrival.duration_ns, arrival.lifetime_ns)
    return (
        arrival.pod["metadata"]["name"],
        *(None if time is None else time / SECOND for time in times),
        requests.cpu_milli / 1000,
        requests.memory_bytes / GIB,
        requests.get("nvidia.com/gpu"),
    )


def replayed(folder, *contents, nodes=(NODE,), policy=None):
    files = [written(folder, content, f"trace{index}") for index, content in enumerate(contents)]
    with load_trace(files, nodes=nodes) as trace:
        replay = (policy or Policy("default")).replay(trace)
        replay.run()
        return replay.meter.result()
