"""gRPC, with threads and with asyncio.

These patches are below the interceptors. An interceptor would change the types of calls and errors, miss existing channels and
servers, and timestamp a failure before gRPC logs it.
"""

from __future__ import annotations

import socket
from collections.abc import Callable
from contextlib import suppress
from contextvars import ContextVar, copy_context
from functools import cache, lru_cache, partial
from inspect import signature, unwrap
from threading import Thread
from types import ModuleType
from typing import Any, Final
from urllib.parse import unquote
from weakref import ref

from flocktime import Timestamp
from flocktime._parsing.addresses import split_address
from flocktime._process.callers import forwarded_in_pairs, text_of
from flocktime.integrations._instrument.wrappers import Function, Patch, require
from flocktime.integrations._shared import messages, own_hosts
from flocktime.integrations._shared.grpc_calls import Intercepted, address_of_peer, answering
from flocktime.integrations._shared.own_hosts import is_own_server
from flocktime.integrations.headers import Received

#: On an asyncio server, the function that timestamps the response of the current call.
_answer: Final[ContextVar[Callable[[Any], None] | None]] = ContextVar("flocktime.grpc_answer", default=None)


def client(module: ModuleType) -> list[Patch]:
    handle_event = _checked(module._handle_event, "event", "state")
    require(module._RPCState((), None, None, None, None), "__dict__", "callbacks", "condition", "trailing_metadata")

    def merge_if_ended(state: Any) -> None:
        if state.callbacks is None and (target := vars(state).pop("flocktime_target", None)):
            _merge(state.trailing_metadata, target)

    def handle_and_merge(event: Any, state: Any, *args: Any, **kwargs: Any) -> Any:
        callbacks = handle_event(event, state, *args, **kwargs)
        merge_if_ended(state)  # gRPC still holds the call's lock, so nobody has seen the end yet
        return callbacks

    def stamping(position: int, start: Function) -> Function:
        def start_with_timestamp(self: Any, *args: Any, **kwargs: Any) -> Any:
            is_positional = len(args) > position
            metadata = _request_metadata(self._target, args[position] if is_positional else kwargs.get("metadata"))
            if metadata is None:
                _check_skipped(self._target)
                return start(self, *args, **kwargs)
            if is_positional:
                args = (*args[:position], metadata, *args[position + 1 :])
            else:
                kwargs["metadata"] = metadata
            call = start(self, *args, **kwargs)
            with suppress(AttributeError):  # another library may have wrapped the call
                state = call[0] if isinstance(call, tuple) else call._state
                with state.condition:
                    state.flocktime_target = self._target
                    merge_if_ended(state)
            return call

        return start_with_timestamp

    def starting(owner: Any, name: str) -> Patch:
        require(owner, "_target")
        position = list(signature(unwrap(getattr(owner, name))).parameters).index("metadata") - 1
        return Patch(owner, name, partial(stamping, position))

    return [
        _replace(module, "_handle_event", handle_and_merge),
        starting(module._UnaryUnaryMultiCallable, "_blocking"),
        starting(module._UnaryUnaryMultiCallable, "future"),
        starting(module._StreamUnaryMultiCallable, "_blocking"),
        starting(module._StreamUnaryMultiCallable, "future"),
        starting(module._UnaryStreamMultiCallable, "__call__"),
        starting(module._SingleThreadedUnaryStreamMultiCallable, "__call__"),
        starting(module._StreamStreamMultiCallable, "__call__"),
    ]


def server(module: ModuleType) -> list[Patch]:
    find = _checked(module._find_method_handler, "rpc_event", "state")
    status, abort = _checked(module._status, "rpc_event", "state"), _checked(module._abort, "state")
    require(module._RPCState(), "__dict__", "context", "trailing_metadata")

    def accept_and_find(rpc_event: Any, state: Any, *args: Any, **kwargs: Any) -> Any:
        state.flocktime_received = state.context.run(_accept, rpc_event.invocation_metadata, rpc_event.call.peer())
        return find(rpc_event, state, *args, **kwargs)

    def answer(state: Any) -> None:
        if received := vars(state).pop("flocktime_received", None):
            state.trailing_metadata = _stamped(state.trailing_metadata, received)

    def answer_with_status(rpc_event: Any, state: Any, *args: Any, **kwargs: Any) -> Any:
        answer(state)
        return status(rpc_event, state, *args, **kwargs)

    def answer_with_error(state: Any, *args: Any, **kwargs: Any) -> Any:
        answer(state)
        return abort(state, *args, **kwargs)

    return [
        _replace(module, "_find_method_handler", accept_and_find),
        _replace(module, "_status", answer_with_status),
        _replace(module, "_abort", answer_with_error),
    ]


def async_client(module: ModuleType) -> list[Patch]:
    core = module.cygrpc
    _checked(module.Call.__init__, "self", "cython_call", "metadata")
    require(core._AioCall, "_channel", "_status", "add_done_callback")

    def merge(reference: Callable[[], Any], target: bytes) -> None:
        if (call := reference()) is not None:
            _merge(call._cython_call._status.trailing_metadata(), target)

    def starting(initialise: Function) -> Function:
        def start(self: Any, cython_call: Any, metadata: Any, *args: Any, **kwargs: Any) -> None:
            target = getattr(cython_call._channel, "target", b"")
            stamped = _request_metadata(target, metadata)
            initialise(self, cython_call, metadata if stamped is None else stamped, *args, **kwargs)
            if stamped is None:
                _check_skipped(target)
            else:
                # gRPC cancels a call that its caller drops, so the callback must not hold the call.
                cython_call.add_done_callback(partial(merge, ref(self), target))

        return start

    if hasattr(core.AioChannel, "target"):
        return [Patch(module.Call, "__init__", starting)]

    # In older versions, a channel hides its target, and only a subclass can have further attributes.
    subclass = type("AioChannel", (core.AioChannel,), {})

    def channel_with_target(target: bytes, *args: Any, **kwargs: Any) -> Any:
        channel = subclass(target, *args, **kwargs)
        channel.target = target
        return channel

    return [Patch(module.Call, "__init__", starting), _replace(core, "AioChannel", channel_with_target)]


