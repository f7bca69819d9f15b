package flocktime

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

const nowUS = 1_767_225_600_000_000

// A row is a test vector. A value that is null or absent is the empty string.
type row map[string]string

func (r row) int(key string) int64 { return number(r[key], 10) }

func (r row) timestamp(prefix, node string) Timestamp {
	return Timestamp{State{r.int(prefix + "epoch"), r.int(prefix + "physical_us"), r.int(prefix + "logical")}, r.int(node)}
}

func vectors(t *testing.T, name string) (rows []row) {
	t.Helper()
	data, err := os.ReadFile("../../../tests/vectors/" + name)
	must(t, err)
	must(t, json.Unmarshal(data, &rows))
	if len(rows) == 0 {
		t.Fatal(name, "has no rows")
	}
	return rows
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// manualClock returns a clock whose time moves only if the test changes it.
func manualClock() (*Clock, *time.Time) {
	clock, now := NewClock(DefaultPolicy), time.UnixMicro(nowUS)
	clock.now = func() time.Time { return now }
	return clock, &now
}

func ahead(epoch, offsetUS int64) Timestamp { return Timestamp{State{epoch, nowUS + offsetUS, 0}, 7} }

func captureLog(t *testing.T, clock *Clock) *bytes.Buffer {
	lines, before := new(bytes.Buffer), slog.Default()
	slog.SetDefault(slog.New(clock.LogHandler(slog.NewJSONHandler(lines, nil))))
	t.Cleanup(func() { slog.SetDefault(before) })
	return lines
}

// Each rule gives the state or the error of its row.
func TestMergeVectors(t *testing.T) {
	for _, r := range vectors(t, "merge.json") {
		own, reading := r.timestamp("state_", "node"), r.int("reading_us")
		var next State
		var counted string
		var err error
		switch r["rule"] {
		case "tick":
			next = tick(own.State, reading)
		case "reset":
			next = reset(own.State, reading)
		case "advance_epoch":
			next, err = advanceEpoch(own.State, reading)
		case "receive":
			policy := Policy{NoDriftLimit, Action(r["on_drift"]), Action(r["on_collision"])}
			if r["max_drift_us"] != "" {
				policy.MaxDrift = time.Duration(r.int("max_drift_us")) * time.Microsecond
			}
			next, counted, err = receive(own, r.timestamp("remote_", "remote_node"), reading, gate(r["gate"]), policy)
		default:
			t.Fatal("unknown rule", r["rule"])
		}
		want := own.State
		if r["error"] == "" {
			want = r.timestamp("", "node").State
		}
		equal(t, r["name"], next, want)
		equal(t, r["name"], counted, r["counted"])
		equal(t, r["name"], err, map[string]error{
			"drift":     DriftError{r.int("offset_us"), r.int("limit_us")},
			"epoch":     EpochError{r["why"], r.int("proposed")},
			"collision": ErrCollision,
		}[r["error"]])
	}
}

// Each timestamp is written as in its row, and is read back.
func TestTimestampVectors(t *testing.T) {
	for _, r := range vectors(t, "timestamps.json") {
		want := r.timestamp("", "node")
		encoded, err := json.Marshal(want)
		must(t, err)
		equal(t, r["name"], [3]string{want.Hex(), want.String(), string(encoded)}, [3]string{r["hex"], r["str"], r["json"]})
		var fromJSON Timestamp
		fromHex, hexErr := ParseHex(r["hex"])
		fromText, textErr := Parse(r["str"])
		must(t, errors.Join(hexErr, textErr, json.Unmarshal(encoded, &fromJSON)))
		equal(t, r["name"], [3]Timestamp{fromHex, fromText, fromJSON}, [3]Timestamp{want, want, want})
	}
}

// Timestamps compare like their ranks.
func TestOrderingVectors(t *testing.T) {
	rows := vectors(t, "ordering.json")
	for i, a := range rows {
		for j, b := range rows {
			left, hexErr := ParseHex(a["hex"])
			right, textErr := Parse(b["str"])
			must(t, errors.Join(hexErr, textErr))
			equal(t, a["rank"]+" and "+b["rank"], left.Compare(right), min(max(i-j, -1), 1))
		}
	}
}

// Each invalid input of the two forms is refused.
func TestInvalidVectors(t *testing.T) {
	for decoder, parse := range map[string]func(string) (Timestamp, error){"from_hex": ParseHex, "from_str": Parse} {
		found := false
		for _, r := range vectors(t, "invalid.json") {
			if r["decoder"] == decoder {
				found = true
				_, err := parse(r["input"])
				equal(t, r["name"], err != nil, true)
			}
		}
		equal(t, decoder+" has rows", found, true)
	}
}

// A running clock follows a distant epoch by one step a minute, and refuses the timestamps until it has arrived.
func TestCatchingUp(t *testing.T) {
	clock, now := manualClock()
	clock.Now()
	for epoch := int64(1); epoch <= 3; epoch++ {
		for _, wait := range []time.Duration{time.Minute - 1, 1} {
			_, err := clock.Update(ahead(3, 0))
			equal(t, "merged", err == nil, epoch == 3)
			equal(t, "epoch", clock.Now().Epoch, epoch)
			*now = now.Add(wait)
		}
	}
}

// Only a plausible timestamp of another node makes a clock catch up. A new clock accepts an epoch up to 1,440.
func TestLimitsOfCatchingUp(t *testing.T) {
	for remote, want := range map[Timestamp]int64{
		ahead(1440, 0): 1, ahead(1441, 0): 0, ahead(2, -dayUS): 1, ahead(2, -dayUS-1): 0, ahead(2, 500_001): 0,
		{ahead(2, 0).State, 42}: 0,
	} {
		clock, _ := manualClock()
		clock.last.Node = 42
		clock.Now()
		clock.Update(remote)
		equal(t, remote.String(), clock.Now().Epoch, want)
	}
	clock, _ := manualClock()
	clock.Update(ahead(1441, 0))
	equal(t, "the epoch after a refusal", clock.last.Epoch, 0)
	for _, epoch := range []int64{1440, 1441} {
		_, err := clock.Update(ahead(epoch, 0))
		must(t, err)
	}
}

// Both ways to recover return to the host's time, and a reset changes the node id.
func TestRecovery(t *testing.T) {
	clock, _ := manualClock()
	clock.Update(ahead(0, 400_000))
	advanced, err := clock.AdvanceEpoch()
	must(t, err)
	equal(t, "advanced", advanced.State, State{1, nowUS, 1})
	clock.Update(ahead(1, 400_000))
	after := clock.Reset()
	equal(t, "reset", after.State, State{1, nowUS, 1})
	equal(t, "same node", after.Node == advanced.Node, false)
}

// Goroutines never get the same timestamp.
func TestConcurrentUse(t *testing.T) {
	clock := NewClock(DefaultPolicy)
	var seen sync.Map
	var group sync.WaitGroup
	for range 8 {
		group.Go(func() {
			for range 2000 {
				header := http.Header{}
				clock.Inject(header)
				_, repeated := seen.LoadOrStore(clock.Extract(header, "test"), true)
				equal(t, "repeated", repeated, false)
			}
		})
	}
	group.Wait()
}

// However a handler responds, the client's clock ends up after the request and after the handler's work.
func TestResponsesAreStamped(t *testing.T) {
	for name, respond := range map[string]func(http.ResponseWriter){
		"nothing":    func(w http.ResponseWriter) {},
		"status":     func(w http.ResponseWriter) { w.WriteHeader(http.StatusNoContent) },
		"body":       func(w http.ResponseWriter) { io.WriteString(w, "body") },
		"flusher":    func(w http.ResponseWriter) { w.(http.Flusher).Flush() },
		"controller": func(w http.ResponseWriter) { http.NewResponseController(w).Flush() },
		"copied":     func(w http.ResponseWriter) { w.Header().Add(Name, ahead(0, 0).Hex()) },
	} {
		serverClock, _ := manualClock()
		clientClock, _ := manualClock()
		sent, _ := clientClock.Update(ahead(0, 100_000))
		work := make(chan Timestamp, 1)
		server := httptest.NewServer(serverClock.Middleware(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			equal(t, name+": request", serverClock.Now().Compare(sent), 1)
			w.WriteHeader(http.StatusEarlyHints)
			done, _ := serverClock.Update(ahead(0, 300_000))
			work <- done
			respond(w)
		})))
		request, _ := http.NewRequest(http.MethodGet, server.URL, nil)
		response, err := (&http.Client{Transport: clientClock.Transport(nil)}).Do(request)
		must(t, err)
		response.Body.Close()
		server.Close()
		equal(t, name+": response", clientClock.Now().Compare(<-work), 1)
		equal(t, name+": the caller's headers", len(request.Header), 0)
	}
}

