"""``--kactors-simulate``, its marker and `simulate` run tests with their fixtures in a world."""

import json
import os
import re
import shlex
import sys
from xml.etree import ElementTree as ET

import pytest

from kactors.runtime.sim.timing import TIMINGS
from kactors.system.platforms import IS_LINUX

pytest_plugins = "pytester"

PLUGINS = ("kactors.pytest_plugin", "pytest_asyncio.plugin", "anyio.pytest_plugin")
RACE = """
import asyncio, pytest
from kactors.testing.sweeps.calls import RUNNING_CALL

def seed():
    return RUNNING_CALL.get()._world.seed

def is_simulated():
    return RUNNING_CALL.get(None) is not None

async def race(notify):
    async def work():
        await asyncio.sleep(0.005)
        await asyncio.sleep(0.005)
        notify()
    task = asyncio.create_task(work())
    await asyncio.sleep(0.011)
    try:
        notify.assert_called()
    finally:
        await task
"""


@pytest.fixture
def run(pytester, monkeypatch):
    """Run a session; its result has the outcome and the text of each test."""
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setenv("PYTEST_PLUGINS", ",".join(PLUGINS))
    pytester.makeini(
        "[pytest]\nfilterwarnings = error\n  ignore:This process\n"
        "asyncio_default_fixture_loop_scope = function"
    )

    def run(source, *words):
        pytester.makepyfile(test_it=source, races=RACE)
        result = pytester.runpytest_subprocess("--junit-xml=junit.xml", "--tb=short", *words)
        result.outcomes, result.texts = {}, {}
        for case in ET.parse(pytester.path / "junit.xml").iter("testcase"):
            end = next((part for part in case if part.tag != "properties"), None)
            outcome, text = ("passed", "") if end is None else (end.tag, end.text or "")
            is_inconclusive = text.startswith("INCONCLUSIVE")
            result.outcomes[case.get("name")] = "inconclusive" if is_inconclusive else outcome
            result.texts[case.get("name")] = text
        return result

    return run


def are_as_named(outcomes):
    """Return whether each test has the outcome with which its name begins."""
    endings = {"passes": "passed", "fails": "failure", "skips": "skipped", "misses": "inconclusive"}
    assert outcomes == {name: endings[name.split("_")[1]] for name in outcomes}
    return bool(outcomes)


@pytest.mark.slow
def test_the_tests_of_each_plugin_run_with_their_fixtures_in_virtual_time(run):
    source = """
        import asyncio, threading, time, unittest
        from unittest import mock
        import pytest, pytest_asyncio
        from aiohttp import web
        from races import is_simulated, race

        async def serve():
            assert is_simulated()
            return await asyncio.start_server(lambda _, out: out.close(), "127.0.0.1", 8000)

        async def visit():
            await asyncio.sleep(1000)
            reader, writer = await asyncio.open_connection("127.0.0.1", 8000)
            assert await reader.read() == b""
            writer.close()

        @pytest_asyncio.fixture(scope="session", loop_scope="session")
        async def server():
            async with await serve():
                yield

        @pytest.mark.asyncio(loop_scope="session")
        @pytest.mark.parametrize("_", range(2))
        async def test_passes_with_asyncio(server, _):
            await visit()

        @pytest.mark.asyncio
        async def test_fails_with_asyncio():
            await race(mock.Mock())

        class TestUnittest(unittest.IsolatedAsyncioTestCase):
            async def asyncSetUp(self):
                assert not hasattr(self, "server")
                self.server = await serve()
                self.addCleanup(self.server.close)

            async def test_passes_with_unittest(self):
                await visit()

            async def test_fails_with_unittest(self):
                await race(mock.Mock())

            async def test_fails_in_a_subtest(self):
                with self.subTest("first"):
                    await race(mock.Mock())

        LOCK = threading.Lock()

        def add(counts, lock):
            with lock:
                count = len(counts)
                time.sleep(100)
                counts.append(count)

        @pytest.mark.parametrize("_", range(2))
        def test_passes_with_threads(_):
            counts = []
            threads = [threading.Thread(target=add, args=(counts, LOCK)) for _ in range(2)]
            for thread in threads:
                thread.start()
            for thread in threads:
                thread.join()
            assert counts == [0, 1]

        def test_fails_with_threads():
            steps = []
            def step():
                if not len(steps):
                    steps.append(1)
            threads = [threading.Thread(target=step) for _ in range(2)]
            for thread in threads:
                thread.start()
            for thread in threads:
                thread.join()
            assert steps == [1]
    """
    result = run(source, "--kactors-simulate", "--kactors-runs=40")

    assert are_as_named(result.outcomes)
    assert all("With seed" in text for name, text in result.texts.items() if "fails" in name)


