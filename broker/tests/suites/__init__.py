"""Runs client libraries' own test suites against the broker: see docs/internals/testing.md."""