def async_server(module: ModuleType) -> list[Patch]:
    core = module.cygrpc
    serve, find = _checked(core._handle_exceptions, "rpc_state", "rpc_coro", "loop"), core._find_method_handler
    fail = _checked(core._send_error_status_from_server, "grpc_call_wrapper", "code", "details", "trailing_metadata")
    require(core._ServicerContext(None, None, None, None), "done", "peer", "trailing_metadata")
    running: dict[object, Received] = {}  # a synchronous handler aborts its call from another context

    async def accept_and_serve(state: Any, coroutine: Any, loop: Any, *args: Any, **kwargs: Any) -> Any:
        context = core._ServicerContext(state, None, None, loop)  # a synchronous handler's context can read less

        def answer(_: Any) -> None:
            if state in running and not context.done():
                context.set_trailing_metadata(_stamped(context.trailing_metadata(), received))

        if received := _accept(context.invocation_metadata(), context.peer()):
            running[state] = received
        _answer.set(answer if received else None)
        try:
            return await serve(state, coroutine, loop, *args, **kwargs)
        finally:
            running.pop(state, None)
            _answer.set(None)

    async def find_answering(*args: Any, **kwargs: Any) -> Any:
        handler, answer = await find(*args, **kwargs), _answer.get()
        return handler if handler is None or answer is None else answering(handler, answer)

    async def answer_with_error(state: Any, code: Any, details: Any, metadata: Any, *args: Any, **kwargs: Any) -> Any:
        if received := running.get(state):
            metadata = _stamped(metadata, received)
        return await fail(state, code, details, metadata, *args, **kwargs)

    return [
        _replace(core, "_handle_exceptions", accept_and_serve),
        _replace(core, "_find_method_handler", find_answering),
        _replace(core, "_send_error_status_from_server", answer_with_error),
    ]


def _replace(module: Any, name: str, replacement: Function) -> Patch:
    """Return the patch for a function of a module, whose replacement calls the original already."""
    return Patch(module, name, lambda _: replacement)


def _check_skipped(target: bytes) -> None:
    for host in _hosts(target):
        if host in own_hosts.skipped:
            _look_up(host)


@cache
def _look_up(host: str) -> None:
    """gRPC does not tell a client the server's address, so resolve the name once more, without delaying the call."""
    arguments = (host, lambda: socket.getaddrinfo(host, None)[0][4])
    with suppress(RuntimeError):  # the interpreter is shutting down
        Thread(target=own_hosts.check_skipped, args=arguments, name="flocktime-lookup", daemon=True).start()


def _checked(function: Any, *parameters: str) -> Any:
    """Return a private function of gRPC, after checking that it still starts with these parameters."""
    if tuple(signature(unwrap(function)).parameters)[: len(parameters)] != parameters:
        raise TypeError(f"{function.__name__} has the unknown signature {signature(function)}")
    return function


def _request_metadata(target: bytes, metadata: Any) -> Any:
    """Return the metadata with a timestamp, or ``None`` if the call must be left alone."""
    if not all(map(is_own_server, _hosts(target))):
        return None
    try:
        pairs = tuple(metadata or ())
    except TypeError:  # gRPC raises its own error
        return None
    with suppress(AttributeError, TypeError, ValueError):
        for value in messages.values_in(pairs):
            if isinstance(value, Intercepted) and Timestamp.from_hex(value).node == messages.clock.node:
                return None
    return _stamped(pairs)


def _stamped(metadata: Any, reply_to: Received | None = None) -> Any:
    try:
        return tuple(messages.with_timestamp(metadata or (), str, reply_to))
    except (AttributeError, LookupError, TypeError):  # gRPC raises its own error for invalid metadata
        return metadata


def _accept(metadata: Any, peer: str | bytes) -> Received | None:
    pairs = metadata or ()
    return messages.accept(messages.values_in(pairs), address_of_peer(text_of(peer)), forwarded_in_pairs(pairs))


def _merge(metadata: Any, target: bytes) -> None:
    # No other layer sees this response, so it must not stay in the context as the latest message.
    copy_context().run(messages.merge_response, messages.values_in(metadata or ()), text_of(target))


@lru_cache(maxsize=1024)
def _hosts(target: bytes) -> tuple[str, ...]:
    """Return the hosts in a target such as ``stock:50051``, ``dns://resolver/stock`` or ``ipv4:10.0.0.1:1,10.0.0.2:1``."""
    addresses = text_of(target)
    scheme, _, path = addresses.partition(":")
    if scheme in {"unix", "unix-abstract", "vsock"}:
        return ("localhost",)
    if path.startswith("//"):
        addresses = path[2:].partition("/")[2]
    elif scheme in {"dns", "ipv4", "ipv6", "xds", "google-c2p"}:
        addresses = path.removeprefix("/")
    return tuple(split_address(address)[0] for address in unquote(addresses.partition("?")[0]).split(","))
