"""The environment variables with which containers find Services.

Source: kubernetes pkg/kubelet/envvars/envvars.go.
"""

from collections.abc import Callable, Mapping

from kactors.node.proxy.table import ServiceTable
from kactors.transport.endpoint import join_endpoint


def service_variables(
    table: ServiceTable,
    namespace: str,
    address_of: Callable[[str], str] = str,
    number_of: Callable[[int], int] = int,
) -> dict[str, str]:
    """Return the environment variables for the Services in a container's namespace.

    Args:
        address_of: returns the address for clients of a Service's address.
        number_of: returns the port for clients of a Service's port.
    """
    variables: dict[str, str] = {}
    for key in table.services:
        service_namespace, _, name = key.partition("/")
        if service_namespace != namespace:
            continue
        prefix = name.upper().replace("-", "_")
        rules = table.rules_of(key)
        main = [rule for rule in rules if rule.port.family == rules[0].port.family]
        for index, rule in enumerate(main):
            host, number = address_of(rule.port.cluster_ips[0]), number_of(rule.port.port)
            port, service_namespace = str(number), join_endpoint(host, number)
            if index == 0:
                variables |= {f"{prefix}_SERVICE_HOST": host, f"{prefix}_SERVICE_PORT": port}
            if rule.port.name:
                part = rule.port.name.upper().replace("-", "_")
                variables[f"{prefix}_SERVICE_PORT_{part}"] = port
            kind = rule.port.protocol.lower()
            full = f"{prefix}_PORT_{rule.port.port}_{rule.port.protocol}"
            if index == 0:
                variables[f"{prefix}_PORT"] = f"{kind}://{service_namespace}"
            variables |= {full: f"{kind}://{service_namespace}", f"{full}_PROTO": kind,
                     f"{full}_PORT": port, f"{full}_ADDR": host}  # fmt: skip
    return variables


def variables_for(table: ServiceTable, namespace: str) -> Mapping[str, str]:
    """Return the environment variables for the apiservers and the Services of a namespace."""
    all_variables: dict[str, str] = {}
    for service_namespace in dict.fromkeys((namespace, "default")):
        variables = service_variables(table, service_namespace)
        if service_namespace != namespace:
            own = ("KUBERNETES_SERVICE_", "KUBERNETES_PORT")  # not those of kubernetes-dashboard
            variables = {name: text for name, text in variables.items() if name.startswith(own)}
        all_variables |= variables
    return all_variables
