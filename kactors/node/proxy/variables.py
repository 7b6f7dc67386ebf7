"""The environment variables with which containers find Services.

Source: kubernetes pkg/kubelet/envvars/envvars.go.
"""

from collections.abc import Callable, Mapping

from kactors.node.proxy.table import ServiceTable, service_ports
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
    for key, service in table.known.items():
        service_namespace, _, name = key.partition("/")
        if service_namespace != namespace:
            continue
        prefix = name.upper().replace("-", "_")
        entries = service_ports(service)
        main = [entry for entry in entries if entry.family == entries[0].family]
        for index, entry in enumerate(main):
            host, number = address_of(entry.cluster_ips[0]), number_of(entry.port)
            port, endpoint = str(number), join_endpoint(host, number)
            if index == 0:
                variables |= {f"{prefix}_SERVICE_HOST": host, f"{prefix}_SERVICE_PORT": port}
            if entry.name:
                part = entry.name.upper().replace("-", "_")
                variables[f"{prefix}_SERVICE_PORT_{part}"] = port
            kind = entry.protocol.lower()
            full = f"{prefix}_PORT_{entry.port}_{entry.protocol}"
            if index == 0:
                variables[f"{prefix}_PORT"] = f"{kind}://{endpoint}"
            variables |= {
                full: f"{kind}://{endpoint}",
                f"{full}_PROTO": kind,
                f"{full}_PORT": port,
                f"{full}_ADDR": host,
            }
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
