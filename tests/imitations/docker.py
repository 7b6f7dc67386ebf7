"""Runs a command with the seccomp filter and the capabilities of a Docker container.

    python tests/imitations/docker.py ours|default|ptrace COMMAND...

``ours`` obeys docker/seccomp.json. ``default`` leaves out the rules that kactors adds to those of
Docker, and ``ptrace`` is ``default`` with ``--cap-add SYS_PTRACE``. Not imitated: Docker's AppArmor
profile, and its masked paths in /proc.
"""

import ctypes
import json
import os
import struct
import sys
from pathlib import Path

from kactors.programs.native.calls import names_of_calls

PROFILE = Path(__file__).parents[2] / "docker/seccomp.json"
#: CHOWN, DAC_OVERRIDE, FOWNER, FSETID, KILL, SETGID, SETUID, SETPCAP, NET_BIND_SERVICE, NET_RAW,
#: SYS_CHROOT, MKNOD, AUDIT_WRITE and SETFCAP.
CAPABILITIES = {0, 1, 3, 4, 5, 6, 7, 8, 10, 13, 18, 27, 29, 31}
CAP_SYS_PTRACE = 19
PR_SET_SECCOMP, PR_CAPBSET_DROP, PR_SET_NO_NEW_PRIVS = 22, 24, 38
# Instructions of classic BPF, and the offsets of the call's number and arguments in their input.
LOAD, AND, IF_EQUAL, IF_AT_LEAST, RETURN = 0x20, 0x54, 0x15, 0x35, 0x06
NUMBER, ARGUMENTS = 0, 16
ALLOW, ERRNO = 0x7FFF_0000, 0x5_0000


def rules_of(kind):
    rules = json.loads(PROFILE.read_text())["syscalls"]
    if kind != "ours":
        rules = [rule for rule in rules if not rule["comment"].startswith("kactors:")]
    if kind == "ptrace":
        rules.append({"names": ["kcmp", "pidfd_getfd"], "action": "SCMP_ACT_ALLOW"})
    return rules


def condition(argument):
    """Return instructions that skip the one after them unless an argument matches."""
    load, value = (LOAD, 0, 0, ARGUMENTS + 8 * argument["index"]), argument["value"]
    return {
        "SCMP_CMP_EQ": [load, (IF_EQUAL, 0, 1, value)],
        "SCMP_CMP_LT": [load, (IF_AT_LEAST, 1, 0, value)],
        "SCMP_CMP_MASKED_EQ": [load, (AND, 0, 0, value), (IF_EQUAL, 0, 1, 0)],
    }[argument["op"]]


def filter_of(rules):
    numbers = {name: number for number, name in names_of_calls().items()}
    code = []
    for rule in rules:
        action = ALLOW if rule["action"] == "SCMP_ACT_ALLOW" else ERRNO | rule["errnoRet"]
        body = [*(condition(*rule["args"]) if "args" in rule else ()), (RETURN, 0, 0, action)]
        for name in filter(numbers.__contains__, rule["names"]):  # headers may lack new calls
            code += [(LOAD, 0, 0, NUMBER), (IF_EQUAL, 0, len(body), numbers[name]), *body]
    return [*code, (RETURN, 0, 0, ERRNO | 1)]


def main(kind, *command):
    libc = ctypes.CDLL(None, use_errno=True)
    kept = CAPABILITIES | ({CAP_SYS_PTRACE} if kind == "ptrace" else set())
    for capability in set(range(64)) - kept:
        libc.prctl(PR_CAPBSET_DROP, capability, 0, 0, 0)  # fails for a user who has none to lose
    code = filter_of(rules_of(kind))
    instructions = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *row) for row in code))
    program = struct.pack("HP", len(code), ctypes.addressof(instructions))
    if libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) or libc.prctl(PR_SET_SECCOMP, 2, program):
        raise OSError(ctypes.get_errno(), "cannot install the filter")
    os.execvp(command[0], command)


if __name__ == "__main__":
    main(*sys.argv[1:])
