"""Rights on signers, and subjects that no signer of the cluster may be asked for."""

import pytest

from kactors.api.errors import Forbidden, Invalid
from kactors.api.meta import is_true
from kactors.api.objects import Object, field, replaced
from kactors.apiserver.authentication.user import component_user
from tests.apiserver.cluster import Api, Cluster, refusal
from tests.apiserver.policy.rules import (
    cluster_role,
    cluster_role_binding,
    rule,
    user_subject,
)
from tests.controllers.certificates.test_certificates import CLIENT, PERSON, csr, signing

GROUP = "certificates.k8s.io"
WRITES = rule(
    "get update patch",
    GROUP,
    "certificatesigningrequests/approval certificatesigningrequests/status",
)
DECIDED = {"type": "Approved", "status": "True", "reason": "x", "message": "y"}


def asked(name: str, signer: str = PERSON, organisation: str = "dev") -> Object:
    """Return a request for the certificate of jane."""
    made = signing(csr("jane", organisation), signer, CLIENT)
    return {**made, "metadata": {"name": name}, "status": {}}


async def write(api: Api, name: str, subresource: str, condition: Object) -> Object:
    """Add a condition to a request."""
    found = await api.get("certificatesigningrequests", "", name)
    conditions = [*field(found, "status", "conditions", default=()), condition]
    wanted = replaced(found, conditions, "status", "conditions")
    return await api.update(wanted, subresource=subresource)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("held", "approves", "signs"),
    [
        (("get", ""), False, False),
        (("approve", PERSON), True, False),
        (("approve", "kubernetes.io/*"), True, False),
        (("approve", "example.com/*"), False, False),
        (("sign", PERSON), False, True),
        (("approve sign", ""), True, True),
    ],
)
def test_each_signer_has_rights_of_its_own(
    held: tuple[str, str], *, approves: bool, signs: bool
) -> None:
    """Approvals and certificates need the right on the signer as well."""

    async def story(api: Api) -> None:
        verbs, names = held
        reads = rule("get", GROUP, "certificatesigningrequests")
        await api.create(cluster_role("hers", WRITES, reads, rule(verbs, GROUP, "signers", names)))
        await api.create(cluster_role_binding("hers", user_subject("alice")))
        alice = api.acting_as(component_user("alice"))
        await api.create(asked("one"))
        for subresource, verb, allowed in (
            ("approval", "approve", approves),
            ("status", "sign", signs),
        ):
            condition = {**DECIDED, "type": "Approved" if verb == "approve" else "Failed"}
            if allowed:
                written = await write(alice, "one", subresource, condition)
                assert is_true(written, condition["type"])
                continue
            refused = await refusal(write(alice, "one", subresource, condition))
            assert isinstance(refused, Forbidden)
            message = f'user not permitted to {verb} requests with signerName "{PERSON}"'
            assert message in str(refused)

    with Cluster() as cluster:
        cluster.run(story)


def test_no_certificate_makes_an_administrator() -> None:
    """Of the group that may do all there is none; and what is no request is refused."""

    async def story(api: Api) -> None:
        masters = asked("masters", organisation="system:masters")
        refused = await refusal(api.create(masters))
        assert isinstance(refused, Forbidden)
        assert "signer with system:masters group is not allowed" in str(refused)
        await api.create(asked("elsewhere", "example.com/x", "system:masters"))

        broken = asked("broken", "example.com/x")
        begin = "LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0K"
        refused = await refusal(api.create(replaced(broken, begin, "spec", "request")))
        assert isinstance(refused, Invalid)
        assert "spec.request" in str(refused)

    with Cluster() as cluster:
        cluster.run(story)
