"""``SkewedSource``: a time source with a simulated error, for demonstrations and for tests of real processes."""

from __future__ import annotations

from collections import namedtuple
from datetime import timedelta

from flocktime._common import final
from flocktime._common.arguments import number, seconds_us
from flocktime._common.errors import short_repr
from flocktime._pure.arithmetic import saturated_i64, saturated_u64, wrapped_i64
from flocktime._pure.sources import ManualSource, OwnSource, Source


class _State(namedtuple("_State", ("wall_shift_ns", "raw_shift_ns", "held_ns"), defaults=(0, 0, None))):
    """The changes that were made to a source since its creation."""

    __slots__ = ()
    wall_shift_ns: int
    raw_shift_ns: int
    held_ns: tuple[int, int] | None  # wall and raw time of a frozen source


@final
class SkewedSource(OwnSource):
    """A time source that simulates clock skew by adding a constant offset and a rate error to a base source.

    The rate error accumulates from the moment the source is created. It also affects the simulated oscillator (``raw_ns``), so
    a flock on this source measures the rate error. Monotonic time comes unchanged from the base source. All methods are
    thread-safe.

    Args:
        offset: The constant error, in seconds or as a ``timedelta``, at most 100 years. A positive offset means ahead.
        ppm: The rate error, in microseconds per second of the base source, from -1,000,000 to 1,000,000.
        source: The base source, a ``ManualSource`` or another ``SkewedSource``. The default is the OS clock.

    >>> true = ManualSource(start_us=1_000_000)
    >>> wrong = SkewedSource(offset=0.25, ppm=100, source=true)
    >>> true.advance(1_000_000)
    >>> wrong() - true()
    250100000
    """

    __slots__ = ("_base", "_offset_ns", "_ppm", "_start_raw_ns", "_start_wall_ns", "_state")
    __module__ = "flocktime.testing"

    def __init__(
        self,
        offset: float | timedelta = 0.0,
        ppm: float = 0.0,
        *,
        source: ManualSource | SkewedSource | None = None,
    ) -> None:
        if not abs(number("ppm", ppm)) <= 1_000_000:  # Unlike ``>``, this form also rejects NaN.
            raise ValueError(f"ppm must be from -1000000 to 1000000, got {short_repr(ppm)}")
        self._offset_ns = seconds_us("offset", offset, negative=True) * 1000
        self._ppm = float(ppm)
        self._base = Source(source)
        if not self._base.rereadable:
            raise TypeError("source must be None, a ManualSource or a SkewedSource")
        self._start_wall_ns, self._start_raw_ns = self._base.wall_ns(), self._base.raw_ns()
        self._state = _State()  # Readers need no lock, because writers replace this tuple as a whole.
        super().__init__(moved_by_hand=self._base.moved_by_hand)

    def __call__(self) -> int:
        state = self._state
        return self._running_wall_ns(state) if state.held_ns is None else state.held_ns[0]

    def monotonic_ns(self) -> int:
        """Return the monotonic time of the base source, in nanoseconds."""
        return self._base.monotonic_ns()

    def raw_ns(self) -> int:
        """Return the simulated oscillator's time in nanoseconds. The rate error, ``step`` and ``freeze`` all affect it."""
        state = self._state
        return self._running_raw_ns(state) if state.held_ns is None else state.held_ns[1]

    def step(self, seconds: float | timedelta) -> None:
        """Make both the wall time and the oscillator (``raw_ns``) jump, as when a virtual machine migrates.

        Args:
            seconds: The size of the jump, in seconds or as a ``timedelta``. A negative value jumps backwards.

        Raises:
            ValueError: The jump is more than 100 years.
        """
        by_ns = seconds_us("seconds", seconds, negative=True) * 1000
        self._move(by_ns, by_ns)

    def set_wall(self, seconds: float | timedelta) -> None:
        """Shift the wall time but not the oscillator (``raw_ns``), as when an operator sets the OS clock.

        Args:
            seconds: The amount to shift by, in seconds or as a ``timedelta``. A negative value shifts backwards.

        Raises:
            ValueError: The shift is more than 100 years.
        """
        self._move(seconds_us("seconds", seconds, negative=True) * 1000, 0)

    def _move(self, wall_ns: int, raw_ns: int) -> None:
        with self._lock:
            wall_shift, raw_shift, held = self._state
            if held is not None:
                held = (saturated_i64(held[0] + wall_ns), saturated_u64(held[1] + raw_ns))
            self._state = _State(saturated_i64(wall_shift + wall_ns), saturated_i64(raw_shift + raw_ns), held)

    def freeze(self) -> None:
        """Stop both the wall time and the oscillator (``raw_ns``) until ``thaw``, as in a paused virtual machine."""
        with self._lock:
            state = self._state
            if state.held_ns is None:
                self._state = state._replace(held_ns=(self._running_wall_ns(state), self._running_raw_ns(state)))

    def thaw(self) -> None:
        """Resume from where ``freeze`` stopped the source. The source stays behind by the time that it spent frozen."""
        with self._lock:
            wall_shift, raw_shift, held = self._state
            if held is not None:
                lost_wall = saturated_i64(self._running_wall_ns(self._state) - held[0])
                lost_raw = wrapped_i64(self._running_raw_ns(self._state) - held[1])
                self._state = _State(saturated_i64(wall_shift - lost_wall), saturated_i64(raw_shift - lost_raw), None)

    @property
    def frozen(self) -> bool:
        """Whether the source is currently stopped by ``freeze``."""
        return self._state.held_ns is not None

    def _running_wall_ns(self, state: _State) -> int:
        base = self._base.wall_ns()
        drift = saturated_i64(int(saturated_i64(base - self._start_wall_ns) * self._ppm * 1e-6))
        return saturated_i64(saturated_i64(saturated_i64(base + self._offset_ns) + drift) + state.wall_shift_ns)

    def _running_raw_ns(self, state: _State) -> int:
        base = self._base.raw_ns()
        drift = saturated_i64(int(wrapped_i64(base - self._start_raw_ns) * self._ppm * 1e-6))
        return saturated_u64(saturated_u64(base + drift) + state.raw_shift_ns)

    def __repr__(self) -> str:
        return f"<flocktime.SkewedSource offset={self._offset_ns // 1000} us, ppm={self._ppm!r}>"
