//! Reads and writes traces in OTLP lines for Python. Unusual input is passed back to `flocktime.replay._formats._otlp_lines`.
#![expect(
    clippy::disallowed_macros,
    reason = "`IntoPyObject` uses `intern!`, which `intern_keys` runs during the import"
)]

use std::collections::{BTreeSet, HashMap};
use std::mem::take;
use std::sync::Mutex;

use flocktime_traces::{
    Edges, Host, LINK, Message, Moves, Reader, Span, Stopped, Traits, Window, calls, content, kind_of,
};
use pyo3::prelude::*;
use pyo3::types::PyBytes;

use crate::lazy_object::interned;

/// The limit on the number of buffered spans, which corresponds to 170 MB. Spans are buffered so that they can be grouped by
/// trace. When the limit is reached, traces are processed to make room, even though they may be incomplete.
const LIMIT: usize = 1 << 21;
/// `read_calls` passes a batch to Python once it has collected at least this many calls, and at the end of the input.
const CALLS: usize = 1 << 14;

/// A span of a trace that Python must analyse. Python receives a dictionary with the fields of `Row` in `_otlp_lines.py`.
#[derive(Default, IntoPyObject)]
struct HandedBack {
    trace: (u64, u64),
    id: u64,
    parent: u64,
    start_us: i64,
    end_us: i64,
    /// The hash of the name and the events.
    name: u64,
    /// The number of events.
    events: u32,
    process: u32,
    called: u32,
    kind: u8,
    answered: bool,
    is_moved: bool,
}

/// The OTLP number of the span kind "client".
const CLIENT: u32 = 3;

/// Wraps the Python object `_otlp_lines.Lines`, which reads the files and handles unusual input.
struct Lines {
    object: Py<PyAny>,
    /// The names of the attributes that determine a span's `Traits`. The names in `of_clients` apply only to client spans.
    attributes: Vec<String>,
    of_clients: Vec<String>,
    /// The prefixes of span names that affect a span's `Traits`.
    prefixes: Vec<String>,
    /// The exception that stopped the reading. It is stored here instead of being returned, because a thread that is detached
    /// from the interpreter cannot drop a `PyErr`.
    error: Mutex<Option<PyErr>>,
}

