"""`rialto demo` itself, and the features whose tests change or break a whole demo."""
