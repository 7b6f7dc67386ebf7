"""A group of only one member on SOFAJRaft, which has a path of its own for reads."""

from line_client import store_of

STORE = store_of(
    "",
    members={
        "m1": "java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp build/sofa-jraft/* Server m1 m1"
    },
    spares=(),
    operations=("snapshot",),
)
