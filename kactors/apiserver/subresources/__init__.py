"""The subresources of objects: scale, binding, eviction, token.

``status`` is an update like that of the object, with other rules of its kind.
"""
