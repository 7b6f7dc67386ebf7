"""The meter ``live``: drives a running cluster over HTTPS, as any other client would."""
