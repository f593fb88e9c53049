"""Measures Rialto and its peers in turn on one machine; `measure.py` is the command."""
