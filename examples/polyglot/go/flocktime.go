// Package flocktime is a hybrid logical clock for Go services that exchange HTTP messages with Python services.
//
// Copy this file into your service. It needs only the standard library, and implements flocktime's docs/reference/wire-format.md.
// Use one Clock for the server, the client and the logger:
//
//	clock := flocktime.NewClock(flocktime.DefaultPolicy)
//	slog.SetDefault(slog.New(clock.LogHandler(slog.NewJSONHandler(os.Stdout, nil))))
//	client := &http.Client{Transport: clock.Transport(nil)}
//	http.ListenAndServe(address, clock.Middleware(mux))
//
// HAZARD: the header is not signed. Remove it at the edge of your network, and call other hosts with a plain client.
//
// SPDX-License-Identifier: Apache-2.0
package flocktime

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"time"
)

// Name is the name of the HTTP header and of the field in log lines.
const Name = "flocktime"

const (
	maxEpoch      = 1<<16 - 1
	maxPhysicalUS = 1<<52 - 1
	maxLogical    = 1<<12 - 1
	maxNode       = 1<<48 - 1

	dayUS = 86_400_000_000
	// The horizon is a day before the end of the range, so that a carry never reaches the epoch.
	horizonUS = maxPhysicalUS - dayUS

	maxEpochsToCatchUp = 1440
	epochInterval      = time.Minute
	reportInterval     = 10 * time.Second
)

// Timestamps

// State is a timestamp without its node id.
type State struct {
	Epoch      int64 // 0 to 65,535
	PhysicalUS int64 // microseconds since 1970, 0 to 2^52-1
	Logical    int64 // 0 to 4,095
}

func (s State) compare(other State) int {
	return cmp.Or(
		cmp.Compare(s.Epoch, other.Epoch),
		cmp.Compare(s.PhysicalUS, other.PhysicalUS),
		cmp.Compare(s.Logical, other.Logical),
	)
}

// Timestamp is the time of an event. An effect has a greater timestamp than its cause.
type Timestamp struct {
	State
	Node int64 // the id of the clock that issued it, 0 to 2^48-1
}

// Compare returns -1, 0 or +1 if t is less than, equal to or greater than other.
func (t Timestamp) Compare(other Timestamp) int {
	return cmp.Or(t.compare(other.State), cmp.Compare(t.Node, other.Node))
}

const timeLayout = "2006-01-02T15:04:05.000000Z"

var (
	hexForm  = regexp.MustCompile(`^([0-9a-f]{4})([0-9a-f]{13})([0-9a-f]{3})([0-9a-f]{12})$`)
	textForm = regexp.MustCompile(`^(\d{5})_(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}Z)_(\d{4})_([0-9a-f]{12})$`)
)

// Hex returns the form for headers: 32 hexadecimal digits.
func (t Timestamp) Hex() string {
	return fmt.Sprintf("%04x%013x%03x%012x", t.Epoch, t.PhysicalUS, t.Logical, t.Node)
}

// String returns the text form, for log lines. Texts sort like their timestamps.
func (t Timestamp) String() string {
	instant := time.UnixMicro(t.PhysicalUS).UTC().Format(timeLayout)
	return fmt.Sprintf("%05d_%s_%04d_%012x", t.Epoch, instant, t.Logical, t.Node)
}

// ParseHex is the inverse of Timestamp.Hex.
func ParseHex(text string) (Timestamp, error) {
	fields := hexForm.FindStringSubmatch(text)
	if fields == nil {
		return Timestamp{}, fmt.Errorf("invalid timestamp %.64q: expected 32 lower-case hexadecimal digits", text)
	}
	state := State{number(fields[1], 16), number(fields[2], 16), number(fields[3], 16)}
	return Timestamp{state, number(fields[4], 16)}, nil
}

// Parse is the inverse of Timestamp.String.
func Parse(text string) (Timestamp, error) {
	fields := textForm.FindStringSubmatch(text)
	if fields == nil {
		return Timestamp{}, fmt.Errorf("invalid timestamp %.64q: expected a text such as %s", text, Timestamp{})
	}
	instant, err := time.Parse(timeLayout, fields[2])
	if err != nil {
		return Timestamp{}, fmt.Errorf("invalid timestamp %q: %w", text, err)
	}
	state := State{number(fields[1], 10), instant.UnixMicro(), number(fields[3], 10)}
	if state.Epoch > maxEpoch || state.Logical > maxLogical || state.PhysicalUS < 0 || state.PhysicalUS > maxPhysicalUS {
		return Timestamp{}, fmt.Errorf("invalid timestamp %q: the epoch, time or counter is out of range", text)
	}
	return Timestamp{state, number(fields[4], 16)}, nil
}