@pytest.mark.parametrize(
    "header",
    [
        "pytestmark = pytest.mark.anyio; anyio_backend = pytest.fixture(lambda: 'asyncio')",
        "pytestmark = pytest.mark.usefixtures('loop'); pytest_plugins = 'aiohttp.pytest_plugin'",
    ],
    ids=["anyio", "aiohttp"],
)
@pytest.mark.slow
def test_plain_async_fixtures_run_on_the_loop_of_their_test(run, monkeypatch, header):
    source = f"""
        import asyncio, socket, pytest
        from unittest import mock
        from aiohttp import test_utils, web
        from races import race
        {header}

        @pytest.fixture
        async def client():
            async with test_utils.TestClient(test_utils.TestServer(web.Application())) as client:
                yield client

        async def test_passes_with_http(client):
            await asyncio.sleep(1000)
            assert (await client.get("/")).status == 404

        async def test_fails_with_http(client):
            await race(mock.Mock())
    """
    monkeypatch.setenv("PYTEST_PLUGINS", "kactors.pytest_plugin,anyio.pytest_plugin")
    ignored = ("-W", "ignore::DeprecationWarning", "-W", "ignore:Unknown config option")

    assert are_as_named(run(source, "--kactors-simulate", *ignored).outcomes)


STATE = """
    import itertools, logging, os, pytest
    from unittest import mock
    from kactors.testing import simulate
    from races import race
    import asyncio, races

    @pytest.fixture(params=["function", "class", "module", "session"])
    def notify(request):
        return request.getfixturevalue("of_" + request.param)

    of_function = pytest.fixture(lambda: mock.Mock())
    of_class = pytest.fixture(lambda: mock.Mock(), scope="class")
    of_module = pytest.fixture(lambda: mock.Mock(), scope="module")
    of_session = pytest.fixture(lambda: mock.Mock(), scope="session")
    named = pytest.fixture(lambda: mock.Mock(), scope="session")

    {decorator}
    def test_fails_with_any_scope(notify):
        asyncio.run(race(notify))

    {decorator}
    def test_fails_with_a_shared_fixture(named):
        asyncio.run(race(named))

    def test_passes_and_makes_a_fixture(of_module): pass

    {decorator}
    def test_fails_with_a_fixture_that_it_requests(request):
        asyncio.run(race(request.getfixturevalue("of_module")))

    {decorator}
    def test_passes_with_those_of_pytest(tmp_path, tmp_path_factory, caplog, capsys, monkeypatch):
        assert not [*tmp_path.iterdir(), *caplog.records] and "LEFT" not in os.environ
        (tmp_path / "file").touch()
        tmp_path_factory.mktemp("fixed", numbered=False)
        logging.warning("logged")
        print("printed")
        monkeypatch.setenv("LEFT", "1")
        assert (caplog.messages, capsys.readouterr().out) == (["logged"], "printed\\n")

    class TestInstance:
        {decorator}
        def test_passes_with_a_new_instance(self):
            assert not vars(self)
            self.used = True
"""


@pytest.mark.parametrize(
    "decorator",
    [
        pytest.param("@simulate(seeds=20)", marks=pytest.mark.nightly),
        "@pytest.mark.kactors_simulate",
    ],
)
@pytest.mark.slow
def test_no_seed_sees_the_fixtures_of_another(run, decorator):
    assert are_as_named(run(STATE.format(decorator=decorator)).outcomes)


@pytest.mark.slow
def test_no_seed_sees_the_variables_of_another_and_later_tests_see_those_of_one(run, pytester):
    pytester.makepyfile(library="from unittest import mock\nnotify = mock.Mock()")
    source = """
        import asyncio, itertools, library, pytest, sys
        from races import race
        RUNS, NUMBERS = [], itertools.count()

        def test_fails_with_a_variable_of_the_program():
            asyncio.run(race(library.notify))

        def test_passes_with_a_variable():
            assert not RUNS
            RUNS.append(1)

        def test_passes_after_one_run():
            assert RUNS == [1]

        def test_passes_with_a_counter():
            assert next(NUMBERS) == 0

        @pytest.mark.parametrize("items", [iter([1]), [1]])
        def test_passes_with_a_parameter(items):
            assert [*items] == [1]
            getattr(items, "clear", list)()

        def test_passes_with_a_variable_of_python():
            assert not hasattr(sys, "was_here")
            sys.was_here = True
    """

    assert are_as_named(run(source, "--kactors-simulate").outcomes)


