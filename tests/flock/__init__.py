"""Flocks: members in one process, in several processes, on real networks and in the simulator."""
