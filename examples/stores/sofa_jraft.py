"""A store on SOFAJRaft, for ``kactors store``."""

from line_client import store_of

STORE = store_of("java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp build/sofa-jraft/* Server")
