"""TRANSITION."""

from kactors.runtime.statements import exception_fields as exception_fields