// A flushed part arrives while the handler runs, and deadlines and hijacking still work.
func TestStreamingAndHijacking(t *testing.T) {
	server := httptest.NewServer(NewClock(DefaultPolicy).Middleware(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		equal(t, "deadline", http.NewResponseController(w).SetWriteDeadline(time.Time{}), nil)
		if r.URL.Path == "/hijack" {
			connection, _, _ := w.(http.Hijacker).Hijack()
			defer connection.Close()
			io.WriteString(connection, "HTTP/1.0 200 OK\r\n\r\nfirst")
			return
		}
		io.WriteString(w, "first")
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	})))
	defer server.Close()
	for _, path := range []string{"/stream", "/hijack"} {
		response, err := server.Client().Get(server.URL + path)
		must(t, err)
		part := make([]byte, 5)
		io.ReadFull(response.Body, part)
		response.Body.Close()
		equal(t, path, string(part), "first")
	}
}

// A bad header neither fails the request nor moves the clock, and is reported unless it is only missing.
func TestBadHeaders(t *testing.T) {
	valid := ahead(0, 1000).Hex()
	for _, values := range [][]string{nil, {""}, {"nonsense"}, {valid, valid}, {ahead(0, 500_001).Hex()}} {
		clock, _ := manualClock()
		lines := captureLog(t, clock)
		request, response := httptest.NewRequest(http.MethodGet, "/", nil), httptest.NewRecorder()
		request.Header["Flocktime"] = values
		clock.Middleware(http.NotFoundHandler()).ServeHTTP(response, request)
		stamp, err := ParseHex(response.Header().Get(Name))
		must(t, err)
		name := fmt.Sprint(values)
		equal(t, name, response.Code, http.StatusNotFound)
		equal(t, name, stamp.PhysicalUS, nowUS)
		equal(t, name, strings.Contains(lines.String(), "refused"), values != nil)
	}
}

// A flood of refusals gives one warning in each interval, and the next warning counts the others.
func TestReportsAreLimited(t *testing.T) {
	clock, now := manualClock()
	lines := captureLog(t, clock)
	for range 101 {
		clock.Extract(http.Header{"Flocktime": {"nonsense"}}, "test")
		*now = now.Add(reportInterval / 100)
	}
	equal(t, "lines", strings.Count(lines.String(), "\n"), 2)
	equal(t, "count", strings.Contains(lines.String(), `"suppressed":99`), true)
}

// Log lines have ascending timestamps at their top level, also inside a group.
func TestLogHandler(t *testing.T) {
	clock, _ := manualClock()
	decoder := json.NewDecoder(captureLog(t, clock))
	for i, logger := range []*slog.Logger{slog.With("a", 1), slog.With("a", 1).WithGroup("group").With("b", 1)} {
		logger.Info("event")
		var line struct {
			Flocktime Timestamp
			A         int
			Group     struct{ B int }
		}
		must(t, decoder.Decode(&line))
		equal(t, "line "+strconv.Itoa(i), line.Flocktime.State, State{0, nowUS, int64(i)})
		equal(t, "attributes", [2]int{line.A, line.Group.B}, [2]int{1, i})
	}
}
