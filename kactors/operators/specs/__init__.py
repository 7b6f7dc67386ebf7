"""The part of a campaign that changes the specs of an operator's samples."""
