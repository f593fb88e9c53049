"""Federations that are set up by hand: joining, restarts, certificates, grants and upgrades."""