@pytest.mark.parametrize(
    "decorator",
    [
        pytest.param("@simulate(seeds=3)", marks=pytest.mark.nightly),
        "@pytest.mark.kactors_simulate",
    ],
)
@pytest.mark.slow
def test_a_fixture_of_the_session_is_made_once_unless_it_holds_a_thread(run, pytester, decorator):
    source = f"""
        import pytest, subprocess, threading
        from kactors.testing import simulate
        from races import is_simulated

        @pytest.fixture(scope="session")
        def expensive():
            subprocess.run("echo made >> log", shell=True, check=True)
            yield {{"rows": [1, 2]}}
            subprocess.run("echo ended >> log", shell=True, check=True)

        @pytest.fixture(scope="session")
        def worker(expensive):
            stop = threading.Event()
            (thread := threading.Thread(target=stop.wait)).start()
            yield "client" if is_simulated() else "machine"
            stop.set()
            thread.join()

        @pytest.fixture(scope="module")
        def host(worker):
            return worker

        def test_passes_before(host):
            assert host == "machine"

        @pytest.mark.parametrize("_", range(2))
        {decorator}
        def test_passes_in_a_world(expensive, host, _):
            assert (expensive, host) == ({{"rows": [1, 2]}}, "client")

        def test_passes_after(host):
            assert host == "machine"
    """

    assert are_as_named(run(source).outcomes)
    assert (pytester.path / "log").read_text().split() == ["made", "ended"]


@pytest.fixture
def install(pytester, monkeypatch):
    """Install a package whose function `fill` has a race."""
    library = "def fill(cache):\n    if not len(cache):\n        cache.append(None)"
    site = pytester.mkdir("site-packages")
    monkeypatch.setenv("PYTHONPATH", str(site), prepend=os.pathsep)

    def install(name, origin=pytester.path.parent):
        (site / f"{name}.py").write_text(library)
        (about := site / f"{name}-1.dist-info").mkdir()
        (about / "METADATA").write_text(f"Name: {name}")
        (about / "RECORD").write_text(f"{name}.py,,")
        (about / "direct_url.json").write_text(json.dumps({"url": origin.as_uri()}))

    return install


FILL_TWICE = """
        import threading

        def fill_twice(library):
            cache = []
            threads = [threading.Thread(target=library.fill, args=(cache,)) for _ in range(2)]
            for thread in threads:
                thread.start()
            for thread in threads:
                thread.join()
            assert len(cache) == 1
"""


@pytest.mark.slow
def test_threads_switch_in_the_installed_packages_of_the_project(run, pytester, install):
    install("own", pytester.path / "dist/own.whl")
    for name in ("my_project", "listed", "other"):
        install(name)
    pytester.makepyprojecttoml("[project]\nname = 'My-Project'")
    source = f"""{FILL_TWICE}
        import listed, my_project, other, own

        def test_fails_in_a_package_from_its_folder(): fill_twice(own)
        def test_fails_in_a_package_with_its_name(): fill_twice(my_project)
        def test_fails_in_a_package_of_its_settings(): fill_twice(listed)
        def test_passes_in_a_dependency(): fill_twice(other)
    """
    options = "--kactors-runs=100", "--kactors-strict", "-o", "kactors_packages=listed"

    assert are_as_named(run(source, "--kactors-simulate", *options).outcomes)


@pytest.mark.slow
def test_threads_in_an_installed_package_that_seems_to_be_under_test_are_a_limit(run, install):
    install("other")
    source = f"""{FILL_TWICE}
        import other, types

        def test_misses_the_switches(): fill_twice(other)

        def test_passes_with_one_thread_there():
            fill_twice(types.SimpleNamespace(fill=lambda cache: cache.__setitem__(slice(1), [1])))
            other.fill([])
    """
    result = run(source, "--kactors-simulate", "--kactors-strict")

    assert are_as_named(result.outcomes)
    assert result.ret == 3
    assert "set `kactors_packages = other`" in result.texts["test_misses_the_switches"]


