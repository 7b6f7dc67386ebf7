"""Different ways to give the same jobs lead to the same figures."""

from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kactors.bench import Comparison, Policy, load_trace, make_node
from kactors.bench.traces.events import SECOND, initial_nodes
from kactors.bench.traces.generator import generate
from tests.bench.traces.helpers import GIB, read, written
from tests.bench.traces.samples import clock, date, table

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("young_garbage_only")]

NODES = [make_node(name, (("cpu", 4000), ("memory", 16 * GIB))) for name in "abc"]
#: What is measured on this machine, or only describes the input.
NO_FIGURES = {
    *("cpu_seconds", "pods_per_cpu_second", "attempt_s", "memory_bytes"),
    *("title", "formats", "notes", "rows"),
}
quick = settings(max_examples=settings().max_examples // 2)


class Job(NamedTuple):
    """A job whose workers have 1 GiB for each of their cores."""

    id: int
    submit: int
    wait: int
    seconds: int
    workers: int
    cores: int


@st.composite
def workloads(draw):
    jobs, submit = [], 0
    for number in range(8, 8 + draw(st.integers(2, 7))):
        size = draw(st.sampled_from([(2, 4), (1, 1), (1, 3), (3, 4), (2, 3), (4, 4)]))
        seconds = draw(st.sampled_from([30, 0, 10, 500]))
        jobs.append(Job(number, submit, draw(st.integers(0, 99)), seconds, *size))
        submit += draw(st.sampled_from([10, 0, 30]))
    return jobs


def as_csv(jobs):
    rows = ((*job, f"{job.cores}Gi", job.workers if job.workers > 1 else "") for job in jobs)
    return table("name,arrival,wait,duration,replicas,cpu,memory,gang_size", rows)


def as_swf(jobs):
    rows = ((*job[:4], job.workers * job.cores, *[-1] * 4, 2**20, 1, *[-1] * 7) for job in jobs)
    return table("; Version: 2.2", rows, " ")


def as_sacct(jobs):
    def row(job):
        cores = job.workers * job.cores
        times = date(job.submit, "T"), date(job.submit + job.wait, "T"), clock(job.seconds)
        return job.id, "a|b", *times, f"cpu={cores},mem={cores}G,node={job.workers}"

    return table("JobID|JobName|Submit|Start|Elapsed|AllocTRES", map(row, jobs), "|")


FORMATS = st.sampled_from([as_csv, as_swf, as_sacct])


def only_figures(value):
    if isinstance(value, dict):
        kept = (key for key in value if key.partition(".")[0] not in NO_FIGURES)
        return {key: only_figures(value[key]) for key in kept}
    return [*map(only_figures, value)] if isinstance(value, list) else value


def figures_of(trace):
    comparison = Comparison(trace)
    comparison.run([Policy("default")])
    return only_figures(comparison.as_json())


def figures(*contents, **options):
    with TemporaryDirectory() as folder:
        files = [written(Path(folder), text, str(index)) for index, text in enumerate(contents)]
        with load_trace(files, nodes=NODES, **options) as trace:
            return figures_of(trace)


@quick
@given(workloads())
def test_the_format_changes_no_figure(jobs):
    assert figures(as_csv(jobs)) == figures(as_swf(jobs)) == figures(as_sacct(jobs))


@quick
@given(workloads(), FORMATS, st.integers(1, 6), st.integers(1, 4))
def test_a_limit_on_pods_equals_a_file_that_ends_there(jobs, write, count, workers):
    *first, last = jobs[:count]
    first.append(last._replace(workers=min(workers, last.workers)))

    assert figures(write(jobs), pods=sum(job.workers for job in first)) == figures(write(first))


@quick
@given(workloads(), FORMATS, st.sampled_from([5, 10, 40]), st.sampled_from([1, 2]))
def test_a_limit_on_time_equals_a_file_that_ends_there(jobs, write, until, speedup):
    first = [job for job in jobs if job.submit <= until * speedup]
    options = {"until_ns": until * SECOND, "speedup": speedup}

    assert figures(write(jobs), **options) == figures(write(first), **options)
    with TemporaryDirectory() as folder:
        pods, _ = read(Path(folder), write(jobs), **options)
    assert len(pods) == sum(job.workers for job in first)


@quick
@given(workloads(), FORMATS, st.data())
def test_splitting_a_file_changes_no_figure_even_if_the_parts_overlap(jobs, write, data):
    end = data.draw(st.integers(1, len(jobs) - 1))
    parts = [jobs[:end], jobs[data.draw(st.integers(0, end)) :]]
    spans = {(part[0].submit, part[-1].submit) for part in parts}
    if write is not as_csv or len(spans) > 1:  # otherwise only the user knows which is first
        parts = data.draw(st.permutations(parts))

    assert figures(*map(write, parts)) == figures(write(jobs))


@quick
@given(workloads(), FORMATS, st.integers(1, 10**9))
def test_shifting_all_times_changes_no_figure(jobs, write, shift):
    shifted = [job._replace(submit=job.submit + shift) for job in jobs]

    assert figures(write(shifted)) == figures(write(jobs))


@quick
@given(
    workloads(),
    st.sampled_from([as_csv, as_swf]),
    st.sampled_from(["add-node,new,1,8,5", "remove-node,a,,,", "cordon,b,,,"]),
    st.sampled_from([{}, {"pods": 3}, {"until_ns": 35 * SECOND}, {"until_ns": 10**5 * SECOND}]),
)
def test_a_change_of_nodes_after_the_window_changes_no_figure(jobs, write, change, options):
    text = write([job._replace(workers=min(job.workers, len(NODES))) for job in jobs])
    late = f"arrival,event,name,cpu,gpu,replicas\n9000,{change}\n"

    assert figures(text, late, **options) == figures(text, **options)


@pytest.mark.parametrize("seed", range(3))
def test_generated_pods_after_the_window_change_no_figure(seed):
    def generated(pods, until_ns=9 * SECOND):
        description = "duration=exponential(9s),gang=choice(1,3)"
        return generate(description, pods, initial_nodes(NODES), seed, until_ns=until_ns)

    endless = generated(10**12)

    assert figures_of(endless) == figures_of(generated(endless.pods))
    assert endless.span_ns <= 9 * SECOND < generated(endless.pods + 1, None).span_ns


def test_a_longer_job_or_another_recorded_wait_changes_the_figures():
    job = Job(1, 0, 5, 10, 1, 1)

    for other in (job._replace(wait=6), job._replace(seconds=11)):
        assert figures(as_csv([other])) != figures(as_csv([job]))
