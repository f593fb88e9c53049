"""The benchmark of a fleet with two gateway machines and many hosts."""
