"""The health checks that kube-proxy answers for load balancers.

Source: kubernetes pkg/proxy/healthcheck/service_health.go, proxy_health.go.
"""

from kactors.actors.request import Request
from kactors.wire import message


@message("node.proxy-health")
class ProxyHealth:
    """The result of a health check: whether a node should get new connections."""

    healthy: bool


@message("node.check-proxy")
class CheckProxy(Request[ProxyHealth]):
    """A load balancer's health check of a node.

    Attributes:
        service: ``namespace/name`` of the Service whose ``healthCheckNodePort`` is asked; empty for
            kube-proxy's own ``/healthz``.
    """

    service: str
