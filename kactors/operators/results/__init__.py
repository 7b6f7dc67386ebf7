"""The findings of a campaign, their acceptance and their report."""