UNSIMULATED = """
    import asyncio, ctypes, socket, subprocess, pytest
    from races import seed

    def test_passes_for_real_with_a_process():
        subprocess.run(["true"])

    def test_fails_for_real_after_a_child():
        subprocess.run(["false"], check=True)

    def test_passes_for_real_with_a_refusal_that_it_catches():
        with pytest.raises(OSError):
            subprocess.run(["no such program"])

    def test_misses_a_name_of_the_internet():
        socket.getaddrinfo("example.invalid", 80)

    def test_misses_an_address_of_the_internet():
        socket.create_connection(("192.0.2.1", 80))

    SERVER = socket.create_server(("127.0.0.1", 0))
    ADDRESS = SERVER.getsockname()

    def teardown_module():
        SERVER.close()

    def test_misses_a_real_server():
        socket.create_connection(ADDRESS)

    def test_misses_a_crash():
        ctypes.CDLL(None).abort()

    def test_fails_with_a_later_crash():
        if seed() == 2:
            ctypes.CDLL(None).abort()

    def test_fails_before_a_refusal():
        assert seed() != 1
        if seed() == 2:
            subprocess.run(["true"])

    def test_passes_with_a_warning():
        loop = asyncio.new_event_loop()
        loop.call_soon(lambda: 1 / 0)
        loop.run_until_complete(asyncio.sleep(1))
        loop.close()

    def test_passes_after_them():
        '''
        >>> 1
        1
        '''
"""


@pytest.mark.slow
def test_a_test_that_needs_the_machine_is_listed_with_the_reason(run):
    words = ("--kactors-keep-going", "--doctest-modules", "-p", "no:faulthandler")
    result = run(UNSIMULATED, "--kactors-simulate", *words)

    assert result.outcomes.pop("test_it.test_passes_after_them") == "passed"
    assert are_as_named(result.outcomes)
    assert "seed 2 was killed by SIGABRT" in result.texts["test_fails_with_a_later_crash"]
    result.stdout.fnmatch_lines_random(
        [
            "* was not simulated: it calls subprocess.Popen*use threads [[]not-simulated:*",
            "* was not simulated: it looks up a name *",
            "* was not simulated: it connects to port *",
            "* was not simulated: it connects to 192.0.2.1, *",
            "* was not simulated: * was killed by SIGABRT*",
            "* was not simulated: it is not a Python function*",
        ]
    )
    strict = run(UNSIMULATED, "--kactors-simulate", "--kactors-strict", "-k", "process or warning")
    assert (strict.ret, [*strict.outcomes.values()]) == (3, ["inconclusive", "inconclusive"])


@pytest.mark.slow
@pytest.mark.skipif(not IS_LINUX, reason="it reads /proc")
def test_a_test_has_the_name_of_the_machine_but_not_its_processes(run):
    source = """
        import os, pathlib, platform, socket
        NAME = socket.gethostname()

        def test_passes_with_the_name_from_its_import():
            assert socket.gethostname() == platform.node() == NAME
            with socket.create_server((NAME, 80)):
                socket.create_connection((NAME, 80)).close()

        def test_passes_with_the_name_of_its_address():
            address = socket.gethostbyname(NAME)
            if address not in {NAME, "127.0.0.1"}:
                assert socket.gethostbyaddr(address)[0] == NAME
                assert socket.getnameinfo((address, 80), 0)[0] == NAME

        def test_passes_for_real_with_its_own_process():
            assert "pytest" in pathlib.Path(f"/proc/{os.getpid()}/cmdline").read_text()

        def test_passes_without_its_own_process():
            os.path.exists(f"/proc/{os.getpid()}")

        def test_fails_after_another_file_of_the_kernel():
            assert not os.path.exists("/proc/uptime")
    """
    result = run(source, "--kactors-simulate")

    assert are_as_named(result.outcomes)
    result.stdout.fnmatch_lines(["* was not simulated: it reads /proc/*/cmdline, which *"])


