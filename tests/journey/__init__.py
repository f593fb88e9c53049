"""What a newcomer does with one demo, on the command line and in a browser."""