// number converts digits that a pattern has matched, so it cannot fail.
func number(digits string, base int) int64 {
	value, _ := strconv.ParseInt(digits, base, 64)
	return value
}

// MarshalText makes encoding/json write the text form.
func (t Timestamp) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

// UnmarshalText makes encoding/json read the text form.
func (t *Timestamp) UnmarshalText(text []byte) (err error) {
	*t, err = Parse(string(text))
	return err
}

// The rules of a clock, as pure functions

// Action is what a clock does with a suspicious timestamp.
type Action string

const (
	Reject Action = "reject" // return an error; the zero Action does the same
	Adopt  Action = "adopt"  // merge the timestamp anyway
	Ignore Action = "ignore" // only for drift: issue a timestamp without merging
	Clamp  Action = "clamp"  // only for drift: merge the latest time that is within the limit
)

// NoDriftLimit is the MaxDrift of a clock that accepts timestamps however far ahead they are.
const NoDriftLimit time.Duration = math.MaxInt64

// Policy decides which timestamps a clock merges.
type Policy struct {
	MaxDrift    time.Duration // how far a received timestamp may be ahead of this host's time
	OnDrift     Action        // for a timestamp beyond MaxDrift
	OnCollision Action        // for a timestamp of another clock with the same node id
}

// DefaultPolicy is the same as the default in Python.
var DefaultPolicy = Policy{MaxDrift: 500 * time.Millisecond, OnDrift: Reject, OnCollision: Reject}

// DriftError refuses a timestamp that is too far ahead.
type DriftError struct{ OffsetUS, LimitUS int64 }

func (e DriftError) Error() string {
	return fmt.Sprintf("the timestamp is %d us ahead, and the limit is %d us; check the clocks of both hosts", e.OffsetUS, e.LimitUS)
}

// EpochError refuses an epoch. Why is "jump", "too soon" or "top".
type EpochError struct {
	Why      string
	Proposed int64
}

func (e EpochError) Error() string {
	return fmt.Sprintf("epoch %d is refused (%s); the epoch rises by one step a minute, up to %d", e.Proposed, e.Why, maxEpoch)
}

// ErrCollision refuses a timestamp of another clock with the same node id.
var ErrCollision = errors.New("another clock has the same node id; restart one of the two services")

// A gate limits how fast received timestamps raise the epoch.
type gate string

const (
	gateOpen gate = "open" // by any number
	gateStep gate = "step" // by one
	gateShut gate = "shut" // not at all
)

func tick(state State, reading int64) State {
	switch {
	case reading > state.PhysicalUS:
		return State{state.Epoch, reading, 0}
	case state.Logical == maxLogical:
		return State{state.Epoch, state.PhysicalUS + 1, 0}
	default:
		return State{state.Epoch, state.PhysicalUS, state.Logical + 1}
	}
}

// receive returns the next state, and the name of the exception that the policy has made, if any.
func receive(own, remote Timestamp, reading int64, gate gate, policy Policy) (next State, counted string, err error) {
	if remote.Epoch < own.Epoch {
		return tick(own.State, reading), "", nil
	}

	offset, limit := remote.PhysicalUS-reading, policy.MaxDrift.Microseconds()
	if remote.PhysicalUS > horizonUS {
		return own.State, "", DriftError{offset, min(limit, horizonUS-reading)}
	}
	if offset > limit {
		switch policy.OnDrift {
		case Ignore:
			return tick(own.State, reading), "ignored", nil
		case Clamp:
			remote.State, counted = State{remote.Epoch, reading + limit, 0}, "clamped"
		case Adopt:
			counted = "adopted_beyond_limit"
		default:
			return own.State, "", DriftError{offset, limit}
		}
	}

	steps := remote.Epoch - own.Epoch
	if steps > 1 && gate != gateOpen {
		return own.State, "", EpochError{"jump", remote.Epoch}
	}
	if steps == 1 && gate == gateShut {
		return own.State, "", EpochError{"too soon", remote.Epoch}
	}

	if remote.compare(own.State) <= 0 {
		return tick(own.State, reading), counted, nil
	}
	if remote.Node == own.Node {
		if policy.OnCollision != Adopt {
			return own.State, "", ErrCollision
		}
		counted = "collisions_adopted"
	}
	return tick(remote.State, reading), counted, nil
}

// shouldCatchUp reports whether a timestamp with a refused epoch is plausible enough to move one epoch towards it.
func shouldCatchUp(own, remote Timestamp, reading int64) bool {
	steps := remote.Epoch - own.Epoch
	return remote.Node != own.Node && steps >= 2 && steps <= maxEpochsToCatchUp && reading-remote.PhysicalUS <= dayUS
}

