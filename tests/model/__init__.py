"""Generated combinations of features against real processes; see docs/model-test.md."""
