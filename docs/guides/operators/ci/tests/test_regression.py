import pytest

from kactors.scenario import Bounce, Delivered, For, When


@pytest.mark.kactors(storm=None, seeds=1)
def test_one_server_each_with_bounce(cluster):
    cluster.apply("../deploy/crd.yaml", "../examples/database.yaml")
    cluster.run_program("kopf run -A src/operator.py")  # or: python -m my_operator
    cluster.inject(
        Bounce(
            "kopf",
            start=When(
                Delivered(
                    tag="api.request",
                    source="*/kube-apiserver-http*",
                    target="*/kube-apiserver*",
                    where={"resource": "statefulsets", "verb": "create"},
                )
            ),
            end=For(2.0),
        ),
    )
    cluster.settle()
    assert cluster.count("statefulsets") == 1
    server = cluster.objects("statefulsets")[0]["spec"]["template"]["spec"]["containers"][0]
    assert server["image"] == cluster.get("databases", "orders")["spec"]["image"]
