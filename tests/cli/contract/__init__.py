"""The promises that all commands share."""
