"""A host has the files of Linux and of its programs' installations, the same in every run."""

import os
import random
import shlex
import shutil
import subprocess
import sys
import venv
from pathlib import Path
from typing import Any

import pytest

from kactors.actors import World
from kactors.faults import At, StopActor
from kactors.programs import ProgramError
from kactors.programs.native import disk_of, mounts
from kactors.programs.native.elf import loader_paths
from kactors.programs.native.installation import Installation
from tests.programs.native.conftest import SOURCES, Run, needs_namespaces

pytestmark = needs_namespaces


@pytest.fixture(autouse=True)
def start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the folder in which kactors is started."""
    (tmp_path / "start").mkdir()
    monkeypatch.chdir(tmp_path / "start")
    return tmp_path / "start"


def _shell(run: Run, script: str, **options: Any) -> str:
    return str(run(f"sh -c {shlex.quote(script)}", **options).output)


def _executable(file: Path, text: str) -> Path:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)
    file.chmod(0o755)
    return file


def test_changes_to_the_start_folder_stay_on_the_hosts_disk(run: Run, start: Path) -> None:
    _executable(start / "old/deep/file", "old\n")
    program = run("sh -c 'mkdir -p a/b/c; cp old/deep/file a/b/; rm -r old; find .'")

    assert program.output.split() == [".", "./a", "./a/b", "./a/b/c", "./a/b/file"]
    assert (disk_of(program.host.machine) or start).joinpath("home/program/a/b/file").exists()
    assert [path.name for path in start.rglob("*")] == ["old", "deep", "file"]


def test_output_is_never_emptied_or_deleted(run: Run) -> None:
    script = "echo 1; echo 2 > /dev/stderr; echo 3 | tee /dev/stdout; rm -r /var/log; echo 4"

    assert _shell(run, script).split() == ["1", "2", "3", "3", "4"]


def test_proc_and_the_random_devices_repeat(run: Run) -> None:
    script = (
        "cat /proc/self/mountinfo /proc/self/cgroup /proc/self/status /proc/self/stat /proc/uptime "
        "/proc/sys/kernel/random/uuid; ls -il /dev /proc/self/fd; "
        "head -c 200000 /dev/urandom | cksum"
    )
    first, second, other = (_shell(run, script, seed=seed) for seed in (1, 1, 2))

    assert first == second != other
    assert " / / rw,relatime - ext4 /dev/vda rw\n" in first
    assert "\n0::/\n" in first
    assert first.endswith(" 200000\n")
    assert "kactors" not in first


def test_numbers_and_times_of_files_last_through_programs_and_reboots() -> None:
    with World(seed=1) as world:
        host = world.add_host("a")
        show = "stat -c '%i %Y' /srv/file /srv"
        writer = host.run_program(f'sh -c "test -e /srv/file || sleep 5; : >> /srv/file; {show}"')
        world.run_for(60.0)
        reader = host.run_program(show)
        world.run_for(1.0)
        world.crash("a", power=True)
        host.machine.restart()
        world.run_for(1.0)

        assert writer.output == reader.output
        assert len({line.split()[1] for line in reader.output.splitlines()}) == 1


def test_a_reboot_empties_shared_memory_and_a_wipe_the_disk() -> None:
    with World(seed=1) as world:
        host = world.add_host("a")
        script = "echo /dev/shm/* /srv/*; touch /dev/shm/memory /srv/disk; sync"
        program = host.run_program(f"sh -c '{script}'")
        for wipes in (False, True):
            world.run_for(1.0)
            world.crash("a", power=True)
            if wipes:
                host.machine.disk.wipe()
            host.machine.restart()
        world.run_for(1.0)

    lives = ["/dev/shm/* /srv/*", "/dev/shm/* /srv/disk", "/dev/shm/* /srv/*"]
    assert program.output.splitlines() == lives


def test_a_copy_of_a_run_has_files_of_its_own() -> None:
    with World(seed=1) as world:
        host = world.add_host("a")
        host.run_program("sh -c 'while :; do echo >> /srv/lines; sleep 1; done'")

        def lines_after(seconds: float) -> int:
            world.run_for(seconds)
            return len((disk_of(host.machine) or Path()).joinpath("srv/lines").read_text())

        assert lines_after(2.5) == 3
        if not (copy := os.fork()):
            try:
                os._exit(lines_after(4.0))
            finally:
                os._exit(0)

        assert os.waitstatus_to_exitcode(os.waitpid(copy, 0)[1]) == 7
        assert lines_after(1.0) == 4


# -- installations ---------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("inside", [False, True], ids=["elsewhere", "in the start folder"])
@pytest.mark.parametrize("line", ["env python3 -m tool", "sh -c 'python3 -m tool'", "./script"])
def test_the_active_virtual_environment_is_used(
    line: str, inside: bool, run: Run, start: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    prefix = (start if inside else start.parent) / "venv"
    venv.create(prefix, symlinks=True)
    _executable(start.parent / "editable/tool.py", "import sys; print(sys.version)")
    (next(prefix.glob("lib/*/site-packages")) / "tool.pth").write_text(f"{start.parent}/editable")
    _executable(start / "script", "#!/usr/bin/env python3\nimport tool")
    monkeypatch.setenv("PATH", f"{prefix}/bin:{os.environ['PATH']}")

    assert run(line).output == f"{sys.version}\n"


def test_a_script_has_the_installation_of_its_interpreter(run: Run, start: Path) -> None:
    prefix = start / "tools"
    _executable(prefix / "lib/greeting", "hello")
    (prefix / "bin").mkdir()
    shutil.copy("/bin/sh", prefix / "bin/interpreter")
    _executable(prefix / "bin/tool", f"#!{prefix}/bin/interpreter\ncat {prefix}/lib/greeting")

    assert run("tools/bin/tool").output == "hello"


def test_the_shim_of_a_version_manager_stands_for_its_choice(
    start: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    root = start.parent / ".rbenv"
    chosen = _executable(root / "versions/3/bin/ruby", "")
    (root / "versions/3/lib").mkdir()
    _executable(root / "shims/ruby", "#!/bin/false")
    _executable(root / "bin/rbenv", f"#!/bin/sh\necho {chosen}")
    monkeypatch.setenv("PATH", f"{root}/shims:{os.environ['PATH']}")
    installation = Installation(["ruby", "-v"], "ruby", {}, start)

    assert installation.words == [str(chosen), "-v"]
    assert list(installation.shown) == [str(root / "versions/3")]


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("java"), reason="there is no java")
@pytest.mark.parametrize(("given", "level"), [("", "1"), ("-XX:TieredStopAtLevel=4", "4")])
def test_java_uses_its_quick_compiler_unless_told_otherwise(run, given, level) -> None:
    program = run(f"java {given} -XX:+PrintFlagsFinal -version")

    rows = [line.split() for line in program.output.splitlines()]
    flags = {row[1]: row[3] for row in rows if row[2:3] == ["="]}
    assert (flags["TieredStopAtLevel"], flags["UsePerfData"]) == (level, "false")


def test_compiled_python_modules_stay_valid(run: Run, start: Path) -> None:
    (start / "module.py").write_text("")
    subprocess.run([sys.executable, "-Sm", "py_compile", "module.py"], check=True)
    program = run(f"env {sys.executable} -Svc 'import module'")

    assert "matches /home/program/module.py" in program.output


def test_a_program_behind_env_has_its_own_name_and_repeats_in_any_folder(
    run: Run, start: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    digests = set()
    for name in ("x", "a-folder-with-a-longer-name"):
        (start / name).mkdir()
        monkeypatch.chdir(start / name)
        shutil.copy("/bin/sh", "manager")
        program = run("env A=b ./manager -c 'echo $A; readlink /proc/$$/exe'")
        digests.add(program.process.calls)

        assert (program.name, program.output) == ("manager", "b\n/home/program/manager\n")
    assert len(digests) == 1


def test_paths_in_the_command_line_are_shown(run: Run, start: Path) -> None:
    named = _executable(start.parent / "a folder/with spaces", "named")
    _executable(start.parent / "a folder/other", "other")
    program = run(f"sh -c 'cat \"$0\"; ls \"${{0%/*}}\"' '{named}'")

    assert program.output == "namedwith spaces\n"


@pytest.mark.parametrize(
    ("text", "status", "words"),
    [("#!/no/interpreter\n", 127, "its interpreter"), ("\x7fELF", 126, "Exec format error")],
)
def test_a_program_that_cannot_be_executed_ends_with_the_reason(
    text: str, status: int, words: str, run: Run, start: Path
) -> None:
    _executable(start / "broken", text)
    (end,) = run("./broken").exits

    assert end.status == status
    assert words in str(end.error)


def test_a_program_runs_from_the_moment_it_is_given() -> None:
    with World(seed=1) as world:
        program = world.add_host("a").run_program("sleep 100")
        assert program.running
        program.signal()
        world.run_for(1.0)

        assert not program.running
        assert [end.status for end in program.exits] == [143]


def test_variables_behind_env_replace_the_given_ones(run: Run, start: Path) -> None:
    environment = {"KUBECONFIG": str(_executable(start / "config", "")), "A": "given"}
    program = run("env KUBECONFIG= A=b printenv KUBECONFIG A", environment=environment)

    assert program.output == "\nb\n"


def test_paths_keep_their_names_if_kactors_is_started_in_the_root(start: Path) -> None:
    file = _executable(start / "manager", "")
    installation = Installation([str(file), "--data=/var/lib/data"], "manager", {}, Path("/"))

    assert installation.words == ["/opt/manager/manager", "--data=/var/lib/data"]


def test_named_files_can_be_changed_and_later_programs_see_that(start: Path) -> None:
    file = _executable(start.parent / "settings/file", "old\n")
    data = _executable(start.parent / "data/file", "old\n")
    with World(seed=1) as world:
        host = world.add_host("a")
        host.run_program(f"sh -c 'echo new >> {file}; cd {data.parent}; echo new > file'")
        world.run_for(1.0)
        reader = host.run_program(f"cat {file} {data}")
        world.run_for(1.0)

    assert reader.output.split() == ["old", "new", "new"]
    assert file.read_text() == data.read_text() == "old\n"


@pytest.mark.slow
@pytest.mark.parametrize("search", ["{top}/libraries", "$ORIGIN/../libraries"])
def test_a_program_has_the_libraries_of_its_runpath(search: str, run: Run, start: Path) -> None:
    top = start.parent
    library = _executable(top / "libraries/seven.c", "int seven(void) { return 7; }")
    main = _executable(top / "build/main.c", "int seven(void); int main() { return seven(); }")
    subprocess.run(["cc", "-shared", "-o", library.with_name("libseven.so"), library], check=True)
    options = [f"-L{library.parent}", "-lseven", f"-Wl,-rpath,{search.format(top=top)}"]
    subprocess.run(["cc", "-o", main.with_suffix(""), main, *options], check=True)

    assert [end.status for end in run(str(main.with_suffix(""))).exits] == [7]


def _last_output(*lines: str, prepare: str = "") -> str:
    """Run commands on one host, one after the other; return the output of the last."""
    with World(seed=1) as world:
        host = world.add_host("a")
        if prepare:
            host.prepare_disk(prepare)
        for line in lines:
            program = host.run_program(line)
            world.run_for(1.0)
    return str(program.output)


@pytest.mark.slow
@pytest.mark.parametrize(
    "line",
    [
        "sh -c 'exec tool'",
        "sh -c 'for i in 1; do A=b tool; done'",
        "sh -c 'while ! tool; do exit; done'",
        "sh -c 'other; tool'",
        "sh -c 'A=\"b c\" tool'",
        "sh -c './script argument'",
        "timeout 5 tool",
        "timeout 5 ./script",
        "env -u A tool",
        "linked/tool",
        "./relative",
    ],
)
def test_a_command_is_the_one_that_the_machine_would_run(line, start, monkeypatch):
    top = start.parent
    _executable(top / "first/tool", "#!/bin/sh\necho first")
    _executable(top / "second/tool", "#!/bin/sh\necho second")
    _executable(top / "second/other", "#!/bin/sh\n")
    _executable(start / "script", "#!/bin/sh\ntool")
    (start / "linked").symlink_to(top / "first")
    (start / "relative").symlink_to("../first/tool")
    monkeypatch.setenv("PATH", f"{top}/first:{top}/second:{os.environ['PATH']}")

    assert _last_output(line) == "first\n"


def test_an_executable_keeps_the_name_of_a_link_beside_it(start):
    link = _executable(start.parent / "build/server", "#!/bin/sh\necho $0").with_name("sentinel")
    link.symlink_to("server")

    assert _last_output(str(link)) == "/opt/sentinel/sentinel\n"


@pytest.mark.parametrize("link", ["links/sentinel", "folder/server"])
def test_a_link_to_an_installed_executable_runs_under_its_own_name(link, start):
    top = start.parent
    server = _executable(top / "installed/bin/server", "#!/bin/sh\nbasename $0")
    (top / "installed/lib").mkdir()
    (top / "folder").symlink_to(server.parent)
    (top / "links").mkdir()
    (top / "links/sentinel").symlink_to(server)

    assert _last_output(str(top / link)) == f"{Path(link).name}\n"


@pytest.mark.parametrize(
    "script",
    ["cat TOP/*.jar", "url=file://TOP/a.jar; cat ${url#*:}", "echo a > TOP/new; cat TOP/new"],
)
def test_patterns_urls_and_new_files_have_their_folders(script, run, start):
    folder = _executable(start.parent / "libraries/a.jar", "a\n").parent

    assert _shell(run, script.replace("TOP", str(folder))) == "a\n"


def test_a_path_may_follow_a_short_option_or_leave_the_start_folder(start):
    file = _executable(start.parent / "settings/file", "a\n")
    (start / "lines").write_text("a\nb\n")

    assert _last_output(f"grep -f{file} lines") == "a\n"
    assert _last_output(f"cat {start}/../settings/file") == "a\n"


def test_a_script_has_the_modules_beside_it(start):
    script = _executable(start.parent / "service/main.py", "import module, package.part")
    _executable(script.parent / "module.py", "print(1)")
    _executable(script.parent / "package/part.py", "print(2)")

    assert _last_output(f"env {sys.executable} -S {script}") == "1\n2\n"


def test_naming_a_parent_folder_hides_no_written_files(start):
    data = _executable(start.parent / "top/data/old", "old\n").parent
    _executable(data.parent / "other", "other\n")
    (data.parent / "link").symlink_to("data/new")
    writer = f"sh -c 'cd {data}; echo new > new'"
    reader = f"sh -c 'cd {data.parent}; cat data/old link other'"

    assert _last_output(writer, reader).split() == ["old", "new", "other"]


def _owned(path: Path, mode: int, *, is_file: bool = False) -> Path:
    """Make a file or folder of the user 65534 and the group 1."""
    if os.getuid():
        pytest.skip("only root can give files away")
    _ = path.touch() if is_file else path.mkdir()
    os.chown(path, 65534, 1)
    path.chmod(mode)
    return path


@pytest.mark.parametrize(("mode", "is_file"), [(0o700, False), (0o2770, False), (0o640, True)])
def test_a_named_path_keeps_its_owner_group_and_mode(mode, is_file, start):
    path = _owned(start.parent / "data", mode, is_file=is_file)

    assert _last_output(f"stat -c %u:%g:%a {path}") == f"65534:1:{mode:o}\n"


def test_a_named_folder_keeps_its_owner_after_one_within_it_was_named(start):
    outer = _owned(start.parent / "outer", 0o750)
    inner = _owned(outer / "inner", 0o700)
    output = _last_output(f"ls {inner}", f"stat -c %u:%g:%a {outer} {inner}")

    assert output.split() == ["65534:1:750", "65534:1:700"]


def test_a_folder_with_a_mount_keeps_its_owner_and_those_of_its_folders(start, monkeypatch):
    outer = _owned(start.parent / "outer", 0o750)
    inner = _owned(outer / "inner", 0o700)
    points = mounts._mount_points
    monkeypatch.setattr(mounts, "_mount_points", lambda table: (*points(table), f"{outer}/volume"))

    assert _last_output(f"stat -c %u:%a {outer} {inner}").split() == ["65534:750", "65534:700"]


@pytest.mark.parametrize("name", ["present", "missing"])
def test_the_parents_of_a_named_path_keep_their_owners_and_are_open_to_all(name, start):
    parent = _owned(start.parent / "parent", 0o700)
    (parent / "present").touch()
    script = 'stat -c %u:%g:%a "${0%/*}"'

    assert _last_output(f"sh -c '{script}' {parent / name}") == "65534:1:755\n"


def test_a_named_file_keeps_the_changes_of_a_prepared_disk(start):
    file = _executable(start.parent / "settings/file", "old\n")

    assert _last_output(f"cat {file}", prepare=f"sh -c 'echo new >> {file}'") == "old\nnew\n"


def test_a_folder_has_the_same_files_at_both_of_its_paths(start):
    tool = _executable(start.parent / "build/tool", "#!/bin/sh\necho a >> $1; cat $1")

    assert _last_output(f"sh -c 'echo a > {start}/file'", "cat file") == "a\n"
    assert _last_output(f"{tool} {tool}.data", f"{tool} {tool}.data") == "a\na\n"


def test_each_world_has_the_present_files_of_a_folder_with_a_mount(start, monkeypatch):
    points = mounts._mount_points
    monkeypatch.setattr(mounts, "_mount_points", lambda table: (*points(table), f"{start}/volume"))
    for text in ("old", "newer"):
        (start / "file").write_text(text)

        assert _last_output("cat file") == text


def test_variables_may_be_paths_or_bytes_but_not_numbers(run):
    program = run("printenv A B", environment={"A": Path("/srv"), "B": b"\xff\r"})

    assert program.output == "/srv\n\ufffd\r\n"
    with pytest.raises(ProgramError, match="give a string"):
        run("printenv", environment={"PORT": 80})


def test_a_read_with_rwf_nowait_does_not_wait(run):
    code = "import os, socket_facts; socket_facts.read_without_waiting(os.pipe()[0])"
    program = run(f"env PYTHONPATH={SOURCES} {sys.executable} -Sc '{code}'", seconds=1.0)

    assert "[Errno " in program.output  # EAGAIN, or EOPNOTSUPP on older kernels


def test_output_appears_at_its_time():
    with World(seed=1) as world:
        program = world.add_host("a").run_program("sh -c 'while sleep 2; do echo tick; done'")
        world.run_until(lambda: "tick" in program.output, timeout=20.0)

        assert (program.output, round(world.time)) == ("tick\n", 2)


def test_neither_reading_the_output_nor_a_late_signal_excuses_a_failure():
    with pytest.raises(ProgramError, match="status 3"):
        _read_and_signal("sh -c 'sleep 2; exit 3'")


def _read_and_signal(line: str) -> None:
    with World(seed=1) as world:
        program = world.add_host("a").run_program(line)
        world.run_until(lambda: bool(program.output), timeout=5.0)
        program.signal()


def test_a_signal_to_a_host_that_is_down_is_lost():
    with World(seed=1) as world:
        program = world.add_host("a").run_program("sleep 100")
        world.crash("a")
        program.signal()
        world.hosts["a"].machine.restart()
        world.run_for(1.0)

        assert program.running


def test_a_program_that_a_fault_keeps_down_is_not_running():
    with World(seed=1) as world:
        program = world.add_host("a").run_program("sleep 100")
        world.run_for(1.0)
        world.inject(StopActor("a/sleep", start=At(0), forever=True))
        world.run_for(1.0)

        assert not program.running


def test_the_end_of_a_waiting_tracer_ends_the_run():
    with World(seed=1) as world:
        program = world.add_host("a").run_program("sleep 2")
        world.run_for(1.0)
        tracer = program.process._supervisor._process
        tracer.kill()
        tracer.wait()

        with pytest.raises(ProgramError, match="the tracer has ended"):
            world.run_for(2.0)


def test_damaged_executables_are_read_without_an_error(start: Path) -> None:
    original = Path("/bin/sh").read_bytes()
    chance = random.Random(1)
    for _ in range(300):
        damaged = bytearray(original[: chance.choice([10, 100, 1000, len(original)])])
        for _ in range(20):
            damaged[chance.randrange(6, min(len(damaged), 800))] = chance.randrange(256)
        (start / "damaged").write_bytes(damaged)

        assert all(isinstance(path, str) for path in loader_paths(start / "damaged"))
    assert "ld-" in loader_paths(Path("/bin/sh"))[0]


def test_odd_words_and_scripts_are_no_error(start: Path) -> None:
    (start / "loop").symlink_to("loop")
    own = _executable(start.parent / "own/bin/tool", "#!" + "/long" * 2000)
    (own.parents[1] / "pyvenv.cfg").write_text(f"home = {own.parent}")
    words = [
        "",
        "=",
        "/",
        "//",
        "/..",
        "/" + "x" * 5000,
        "\udcff",
        f"{start}/loop",
        "/tmp",
        "\n" * 9,
    ]
    for first in ("sh", str(own)):
        installation = Installation([first, *words], "name", {"PATH": "/bin:/usr/bin"}, start)

        assert installation.words[1:8] == words[:7]
        assert set(installation.shown) <= {str(own.parents[1])}


@pytest.mark.skipif(not shutil.which("setarch"), reason="there is no setarch")
def test_random_addresses_are_named(run: Run) -> None:
    if Path("/proc/sys/kernel/randomize_va_space").read_text() == "0\n":
        pytest.skip("this kernel makes no addresses random")
    (note,) = run(f"setarch {os.uname().machine} sh -c '/bin/true; /bin/true'").process.unheld

    assert note.startswith("random addresses")
