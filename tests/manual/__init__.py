"""Tests of the manual: its links, its commands and its generated pages."""
