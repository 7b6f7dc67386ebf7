"""Runs unmodified executables on simulated hosts, reproducibly and in virtual time.

In the order of reading:

* `program`: what `WorldHost.run_program` starts for an executable; `process`: one life of it;
  `container`: the same in a container;
* `sockets` and `connections`: its sockets on the simulated network;
* `installation`: the machine's files that it needs; `machine_disk`, `disk` and `mounts`: its host's
  files; `keeper`: their namespaces; `journal`: the same again for copies of a run;
* `prepared_disks` and `disk_copy`: the files with which a host begins after a command;
* `supervisor`: the messages with the tracer, which is in C, in the folder ``supervisor``, and
  which a wheel carries, or else `compiler` compiles when it is first needed.

Other packages use `NativeProgram` through `kactors.programs.run_program`, and these:

* `check_available` raises `NativeUnavailable` where executables cannot run, with the reason;
* `disk_of` returns the folder with the files of a host;
* `NativeProgram` has the attributes of `kactors.programs.Program`, and `NativeProgram.output`.
"""

from kactors.programs.native.compiler import NativeUnavailable as NativeUnavailable
from kactors.programs.native.keeper import check_available as check_available
from kactors.programs.native.machine_disk import disk_of as disk_of
from kactors.programs.native.program import NativeProgram as NativeProgram
