"""The workload for which profile-guided optimisation tunes the binary; see train.py."""
