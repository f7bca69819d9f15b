"""Tests of the recipes for task queues."""

# pytest: slow