func advanceEpoch(state State, reading int64) (State, error) {
	if state.Epoch == maxEpoch {
		return state, EpochError{"top", maxEpoch + 1}
	}
	return tick(State{state.Epoch + 1, reading, 0}, reading), nil
}

func reset(state State, reading int64) State {
	return tick(State{state.Epoch, reading, 0}, reading)
}

// The clock

// Clock issues and merges timestamps. It is safe for concurrent use. Create it with NewClock.
type Clock struct {
	policy Policy
	now    func() time.Time // Its result contains the monotonic time too, which Before uses.

	mu         sync.Mutex // guards the fields below
	last       Timestamp
	shutUntil  time.Time
	quietUntil time.Time
	suppressed int
}

// NewClock returns a clock with a random node id.
func NewClock(policy Policy) *Clock {
	return &Clock{policy: policy, now: time.Now, last: Timestamp{Node: rand.Int64N(maxNode + 1)}}
}

func (c *Clock) reading() int64 { return min(max(c.now().UnixMicro(), 0), horizonUS) }

// Now returns a timestamp that is greater than all that the clock has issued or merged.
func (c *Clock) Now() Timestamp {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last.State = tick(c.last.State, c.reading())
	return c.last
}

// Update merges a received timestamp and returns a new one. The error is a DriftError, an EpochError or ErrCollision.
func (c *Clock) Update(remote Timestamp) (Timestamp, error) {
	issued, _, err := c.update(remote)
	return issued, err
}

func (c *Clock) update(remote Timestamp) (issued Timestamp, counted string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	reading := c.reading()
	counted, err = c.merge(remote, reading)
	if err == nil {
		return c.last, counted, nil
	}
	if errors.As(err, new(EpochError)) && shouldCatchUp(c.last, remote, reading) {
		// A shut gate refuses this step too. The caller gets the first error in both cases.
		_, _ = c.merge(Timestamp{State{Epoch: c.last.Epoch + 1}, remote.Node}, reading)
	}
	return Timestamp{}, "", err
}

// merge applies receive to the clock, and operates the gate. The caller holds the lock.
func (c *Clock) merge(remote Timestamp, reading int64) (counted string, err error) {
	gate := gateStep
	if c.last.State == (State{}) && remote.Epoch <= maxEpochsToCatchUp {
		gate = gateOpen
	} else if c.now().Before(c.shutUntil) {
		gate = gateShut
	}
	next, counted, err := receive(c.last, remote, reading, gate, c.policy)
	if next.Epoch > c.last.Epoch && gate != gateOpen {
		c.shutUntil = c.now().Add(epochInterval)
	}
	c.last.State = next
	return counted, err
}

// AdvanceEpoch starts the next epoch at this host's time. All services that hear from this one follow it.
func (c *Clock) AdvanceEpoch() (Timestamp, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next, err := advanceEpoch(c.last.State, c.reading())
	if err != nil {
		return Timestamp{}, err
	}
	c.last.State = next
	return c.last, nil
}

// Reset sets the clock back to this host's time, with a new node id. Later timestamps may be less than earlier ones.
func (c *Clock) Reset() Timestamp {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = Timestamp{reset(c.last.State, c.reading()), rand.Int64N(maxNode + 1)}
	return c.last
}

// HTTP

// Inject sets the header of a message to a new timestamp.
func (c *Clock) Inject(header http.Header) { header.Set(Name, c.Now().Hex()) }

// Extract merges the timestamp of a message, and returns a new timestamp whatever the header contains.
// If the header is malformed, repeated or refused, it logs a warning that names the sender to slog.Default.
func (c *Clock) Extract(header http.Header, sender string) Timestamp {
	values := header.Values(Name)
	if len(values) == 0 {
		return c.Now()
	}
	issued, err := c.mergeHeader(values)
	if err != nil {
		c.report(sender, err)
		return c.Now()
	}
	return issued
}

func (c *Clock) mergeHeader(values []string) (Timestamp, error) {
	if len(values) > 1 {
		return Timestamp{}, fmt.Errorf("the header appears %d times instead of once", len(values))
	}
	remote, err := ParseHex(values[0])
	if err != nil {
		return Timestamp{}, err
	}
	issued, counted, err := c.update(remote)
	if counted == "ignored" || counted == "clamped" {
		err = fmt.Errorf("the timestamp is more than %s ahead, and was %s", c.policy.MaxDrift, counted)
	}
	return issued, err
}

