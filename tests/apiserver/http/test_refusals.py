"""Requests that a kube-apiserver of 1.36 refuses, with its codes and words."""

import pytest

from tests.apiserver.cluster import Api, config_map, pod, service_account
from tests.apiserver.http.fronts import Http, play

MAPS = "/api/v1/namespaces/default/configmaps"
PODS = "/api/v1/namespaces/default/pods"
REVIEWS = "/apis/authorization.k8s.io/v1"
MERGE = "application/merge-patch+json"
HEAD = (
    "the object provided is unrecognized (must be of type ConfigMap): couldn't get version/kind; "
    "json parse error: "
)
GO_TYPE = (
    r'struct { APIVersion string "json:\"apiVersion,omitempty\""; '
    r'Kind string "json:\"kind,omitempty\"" }'
)
TYPES = "application/json, application/yaml, application/vnd.kubernetes.protobuf"

#: Method, path, body, headers, code, and a part of the message.
CASES = [
    ("GET", f"{MAPS}?labelSelector==x", None, {}, 400,
     "found '=', expected: !, identifier, or 'end of string'"),
    ("GET", f"{MAPS}?labelSelector=a%20in%20(x", None, {}, 400,
     "unable to parse requirement: found '', expected: ',' or ')'"),
    ("GET", f"{MAPS}?continue=x", None, {}, 400, "illegal base64 data at input byte 0"),
    ("GET", f"{MAPS}?continue=e30....", None, {}, 400, "illegal base64 data at input byte 3"),
    ("GET", f"{MAPS}?continue=eyJ2IjoieCIsInJ2IjoxLCJzdGFydCI6Im0wIn0", None, {}, 400,
     "continue key is not valid: server does not recognize this encoded version x"),
    ("GET", f"{MAPS}/m?export=true", None, {}, 400,
     "the export parameter, deprecated since v1.14, is no longer supported"),
    ("GET", f"{MAPS}/m", None, {"accept": "text/html"}, 406,
     f"406: Not Acceptable\n\nAvailable representations: {TYPES}"),
    ("GET", MAPS, None, {"accept": "application/*"}, 406,
     f"{TYPES}, application/json;stream=watch, application/vnd.kubernetes.protobuf;stream=watch"),
    ("POST", MAPS, [], {}, 400,
     f"{HEAD}json: cannot unmarshal array into Go value of type {GO_TYPE} (5b5d)"),
    ("POST", MAPS, b"{", {}, 400, f"{HEAD}unexpected end of JSON input ({{)"),
    ("POST", MAPS, b"", {"content_type": "application/json"}, 400,
     f"{HEAD}unexpected end of JSON input (<empty>)"),
    ("POST", MAPS, b"null", {}, 422, "name or generateName is required"),
    ("POST", MAPS, {"apiVersion": "v2", "metadata": {"name": "a"}}, {}, 400,
     'ConfigMap in version "v2" cannot be handled as a ConfigMap: no kind "ConfigMap" is'),
    ("PUT", f"{MAPS}/none", {"metadata": {"name": "other"}}, {}, 400,
     "the name of the object (other) does not match the name on the URL (none)"),
    ("PATCH", f"{MAPS}/m", {"metadata": {"name": "x"}}, {"content_type": MERGE}, 400,
     "the name of the object (x) does not match the name on the URL (m)"),
    ("PATCH", f"{MAPS}/m", {}, {"content_type": "text/plain"}, 415, "415: Unsupported Media Type"),
    ("PATCH", MAPS, {}, {}, 405, "the server does not allow this method on the requested resource"),
    ("POST", f"{PODS}/p/eviction", {}, {}, 400,
     "name in URL does not match name in Eviction object"),
    ("POST", f"{PODS}/p/binding", {"target": {"name": "n1"}}, {}, 400,
     "name in URL does not match name in Binding object"),
    ("POST", f"{PODS}/p/log", {}, {}, 405,
     "the server does not allow this method on the requested resource"),
    ("GET", f"{PODS}/p/log?limitBytes=0", None, {}, 422, "0: must be greater than 0"),
    ("GET", f"{PODS}/p/log?sinceSeconds=1&sinceTime=2020-01-01T00:00:00Z", None, {}, 422,
     "at most one of `sinceTime` or `sinceSeconds` may be specified"),
    ("PUT", "/api/v1/namespaces/default/finalize",
     {"metadata": {"name": "default"}, "spec": {"finalizers": ["x"]}}, {}, 422,
     "name is neither a standard finalizer name nor is it fully qualified"),
    ("POST", f"{REVIEWS}/selfsubjectaccessreviews", {}, {}, 422,
     "spec.resourceAttributes: Invalid value: null: exactly one of nonResourceAttributes or"),
    ("POST", f"{REVIEWS}/selfsubjectaccessreviews",
     {"metadata": {"name": "x"}, "spec": {"nonResourceAttributes": {"path": "/"}}}, {}, 422,
     "must be empty"),
    ("POST", f"{REVIEWS}/selfsubjectaccessreviews",
     {"spec": {"resourceAttributes": {"fieldSelector": {}}}}, {}, 422,
     "when spec.resourceAttributes.fieldSelector is specified, requirements or rawSelector is"),
    ("POST", f"{REVIEWS}/namespaces/default/localsubjectaccessreviews",
     {"spec": {"user": "a", "nonResourceAttributes": {"path": "/"}}}, {}, 422,
     "disallowed on this kind of request"),
    ("GET", "/healthz", None, {"authorization": "Bearer wrong"}, 401, "Unauthorized"),
]  # fmt: skip


def test_each_is_refused_in_these_words() -> None:
    """Clients look for some of them."""

    async def story(http: Http, api: Api) -> None:
        await api.create(service_account())
        await api.create(config_map("m", a="1"))
        await api.create(pod("p"))
        for method, path, body, headers, code, said in CASES:
            found, status = await http.ask(method, path, body, **headers)
            assert (found, status["code"]) == (code, code), (path, status)
            assert said in status["message"], (path, status)
        assert (await http.send("GET", f"{PODS}/p")).status == 200

    play(story)


@pytest.mark.slow
@pytest.mark.parametrize("path", ["/healthz", "/readyz"])
def test_health_needs_no_token(path: str) -> None:
    """Probes have none."""

    async def story(http: Http, _: Api) -> None:
        assert (await http.client.request("GET", path)).status == 200

    play(story)
