"""`make test-all`: runs the suites outside the gate, and keeps their results."""