@pytest.mark.slow
def test_blockbuster_sees_the_blocking_calls_of_a_test_and_none_of_kactors(run):
    source = """
        import asyncio, blockbuster, importlib, pytest, sys, threading, time
        pytestmark = pytest.mark.asyncio

        @pytest.fixture(autouse=True)
        def without_blocking():
            with blockbuster.blockbuster_ctx():
                yield

        async def test_passes_with_output():
            print("output")
            print("error", file=sys.stderr)

        async def test_passes_with_a_flush():
            print("output", flush=True)

        async def test_passes_with_an_import():
            importlib.import_module("sortedcontainers")

        async def test_passes_with_threads():
            local = threading.local()
            local.sleep = time.sleep
            await asyncio.gather(*(asyncio.to_thread(local.sleep, 1) for _ in range(3)))

        async def test_fails_with_a_sleep():
            time.sleep(1)
    """
    result = run(source, "--kactors-simulate", "--kactors-runs=3")

    assert are_as_named(result.outcomes)
    assert "Blocking call to time.sleep" in result.texts["test_fails_with_a_sleep"]


@pytest.mark.slow
def test_an_endless_test_ends_the_session_neither_in_virtual_nor_in_real_time(run, pytester):
    pytester.makeconftest(
        "from kactors.pytest_plugin import isolated_seeds\nisolated_seeds._RUN_S = 3"
    )
    source = """
        import asyncio, os, pytest, threading
        from races import seed

        @pytest.fixture
        def patched(monkeypatch):
            monkeypatch.setattr(os, "sep", "patched" and "/")
            monkeypatch.setattr(asyncio, "patched", True, raising=False)

        @pytest.mark.asyncio
        async def test_fails_with_a_deadlock(patched):
            await asyncio.Event().wait()

        def test_fails_with_a_cancelled_teardown(patched, request):
            def cancel():
                raise asyncio.CancelledError
            request.addfinalizer(cancel)

        def test_fails_with_a_warning_of_a_later_seed():
            if seed() == 2:
                asyncio.sleep(1)

        def test_fails_with_a_thread_of_a_later_seed():
            (thread := threading.Thread(target=divmod, args=(1, seed() - 2))).start()
            thread.join()

        def test_passes_without_its_mocks():
            assert not hasattr(asyncio, "patched")

        @pytest.mark.asyncio
        @pytest.mark.kactors_simulate(seeds=1)
        async def test_passes_while_it_turns():
            timer = asyncio.create_task(asyncio.sleep(1))
            turns = 0
            while not timer.done():
                turns += 1
                await asyncio.sleep(0)
            assert turns < 20_000

        def test_misses_a_loop_in_c():
            sum(range(10**18))
    """
    result = run(source, "--kactors-simulate")

    assert are_as_named(result.outcomes)
    assert "await asyncio.Event().wait()" in result.texts["test_fails_with_a_deadlock"]
    assert "has not ended within 4 s" in result.texts["test_misses_a_loop_in_c"]


@pytest.mark.slow
def test_skips_expected_failures_and_errors_of_fixtures_count_as_in_pytest(run, pytester):
    pytester.makeconftest("""
        import pytest

        @pytest.hookimpl(wrapper=True)
        def pytest_runtest_makereport(item, call):
            setattr(item, f"report_{call.when}", report := (yield))
            return report
    """)
    source = """
        import asyncio, pytest, unittest
        from unittest import mock
        from races import race

        @pytest.fixture
        def curious(request):
            yield
            assert request.node.report_call.passed

        @pytest.fixture
        def strict():
            yield
            raise KeyError("in the teardown")

        def test_passes_with_a_look_at_its_report(curious): pass
        def test_fails_in_its_teardown(strict): pass
        def test_fails_without_its_fixture(missing): pass
        def test_skips_itself(): pytest.skip("its own reason")

        @pytest.mark.skip
        def test_skips_by_a_marker(): raise KeyError

        @pytest.mark.xfail(strict=True)
        def test_skips_as_a_known_race(): asyncio.run(race(mock.Mock()))

        @pytest.mark.xfail(strict=True)
        def test_fails_as_a_fixed_race(): pass

        @pytest.mark.kactors_simulate(runs=5)
        def test_fails_with_a_wrong_marker(): pass

        class TestCase(unittest.TestCase):
            def test_skips_in_unittest(self): self.skipTest("its own reason")
    """
    result = run(source, "--kactors-simulate")

    assert are_as_named(result.outcomes)
    assert "its own reason" in result.texts["test_skips_itself"]
    assert "fixture 'missing' not found" in result.texts["test_fails_without_its_fixture"]
    assert "takes only the keywords seeds," in result.texts["test_fails_with_a_wrong_marker"]


