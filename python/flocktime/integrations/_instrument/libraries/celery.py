"""Celery. The hooks are shared with ``connect``, and install themselves only once, so these functions return no patches."""

from __future__ import annotations

from types import ModuleType

from flocktime.integrations._instrument.wrappers import Patch
from flocktime.integrations._shared import celery_results, celery_tasks


def signals(module: ModuleType) -> list[Patch]:
    celery_tasks.connect_signals(module)
    return []


def task(module: ModuleType) -> list[Patch]:
    celery_tasks.wrap_task(module.Task)
    return []


def backend(module: ModuleType) -> list[Patch]:
    celery_results.wrap_backend(module.Backend)
    return []


def rpc_backend(module: ModuleType) -> list[Patch]:
    celery_results.wrap_rpc_backend(module.RPCBackend)
    return []


def redis_backend(module: ModuleType) -> list[Patch]:
    celery_results.wrap_redis_backend(module.RedisBackend)
    return []