impl Lines {
    /// Runs `work` on the Python object. If `work` fails, this stores the exception in `self.error` and returns `Stopped`. Later
    /// calls then return `Stopped` without running `work`.
    fn call<T>(&self, work: impl FnOnce(&Bound<'_, PyAny>) -> PyResult<T>) -> Result<T, Stopped> {
        Python::attach(|py| {
            let kept = || self.error.lock().expect("no thread panics while it holds this");
            if kept().is_some() {
                return Err(Stopped);
            }
            work(self.object.bind(py)).map_err(|error| {
                let earlier = kept().replace(error);
                drop(earlier); // Drop it outside the mutex, because its destructor may run arbitrary code.
                Stopped
            })
        })
    }
}

impl Host for Lines {
    fn read(&self, block: &mut Vec<u8>) -> Result<(), Stopped> {
        self.call(|object| {
            block.extend_from_slice(object.call_method0("read")?.cast::<PyBytes>()?.as_bytes());
            Ok(())
        })
    }
    fn process(&self, resource: &str) -> Option<u32> {
        self.call(|object| object.call_method1("process", (resource,))?.extract()).ok()?
    }
    fn matters(&self, attribute: &str, kind: u32) -> bool {
        let is_in = |names: &[String]| names.iter().any(|name| name == attribute);
        is_in(&self.attributes) || kind == CLIENT && is_in(&self.of_clients)
    }
    fn prefix(&self, name: &str) -> &str {
        self.prefixes.iter().map(String::as_str).find(|prefix| name.starts_with(prefix)).unwrap_or_default()
    }
    fn traits(&self, traits: &str) -> Option<Traits> {
        self.call(|object| object.call_method1("traits", (traits,))?.extract()).ok()?
    }
    fn spans(&self, number: usize, line: &[u8]) -> Result<Vec<Span>, Stopped> {
        self.call(|object| object.call_method1("spans", (number, line))?.try_iter()?.map(|row| span(&row?)).collect())
    }
    fn by_us(&self, span: &Span) -> Option<i64> {
        let at = (span.process, format!("{:016x}", span.trace.1), span.start_us);
        self.call(|object| object.call_method1("by_us", at)?.extract()).ok()
    }
    fn moved(&self, number: usize, line: &[u8]) -> Result<Vec<u8>, Stopped> {
        self.call(|object| object.call_method1("moved", (number, line))?.extract())
    }
}

/// Converts a `Row` of `_otlp_lines.py` to a `Span`. `FromPyObject` is not derived, because the derived code would use `intern!`,
/// which can hang after a fork.
fn span(row: &Bound<'_, PyAny>) -> PyResult<Span> {
    macro_rules! field {
        ($name:literal) => {
            row.getattr(interned!(row.py(), $name)?)?.extract()?
        };
    }
    let name: String = field!("name");
    let events: Vec<(i64, String)> = field!("events");
    Ok(Span {
        trace: field!("trace"),
        id: field!("id"),
        parent: field!("parent"),
        start_us: field!("start_us"),
        end_us: field!("end_us"),
        content: content(&name, events.iter().map(|(at_us, name)| (*at_us, &**name))),
        events: events.len() as u32,
        process: field!("process"),
        called: field!("called"),
        kind: kind_of(field!("kind"), &name),
        answered: field!("answered"),
        is_moved: field!("is_moved"),
        file: 0,
    })
}

fn handed_back(span: &Span) -> HandedBack {
    let Span { trace, id, parent, start_us, end_us, events, process, called, kind, answered, is_moved, .. } = *span;
    let name = span.content;
    HandedBack { trace, id, parent, start_us, end_us, name, events, process, called, kind, answered, is_moved }
}

/// Wraps `object` in `Lines`, and runs `work` with the GIL released. If a callback stops the work, its exception is returned.
fn reading<T: Send>(object: &Bound<'_, PyAny>, work: impl FnOnce(&Lines) -> Result<T, Stopped> + Send) -> PyResult<T> {
    let names = |name| object.getattr(name)?.extract();
    let (attributes, of_clients) = (names("attributes")?, names("attributes_of_clients")?);
    let prefixes = names("name_prefixes")?;
    let lines = Lines { object: object.clone().unbind(), attributes, of_clients, prefixes, error: Mutex::default() };
    let found = object.py().detach(|| work(&lines));
    let error = lines.error.into_inner().expect("as above");
    found.map_err(|Stopped| error.expect("it says why"))
}

/// A callback that receives the spans of a trace, and the links that point to those spans.
type EachTrace<'a> = dyn FnMut(&[Span], &[Span]) -> Result<bool, Stopped> + 'a;

/// Reads all files, and calls `each` for every trace. If `each` returns `false`, the trace is passed to Python instead.
///
/// A trace is split into parts if its spans are too far apart in the input. Returns the number of detected splits.
fn traces(lines: &Lines, files: u16, each: &mut EachTrace) -> Result<u64, Stopped> {
    let mut each = |all: &[Span]| {
        let is_link = |span: &Span| span.kind == LINK;
        let parts: Option<(Vec<Span>, Vec<Span>)> =
            all.iter().any(is_link).then(|| all.iter().copied().partition(is_link));
        let (linking, trace) = parts.as_ref().map_or((&[][..], all), |(linking, trace)| (linking, trace));
        if trace.is_empty() || each(trace, linking)? {
            return Ok(());
        }
        let rows: Vec<_> = trace.iter().map(handed_back).collect();
        lines.call(|object| object.call_method1("trace", (rows,)).map(drop))
    };
    let reader = Reader::new(lines);
    let mut window = Window::new(LIMIT);
    for file in 0..files {
        reader.read(|mut spans| {
            lines.call(|object| object.py().check_signals())?;
            for span in &mut spans {
                span.file = file;
            }
            window.add(spans, &mut each)
        })?;
    }
    window.hand_over(usize::MAX, each)?;
    Ok(window.divided)
}

/// The result of `read_edges`. Python receives it as a dictionary. `_Found` in `_summary.py` describes the keys.
#[derive(Default, IntoPyObject)]
pub(crate) struct Found {
    common: BTreeSet<(u16, u16)>,
    events: u64,
    orphans: u64,
    moved: u64,
    divided: u64,
    tallies: HashMap<(u32, u32, u8), (i64, [u64; 5])>,
    processes: HashMap<u32, [u64; 7]>,
    samples: HashMap<(u32, u32), HashMap<Message, u64>>,
    messages: HashMap<(u32, u32), Vec<u8>>,
}

/// Creates the keys of this module's dictionaries, which `PyO3` would otherwise create on first use.
pub(crate) fn intern_keys(py: Python<'_>) -> PyResult<()> {
    (HandedBack::default(), Found::default()).into_pyobject(py).map(drop)
}

/// Find the edges (the happened-before relations between events) of a recording, with the GIL released.
#[pyfunction]
pub(crate) fn read_edges(lines: &Bound<'_, PyAny>, files: u16, with_messages: bool) -> PyResult<Found> {
    reading(lines, |lines| {
        let mut edges = Edges { messages: with_messages.then(HashMap::new), ..Edges::default() };
        let mut common = BTreeSet::new();
        let divided = traces(lines, files, &mut |trace, linking| {
            let first = trace[0].file;
            common.extend(trace.iter().chain(linking).filter(|span| span.file != first).map(|span| (first, span.file)));
            if !linking.is_empty() {
                edges.add_links(trace, linking);
            }
            Ok(edges.add(trace))
        })?;
        let by_message = |sample: BTreeSet<_>| sample.into_iter().map(|(hash, message)| (message, hash)).collect();
        let samples = edges.samples.into_iter().map(|(pair, sample)| (pair, by_message(sample))).collect();
        let messages = edges.messages.unwrap_or_default();
        let Edges { events, orphans, moved, tallies, processes, .. } = edges;
        Ok(Found { common, events, orphans, moved, divided, tallies, processes, samples, messages })
    })
}

/// Find the calls in the traces, and pass them to ``lines.calls`` in batches. Unusual traces go to ``lines.trace`` instead.
///
/// Returns the number of requests and the number of detected splits. A request is one service's unit of work that makes calls or
/// answers a call. A trace is split if its spans are too far apart in the input.
#[pyfunction]
pub(crate) fn read_calls(lines: &Bound<'_, PyAny>, files: u16) -> PyResult<(usize, u64)> {
    reading(lines, |lines| {
        let (mut requests, mut found) = (0, Vec::new());
        let hand_over = |found| lines.call(|object| object.call_method1("calls", (found,)).map(drop));
        let divided = traces(lines, files, &mut |trace, _| {
            let is_ordinary = calls(trace, &mut requests, &mut found);
            if found.len() >= CALLS {
                hand_over(take(&mut found))?;
            }
            Ok(is_ordinary)
        })?;
        hand_over(found)?;
        Ok((requests, divided))
    })
}

/// Write a copy of a file with corrected span times.
///
/// ``moves`` maps process numbers to corrections in microseconds. For a correction of ``None``, ``lines.by_us`` supplies the
/// value for each span.
#[pyfunction]
pub(crate) fn write_moved(lines: &Bound<'_, PyAny>, moves: Moves) -> PyResult<()> {
    reading(lines, |lines| {
        Reader::new(lines).write(&moves, |bytes| {
            lines.call(|object| {
                object.py().check_signals()?;
                object.call_method1("write", (PyBytes::new(object.py(), &bytes),)).map(drop)
            })
        })
    })
}