@pytest.mark.slow
def test_a_thread_that_starts_at_its_first_use_works_in_all_tests(run):
    source = """
        import pytest, queue, threading, time
        jobs, workers, calls = queue.Queue(), [], []

        def work():
            while True:
                jobs.get().set()

        def start():
            if not workers:
                workers.append(threading.Thread(target=work, daemon=True))
                workers[0].start()

        def submit():
            start()
            jobs.put(done := threading.Event())
            assert done.wait(10)

        @pytest.mark.kactors_simulate(seeds=2)
        def test_passes_with_a_thread_that_nobody_needs():
            threading.Thread(target=time.sleep, args=[100], daemon=True).start()
            calls.append(None)

        @pytest.mark.kactors_simulate(seeds=2)
        @pytest.mark.parametrize("_", range(2))
        def test_passes_in_the_simulation(_): submit()

        @pytest.mark.kactors_simulate(seeds=2)
        def test_passes_without_a_wait(): start()

        @pytest.mark.kactors_simulate(seeds=2)
        def test_skips_itself():
            submit()
            pytest.skip("its own reason")

        @pytest.mark.kactors_simulate(seeds=2)
        def test_fails_with_an_error():
            submit()
            raise KeyError("its own")

        @pytest.mark.kactors_simulate(seeds=2)
        def test_fails_with_a_deadlock():
            submit()
            threading.Event().wait()

        def test_passes_on_the_machine():
            submit()
            assert calls == [None]
    """
    result = run(source)

    assert are_as_named(result.outcomes)
    assert sum("::" in line and "no output or coverage" in line for line in result.outlines) == 4
    assert "its own reason" in result.texts["test_skips_itself"]
    for part in ('raise KeyError("its own")', "has no output or coverage", "Again:"):
        assert part in result.texts["test_fails_with_an_error"]


@pytest.mark.slow
@pytest.mark.parametrize(
    "workers", [(), pytest.param(("-p", "xdist.plugin", "-n1"), marks=pytest.mark.nightly)]
)
def test_a_skip_that_a_delay_causes_is_neither_a_pass_nor_the_end(run, workers):
    source = """
        import asyncio, pytest, threading, time
        from races import seed

        async def skip_if_late():
            for _ in range(1000):
                began = time.monotonic()
                await asyncio.sleep(0.001)
                if time.monotonic() - began > 0.002:
                    pytest.skip("the machine is busy")

        def test_skips_with_all_seeds_and_leaves_a_thread():
            threading.Thread(target=time.sleep, args=[100], daemon=True).start()
            asyncio.run(skip_if_late())

        @pytest.mark.filterwarnings("default:the test has skipped itself")
        def test_passes_with_a_later_seed():
            if seed() == 2:
                asyncio.run(skip_if_late())

        def test_fails_without_a_delay():
            asyncio.run(skip_if_late())
            assert False
    """
    options = "--kactors-seed=2", "--kactors-runs=2", "--kactors-timing=overloaded"
    result = run(source, "--kactors-simulate", *options, *workers)

    assert are_as_named(result.outcomes)
    assert "skipped itself with 1 of 2 seeds" in str(result.stdout)


@pytest.mark.slow
@pytest.mark.parametrize(
    "decorator",
    [
        "@simulate(seeds=3)",
        pytest.param("@pytest.mark.kactors_simulate", marks=pytest.mark.nightly),
    ],
)
def test_no_seed_sees_the_files_of_another_and_later_tests_see_those_of_one(run, decorator):
    source = f"""
        import contextlib, pathlib, pytest, shutil, sqlite3, tempfile
        from kactors.testing import simulate

        @pytest.fixture(scope="module", params=["pytest", "tempfile"])
        def folder(request, tmp_path_factory):
            with tempfile.TemporaryDirectory() as name:
                is_ours = request.param == "pytest"
                folder = tmp_path_factory.mktemp("shared") if is_ours else pathlib.Path(name)
                (folder / "old").mkdir()
                (folder / "old/file").write_text("old")
                (folder / "text").write_text("0")
                (folder / "link").symlink_to("text")
                yield folder

        @pytest.fixture(scope="module")
        def log(folder):
            with open(folder / "log", "wb", buffering=0) as file:
                yield file

        @pytest.fixture(scope="module")
        def calls(): return []

        {decorator}
        def test_passes_with_changes(folder, log, calls):
            calls.append(None)
            (folder / "new").mkdir()
            assert (folder / "old/file").read_text() == "old"
            shutil.rmtree(folder / "old")
            (folder / "old").touch()
            (folder / "link").unlink()
            (folder / "link").symlink_to("new")
            log.write(b"line")
            with contextlib.closing(sqlite3.connect(folder / "db")) as database:
                database.execute("create table rows (a)")

        @pytest.mark.parametrize("number", range(2))
        {decorator}
        def test_passes_with_the_same_size_and_time(folder, number):
            assert (folder / "text").read_text() == str(number)
            (folder / "text").write_text(str(number + 1))

        def test_passes_after_one_run(folder):
            assert (folder / "link").is_dir() and (folder / "old").is_file()
            assert (folder / "log").read_text() == "line"
    """

    assert are_as_named(run(source).outcomes)


