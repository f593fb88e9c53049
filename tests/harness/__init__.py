"""Processes and federations for the tests of the whole system."""
