"""`make test`: runs the gate's suites side by side, and reports where the time went."""
