"""File operations in a real folder and on a simulated host; then a sync and a power failure."""

import contextlib
import glob
import mmap
import os
import shutil
import sqlite3
import tempfile
from pathlib import Path

from kactors.actors import World
from tests.differential.harness import draw, failure

FILES, FOLDERS = ["a", "b", "c", "d/a", "d/b", "e/a"], ["d", "e", "d/s", "g"]
WORDS = {
    "F": [f"p({name!r})" for name in FILES],
    "D": [f"p({name!r})" for name in FOLDERS],
    "P": [f"p({name!r})" for name in FILES + FOLDERS],
    "H": ["h[0]", "h[1]"],
    "MODE": ["'rb'", "'wb'", "'ab'", "'r+b'", "'w+b'", "'a+b'", "'xb'"],
    "FLAG": ["0", "os.O_CREAT", "os.O_TRUNC", "os.O_APPEND", "os.O_CREAT|os.O_EXCL", "os.O_SYNC"],
    "DATA": [b"x", b"hello\n", b"", "b'z'*9000"],
    "N": [0, 1, 3, 20],
    "BOOL": [True, False],
    "TARGET": ["'a'", "'b'", "'d'", "'d/a'"],
    "DB": ["p('x.db')", "p('y.db')", "p('d/x.db')"],
    "JOURNAL": ["'wal'", "'delete'", "'truncate'"],
}
TEMPLATES = """\
$H = open($F, $MODE)
$H = open($F, $MODE, buffering=0)
$H = os.fdopen(os.open($F, os.O_RDWR|$FLAG, 0o644), 'r+b', 0)
$H.write($DATA)
$H.write($DATA), $H.flush()
$H.read($N)
$H.seek($N)
$H.seek(0, 2)
$H.tell()
$H.truncate($N)
$H.close()
os.fsync($H.fileno())
os.pwrite($H.fileno(), $DATA, $N)
os.fstat($H.fileno()).st_size
os.path.samestat(os.fstat($H.fileno()), os.stat($F))
mmap.mmap($H.fileno(), 0).write(b'm')
Path($F).write_bytes($DATA)
Path($F).write_text('text')
Path($P).read_bytes()
Path($F).touch()
Path($P).exists(), Path($P).is_dir(), os.access($P, os.W_OK)
Path($D).mkdir(parents=$BOOL, exist_ok=$BOOL)
os.path.relpath(Path($P).resolve())
sorted(map(os.path.relpath, Path(p('.')).rglob('*')))
sorted(map(os.path.relpath, glob.glob(p('*/a'))))
os.rename($F, $F)
os.replace($P, $P)
os.rename($D, $D)
os.link($F, $F)
os.link($F, $F, follow_symlinks=$BOOL)
os.symlink($TARGET, $P)
os.unlink($P)
os.rmdir($D)
os.truncate($F, $N)
os.chmod($F, 0o700)
os.utime(f := $F, (5, 7)), os.stat(f).st_mtime
os.stat($F).st_nlink
sorted(os.listdir($D))
sorted((e.name, e.is_file(), e.is_symlink()) for e in os.scandir($D))
bool(shutil.copy($F, $P))
bool(shutil.copy2($F, $F))
bool(shutil.move($P, $P))
bool(shutil.copytree(p('d'), p('g'), symlinks=True, dirs_exist_ok=$BOOL))
shutil.rmtree($D)
shutil.unpack_archive(shutil.make_archive(p('t'), 'tar', p('d')), p('g')), os.unlink(p('t.tar'))
$H = tempfile.TemporaryFile(dir=$D)
tempfile.TemporaryDirectory(dir=$D).cleanup()
save($F, $DATA)
insert($DB, $JOURNAL)
os.replace($DB, $DB)
bool(shutil.copy($DB, $DB))
os.unlink($DB)""".splitlines()


def generate(rng):
    # `given`: the first files are the machine's, as those of a project are.
    # `sync_each`: each file is synced by itself, and not by `os.sync`.
    setup = {key: rng.random() < 0.5 for key in ("given", "absolute", "sync_each")}
    opening = [f"h[{n}] = open({rng.choice(WORDS['F'])}, 'a+b')" for n in (0, 1)]
    lines = [repr(setup), *opening, *draw(rng, TEMPLATES, WORDS, 24)]
    # Nearly half of these fail, which tests less than a success.
    results = real(lines, 0)[: len(lines) - 1]
    return [lines[0], *(line for line, result in results if result[0] != "!" or rng.random() < 0.3)]


def save(path, data):
    with tempfile.TemporaryDirectory(dir=".") as folder:
        with tempfile.NamedTemporaryFile(dir=folder, delete=False) as file:
            file.write(data)
        Path(file.name).replace(path)


def insert(path, journal):
    with contextlib.closing(sqlite3.connect(path)) as db:
        db.executescript(f"pragma synchronous=off; pragma journal_mode={journal};")
        db.executescript("create table if not exists t(x); insert into t values (1)")
        return db.execute("select count(*) from t").fetchone()


def populate(root):
    Path(root, "d").mkdir()
    for name in ("a", "b", "d/a"):
        Path(root, name).write_text(f"old {name}")


def tree(root):
    def describe(path):
        if path.is_symlink():
            return path.readlink()
        if path.is_dir():
            return "/"
        data = path.read_bytes()
        return len(data), data[:12], path.suffix == ".tar" or hash(data), oct(path.stat().st_mode)

    return [(str(path.relative_to(root)), describe(path)) for path in sorted(Path(root).rglob("*"))]


def labelled(label, root):
    return [(label, entry) for entry in [*tree(root), "no more"]]


def execute(lines, root):
    setup, handles, results = eval(lines[0]), {}, []
    if not setup["given"]:
        populate(root)
    prefix = f"{root}/" if setup["absolute"] else ""
    names = globals() | {"glob": glob, "mmap": mmap, "shutil": shutil}
    names |= {"h": handles, "p": lambda name: prefix + name}
    with contextlib.chdir(root):
        for line in lines[1:]:
            try:
                results.append((line, repr((exec if "] = " in line else eval)(line, names))))
            except Exception as error:  # noqa: BLE001 - it is the result
                results.append((line, failure(error)))
    for handle in handles.values():
        handle.close()
    return results + labelled("the end", root)


@contextlib.contextmanager
def folder_for(lines):
    with tempfile.TemporaryDirectory(prefix="differential-") as root:  # so it is not shared
        if eval(lines[0])["given"]:
            populate(root)
        yield os.path.realpath(root)


def real(lines, seed):
    with folder_for(lines) as root:
        return execute(lines, root) + labelled("after the power failure", root)


def simulated(lines, seed):
    results = []

    def program():
        if results:
            results.extend(labelled("after the power failure", root))
            return
        results.extend(execute(lines, root))
        if not eval(lines[0])["sync_each"]:
            os.sync()
            return
        for path in [*Path(root).rglob("*"), Path(root)]:
            if not path.is_symlink():
                os.fsync(descriptor := os.open(path, os.O_RDONLY))
                os.close(descriptor)

    with folder_for(lines) as root, World(seed) as world:
        before, host = tree(root), world.add_host("h")
        host.run_program(program)
        world.run_for(2)
        world.crash("h")
        host.machine.restart()
        world.run_for(2)
        assert tree(root) == before, "the machine's files have changed"
    return results


RUNNERS = [real, simulated]