@pytest.mark.slow
def test_a_change_to_a_folder_that_is_not_put_back_is_reported(run):
    source = """
        import pytest

        @pytest.fixture(scope="module")
        def folder(tmp_path_factory):
            folder = tmp_path_factory.mktemp("server")
            (folder / "server.pid").touch()
            return folder

        def test_passes_with_reading(folder): list(folder.iterdir())
        def test_misses_with_writing(folder): (folder / "data").touch()
    """
    result = run(source, "--kactors-simulate", "--kactors-runs=2")

    assert are_as_named(result.outcomes)
    assert re.search("each other's files.*:files]", result.texts["test_misses_with_writing"])


@pytest.mark.slow
def test_a_test_that_needs_an_earlier_time_or_a_real_thread_is_not_simulated(run):
    source = """
        import asyncio, pytest, queue, threading, time
        from unittest import mock
        from races import race
        jobs, readings = queue.Queue(), []

        def work():
            while True:
                jobs.get().set()

        threading.Thread(target=work, name="worker", daemon=True).start()

        @pytest.fixture(scope="module")
        def issued(): return time.time(), time.monotonic()

        def test_passes_for_real_with_a_date(issued): assert issued[0] <= time.time()
        def test_passes_for_real_with_an_uptime(issued): assert issued[1] <= time.monotonic()

        def test_passes_and_reads_the_clock():
            time.sleep(10)
            readings.append(time.monotonic())

        def test_misses_a_later_reading():
            asyncio.run(asyncio.sleep(0.5))
            assert 0.5 <= time.monotonic() - readings[0] < 1

        def test_passes_for_real_with_a_job():
            jobs.put(done := threading.Event())
            assert done.wait(2)

        def test_fails_after_a_job_that_it_does_not_wait_for():
            jobs.put(threading.Event())
            assert False

        def test_fails_at_any_time(issued): assert threading.Event().wait(2)
        def test_fails_with_a_race(issued): asyncio.run(race(mock.Mock()))
    """
    result = run(source, "--kactors-simulate")

    assert are_as_named(result.outcomes)
    assert "go on from the machine's time" in result.stdout.str()
    assert "earlier tests have ended" in result.stdout.str()
    assert "waits for the thread 'worker'" in result.stdout.str()
    assert "does not run here: 'worker'" in result.texts["test_fails_at_any_time"]
    assert "'worker'" not in result.texts["test_fails_with_a_race"]


@pytest.mark.slow
def test_a_test_that_needs_the_clock_of_time_machine_is_not_simulated(run):
    source = """
        import pytest, sys, time, time_machine
        from unittest.mock import Mock

        @time_machine.travel(0, tick=False)
        def test_passes_for_real_with_a_travel(): assert time.time() == 0

        @pytest.fixture
        def travel():
            with time_machine.travel(0):
                yield

        def test_fails_in_a_travel_that_only_pytest_sees(travel): assert False

        def test_fails_with_a_mock(monkeypatch):
            monkeypatch.setitem(sys.modules, "time_machine", Mock())
            assert time.time() == 0
    """
    result = run(source, "--kactors-simulate")

    assert are_as_named(result.outcomes)
    assert "time-machine" in result.stdout.str()


@pytest.mark.slow
def test_a_thread_that_spins_is_not_simulated(run, pytester):
    pytester.makeconftest("""
        import functools, sys
        from kactors.testing import simulate

        module = sys.modules[simulate.__module__]
        module.World = functools.partial(module.World, step_seconds_max=1)
    """)
    source = """
        import threading, time

        def test_passes_for_real_with_a_spinning_thread():
            def spin():
                while not is_done:
                    pass

            is_done = False
            threading.Thread(target=spin, daemon=True).start()
            time.sleep(1)
            is_done = True

        def test_passes_simulated():
            pass
    """

    assert are_as_named(run(source, "--kactors-simulate").outcomes)


