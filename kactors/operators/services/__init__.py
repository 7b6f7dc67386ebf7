"""Small in-memory servers of well-known protocols, for programs under test.

A test calls ``cluster.run_service(Redis(), name="redis")``, and programs connect to that name. Each
service is an ordinary asyncio server in the simulated network, whose data the test can read.
"""

from kactors.operators.services.redis import Redis as Redis
from kactors.operators.services.s3 import S3 as S3
