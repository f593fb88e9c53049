"""The differential suite: what works directly works through two gateways."""
