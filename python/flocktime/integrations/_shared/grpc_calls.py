"""Helpers for gRPC calls, which both the interceptors and ``instrument`` use."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from typing import Any, Final
from urllib.parse import unquote

import grpc

from flocktime._parsing.addresses import split_address

#: By whether the requests and the responses are streams: the attribute of a handler, and the function that makes such a handler.
_KINDS: Final = {
    (False, False): ("unary_unary", grpc.unary_unary_rpc_method_handler),
    (False, True): ("unary_stream", grpc.unary_stream_rpc_method_handler),
    (True, False): ("stream_unary", grpc.stream_unary_rpc_method_handler),
    (True, True): ("stream_stream", grpc.stream_stream_rpc_method_handler),
}


class Intercepted(str):
    """The header from one of our interceptors. That interceptor also merges the response, so ``instrument`` need not."""

    __slots__ = ()


def address_of_peer(peer: str) -> str:
    """Return the IP address in a peer such as ``ipv6:%5B::1%5D:50051``. Other kinds of peers are returned unchanged."""
    scheme, _, address = peer.partition(":")
    return split_address(unquote(address))[0] if scheme in {"ipv4", "ipv6"} else peer


def refusing(handler: Any, *, is_async: bool) -> Any:
    """Return a handler of the same kind that fails with the status ``UNAVAILABLE``."""
    _, make = _KINDS[bool(handler.request_streaming), bool(handler.response_streaming)]
    return make(_refuse_async if is_async else _refuse)


def answering(handler: Any, answer: Callable[[Any], None], admit: Callable[[Any], bool] = lambda _: True) -> Any:
    """Wrap a handler, which may be synchronous or asynchronous.

    Args:
        handler: the application's handler.
        answer: is called with the context when the handler has ended.
        admit: is called with the context first. If it returns false, the call fails with the status ``UNAVAILABLE``.
    """

    def unary(request: Any, context: Any) -> Any:
        if not admit(context):
            return _refuse(request, context)
        try:
            return handle(request, context)
        finally:
            answer(context)

    def stream(request: Any, context: Any) -> Any:
        if not admit(context):
            _refuse(request, context)
            return
        try:
            yield from handle(request, context)
        finally:
            answer(context)

    async def async_unary(request: Any, context: Any) -> Any:
        if not admit(context):
            return await _refuse(request, context)
        try:
            return await handle(request, context)
        finally:
            answer(context)

    async def async_stream(request: Any, context: Any) -> Any:
        if not admit(context):
            await _refuse(request, context)
            return
        try:
            async for response in handle(request, context):
                yield response
        finally:
            answer(context)

    kind, make = _KINDS[bool(handler.request_streaming), bool(handler.response_streaming)]
    handle = getattr(handler, kind)
    wrapper: Callable[..., Any]
    if inspect.isasyncgenfunction(handle):
        wrapper = async_stream
    elif inspect.iscoroutinefunction(handle):
        wrapper = async_unary
    elif not handler.response_streaming:
        wrapper = unary
    elif getattr(handle, "experimental_non_blocking", False):
        wrapper = _non_blocking(handle, stream, answer, admit)
    else:
        wrapper = stream
    if (pool := getattr(handle, "experimental_thread_pool", None)) is not None:
        vars(wrapper)["experimental_thread_pool"] = pool  # gRPC runs the handler there
    return make(wrapper, handler.request_deserializer, handler.response_serializer)


def _non_blocking(
    handle: Any, stream: Callable[[Any, Any], Any], answer: Callable[[Any], None], admit: Callable[[Any], bool]
) -> Callable[..., Any]:
    """Wrap a handler that sends its responses through a callback, so that an open stream holds no thread.

    The standard health service is such a handler. It ends its stream by sending ``None``.
    """

    def wrapper(request: Any, context: Any, send: Callable[[Any], None] | None = None) -> Any:
        if send is None:  # a server for asyncio passes no callback
            return stream(request, context)
        if not admit(context):
            return _refuse(request, context)

        def send_and_answer(response: Any) -> None:
            try:
                if response is None:
                    answer(context)
            finally:
                send(response)

        try:
            return handle(request, context, send_and_answer)
        except BaseException:
            answer(context)
            raise

    vars(wrapper)["experimental_non_blocking"] = True
    return wrapper


def _refuse(_: Any, context: Any) -> Any:
    return context.abort(grpc.StatusCode.UNAVAILABLE, "the server's clock is temporarily unable to issue timestamps")


async def _refuse_async(request: Any, context: Any) -> None:
    await _refuse(request, context)
