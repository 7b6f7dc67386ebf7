"""Conversion of objects between the version of a request and the stored one.

Versions of built-in kinds are converted by functions, those of custom kinds by pruning, or by the
webhook of their CustomResourceDefinition.

Source: ``pkg/apiserver/conversion`` of k8s.io/apiextensions-apiserver.
"""

from collections.abc import Callable, Sequence
from typing import Final

from kactors.api.errors import InternalError
from kactors.api.meta import annotations_of, labels_of
from kactors.api.objects import Object, field
from kactors.api.resource import Conversion, Resource
from kactors.apiserver.webhook_client import ResolveService, WebhookFailed, ask
from kactors.interpreter import classes

_TIMEOUT_SECONDS: Final = 30


@classes.frozen
class Converter:
    """Converts the objects of one resource.

    Attributes:
        resource: the resource in the version of the request.
        conversion: the functions or the webhook that convert it.
        uid: returns a new UID for a conversion review.
        resolve: connects to a webhook behind a Service.
    """

    resource: Resource
    conversion: Conversion
    uid: Callable[[], str]
    resolve: ResolveService

    async def to_stored(self, obj: Object) -> Object:
        """Convert an object from the version of the request to the stored version.

        Raises:
            InternalError: the conversion webhook failed.
        """
        (converted,) = await self.reviewed([obj], self.conversion.stored.api_version)
        return self.conversion.to_stored(converted)

    async def from_stored(self, objects: Sequence[Object]) -> list[Object]:
        """Convert objects from the stored version to the version of the request.

        Raises:
            InternalError: the conversion webhook failed.
        """
        if (structure := self.resource.structure) is not None:
            objects = [structure.decoded(obj) for obj in objects]
        converted = await self.reviewed(objects, self.resource.api_version)
        return [self.conversion.from_stored(obj) for obj in converted]

    async def reviewed(self, objects: Sequence[Object], version: str) -> Sequence[Object]:
        """Convert objects with the webhook; return them unchanged if there is none.

        Raises:
            InternalError: the conversion webhook failed.
        """
        config = self.conversion.webhook
        others = [obj for obj in objects if obj.get("apiVersion") != version]
        if config is None or not others:
            return objects
        request = {"uid": self.uid(), "desiredAPIVersion": version, "objects": others}
        review = {
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "ConversionReview",
            "request": request,
        }
        named = f"{self.resource.group}/{self.resource.version}, Kind={self.resource.kind}"
        try:
            response = await ask(config, review, resolve=self.resolve, timeout_s=_TIMEOUT_SECONDS)
            converted = iter(_checked(response, others, version))
        except WebhookFailed as problem:
            raise InternalError(f"conversion webhook for {named} failed: {problem}") from problem
        return [obj if obj.get("apiVersion") == version else next(converted) for obj in objects]


def _checked(response: Object, asked: Sequence[Object], version: str) -> list[Object]:
    """Return the objects in a webhook's response.

    Of the metadata, only labels and annotations are taken from the response.

    Raises:
        WebhookFailed: the conversion failed, or the response has a wrong number or version of
            objects.
    """
    if field(response, "result", "status") != "Success":
        raise WebhookFailed(field(response, "result", "message", default="no reason was given"))
    converted = response.get("convertedObjects") or []
    if len(converted) != len(asked):
        raise WebhookFailed(f"{len(asked)} objects were sent, {len(converted)} came back")
    objects = []
    for obj, old in zip(converted, asked, strict=True):
        if not isinstance(obj, dict) or obj.get("apiVersion") != version:
            raise WebhookFailed(f"an object is not of the version {version}")
        meta = {key: value for key, value in old["metadata"].items() if key not in _CHANGEABLE}
        for key, values in (("labels", labels_of(obj)), ("annotations", annotations_of(obj))):
            if values:
                meta[key] = dict(values)
        objects.append({**obj, "kind": old.get("kind"), "metadata": meta})
    return objects


_CHANGEABLE: Final = ("labels", "annotations")
