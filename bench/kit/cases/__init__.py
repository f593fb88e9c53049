"""The benchmark cases. Each returns, by name of what it measured, one row per repetition."""
