"""Helpers for code that lives in a process: waiting, logging, signals, forks and shutdown. They import no backend."""