@pytest.mark.slow
def test_the_option_offers_every_timing(pytester):
    help_text = pytester.runpytest_subprocess("--help").stdout.str()

    assert f"{{{','.join(TIMINGS)}}}" in help_text


TIGHT = """
    import asyncio, pytest

    @pytest.mark.asyncio
    async def test_it():
        async with asyncio.timeout(0.3):
            await asyncio.sleep(0.05)
            await asyncio.sleep(0.05)
"""


@pytest.mark.slow
def test_a_failure_on_an_overloaded_machine_names_its_stall_and_is_repeated(run, pytester):
    assert run(TIGHT, "--kactors-simulate").outcomes == {"test_it": "passed"}

    text = run(TIGHT, "--kactors-simulate", "--kactors-timing=overloaded").texts["test_it"]

    assert 190 <= int(re.search(r"only if a stall lasts about (\d+) ms", text)[1]) <= 300
    again = shlex.split(re.search(r"Again: +pytest (.*)", text)[1])
    assert "TimeoutError" in run(TIGHT, *again).texts["test_it"]
    replay = shlex.split(re.search(r"Replay: (.*)", text)[1])
    assert pytester.run(sys.executable, "-m", *replay).ret == 1


@pytest.mark.slow
def test_workers_and_coverage_see_what_a_real_run_shows_them(run, pytester):
    pytester.makepyfile(
        library="""
        import asyncio, time

        def wait():
            time.sleep(0.01)
            return 1

        async def load(is_fast):
            if is_fast:
                return 0
            first, second = await asyncio.gather(asyncio.to_thread(wait), asyncio.to_thread(wait))
            return first + second
        """
    )
    source = """
        import library, pytest
        from unittest import mock
        from races import race

        @pytest.mark.asyncio
        @pytest.mark.parametrize("_", range(8))
        async def test_passes_on_a_worker(_):
            assert await library.load(False) == 2

        @pytest.mark.asyncio
        async def test_fails_on_a_worker():
            await race(mock.Mock())
    """
    words = ["-p", "xdist.plugin", "-n2", "-p", "pytest_cov.plugin", "--cov=library"]

    result = run(source, "--kactors-simulate", *words, "--cov-branch", "--cov-report=json")

    assert are_as_named(result.outcomes)
    assert "Each of 8 tests: 20 seeds have passed." in result.outlines
    lines = json.loads((pytester.path / "coverage.json").read_text())["files"]["library.py"]
    assert (lines["missing_lines"], lines["missing_branches"]) == ([9], [[8, 9]])


@pytest.mark.slow
def test_the_decorator_shares_the_loop_of_fixtures_or_says_that_seeds_share_them(run):
    source = """
        import asyncio, os, pytest, pytest_asyncio, subprocess, tempfile, unittest
        from kactors.testing import simulate
        SEEDS = []

        @pytest_asyncio.fixture
        async def loop():
            return asyncio.get_running_loop()

        @pytest.fixture
        def real():
            return subprocess.run(["true"]).returncode

        @pytest.mark.asyncio
        @simulate
        async def test_passes_with_the_marker(loop):
            assert loop is asyncio.get_running_loop()

        @simulate
        async def test_misses_with_a_real_fixture(real):
            await asyncio.sleep(1000)

        @pytest.fixture
        def configured(monkeypatch):
            with tempfile.NamedTemporaryFile() as file:
                monkeypatch.setenv("SETTINGS", file.name)
                yield []

        @simulate
        async def test_fails_beside_actors(system, world, configured):
            assert os.path.exists(os.environ["SETTINGS"]) and not configured
            configured.append(world.seed)
            assert world.seed != 2

        class TestCase(unittest.IsolatedAsyncioTestCase):
            async def asyncSetUp(self):
                self.loop = asyncio.get_running_loop()

            @simulate
            async def test_passes_with_unittest(self, world):
                assert self.loop is asyncio.get_running_loop()
                SEEDS.append(world.seed)

        def test_passes_with_the_options():
            assert SEEDS == [0, 1, 2]
    """
    result = run(source, "--kactors-runs=3")

    assert are_as_named(result.outcomes)
    assert "With seed 2" in result.texts["test_fails_beside_actors"]
    result.stdout.fnmatch_lines(["*real_fixture", "  gap: The fixtures of this test do not *"])