// report logs at most one warning in each reportInterval, with the number of warnings suppressed before it.
func (c *Clock) report(sender string, err error) {
	c.mu.Lock()
	now, suppressed := c.now(), c.suppressed
	if now.Before(c.quietUntil) {
		c.suppressed++
		c.mu.Unlock()
		return
	}
	c.quietUntil, c.suppressed = now.Add(reportInterval), 0
	c.mu.Unlock() // The logger may ask this clock for a timestamp.
	slog.Warn("flocktime refused a timestamp, so events may be out of order", "sender", sender, "error", err, "suppressed", suppressed)
}

// Middleware merges the timestamp of each request, and stamps each response when its headers are written.
// Make it the outermost middleware, so that the responses of the others have a timestamp too.
func (c *Clock) Middleware(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c.Extract(r.Header, r.RemoteAddr)
		writer := &stampingWriter{ResponseWriter: w, clock: c}
		next.ServeHTTP(writer, r)
		writer.stamp() // If the handler has written nothing, net/http writes the headers after this.
	})
}

// stampingWriter adds the timestamp before each call that can write the headers.
type stampingWriter struct {
	http.ResponseWriter
	clock *Clock
	done  bool
}

func (w *stampingWriter) stamp() {
	if !w.done {
		w.done = true
		w.clock.Inject(w.Header())
	}
}

func (w *stampingWriter) WriteHeader(status int) {
	// An informational response, such as 103 Early Hints, is followed by the real one.
	if status >= http.StatusOK || status == http.StatusSwitchingProtocols {
		w.stamp()
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *stampingWriter) Write(data []byte) (int, error) {
	w.stamp()
	return w.ResponseWriter.Write(data)
}

// Flush implements http.Flusher, which cannot return an error.
func (w *stampingWriter) Flush() { _ = w.FlushError() }

// FlushError is what http.ResponseController calls.
func (w *stampingWriter) FlushError() error {
	w.stamp()
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Hijack implements http.Hijacker, for WebSocket libraries. What the handler then writes gets no timestamp.
func (w *stampingWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	connection, buffer, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err == nil {
		w.done = true
	}
	return connection, buffer, err
}

// Unwrap lets http.ResponseController reach deadlines and the other features of the original writer.
func (w *stampingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Transport stamps each request, and merges the timestamp of each response. A nil next means http.DefaultTransport.
func (c *Clock) Transport(next http.RoundTripper) http.RoundTripper {
	if next == nil {
		next = http.DefaultTransport
	}
	return transport{c, next}
}

type transport struct {
	clock *Clock
	next  http.RoundTripper
}

func (t transport) RoundTrip(request *http.Request) (*http.Response, error) {
	request = request.Clone(request.Context()) // A RoundTripper must not change the caller's request.
	if request.Header == nil {
		request.Header = http.Header{}
	}
	t.clock.Inject(request.Header)
	response, err := t.next.RoundTrip(request)
	if err == nil {
		t.clock.Extract(response.Header, request.URL.Host)
	}
	return response, err
}

// CloseIdleConnections keeps the method of the same name of http.Client working.
func (t transport) CloseIdleConnections() {
	(&http.Client{Transport: t.next}).CloseIdleConnections()
}

// Logs

// LogHandler adds a new timestamp in text form to each record, as the top-level field "flocktime".
// Wrap a handler of your own: slog.SetDefault deadlocks with any wrapper around the built-in default handler.
func (c *Clock) LogHandler(next slog.Handler) slog.Handler { return logHandler{clock: c, next: next} }

type logHandler struct {
	clock *Clock
	next  slog.Handler
	// The calls since the first WithGroup. They are applied after the timestamp, which would otherwise be inside the group.
	deferred []func(slog.Handler) slog.Handler
}

func (h logHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.next.Enabled(ctx, level)
}

func (h logHandler) Handle(ctx context.Context, record slog.Record) error {
	next := h.next.WithAttrs([]slog.Attr{slog.String(Name, h.clock.Now().String())})
	for _, apply := range h.deferred {
		next = apply(next)
	}
	return next.Handle(ctx, record)
}

func (h logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	if len(h.deferred) == 0 {
		h.next = h.next.WithAttrs(attrs)
		return h
	}
	// A handler owns the slice that it is given, so each call gets a copy.
	return h.with(func(next slog.Handler) slog.Handler { return next.WithAttrs(slices.Clone(attrs)) })
}

func (h logHandler) WithGroup(name string) slog.Handler {
	return h.with(func(next slog.Handler) slog.Handler { return next.WithGroup(name) })
}

func (h logHandler) with(call func(slog.Handler) slog.Handler) slog.Handler {
	h.deferred = append(slices.Clip(h.deferred), call)
	return h
}
