import pytest


@pytest.mark.kactors
def test_one_server_each(cluster):
    cluster.apply("../deploy/crd.yaml", "../examples/database.yaml")
    cluster.run_program("kopf run -A src/operator.py")  # or: python -m my_operator
    cluster.settle()
    assert cluster.count("statefulsets") == 1
    server = cluster.objects("statefulsets")[0]["spec"]["template"]["spec"]["containers"][0]
    assert server["image"] == cluster.get("databases", "orders")["spec"]["image"]
