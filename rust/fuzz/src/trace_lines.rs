//! The fast path for traces. An input is a file of OTLP JSON lines.
//!
//! - Each line is read as spans or handed to the host, and the result does not depend on the pieces in which the file arrives.
//! - Every span reaches its trace, and the edges and calls of any trace are computed without a panic.
//! - Writing without corrections copies the file. After writing with corrections, the file still contains the same spans.

use std::collections::HashMap;
use std::slice::Chunks;
use std::sync::Mutex;

use flocktime_traces::{Edges, Host, LINK, Moves, Reader, Span, Stopped, Traits, Window, calls};

/// A file, with simple answers in place of the answers of Python. Odd lines contain no spans, and are copied.
struct File<'a>(Mutex<Chunks<'a, u8>>);

impl<'a> File<'a> {
    fn new(bytes: &'a [u8], piece: usize) -> Self {
        Self(Mutex::new(bytes.chunks(piece)))
    }
}

impl Host for File<'_> {
    fn read(&self, block: &mut Vec<u8>) -> Result<(), Stopped> {
        block.extend(self.0.lock().expect("no thread has panicked").next().unwrap_or_default());
        Ok(())
    }

    fn process(&self, resource: &str) -> Option<u32> {
        resource.starts_with('{').then_some(resource.len() as u32 % 4)
    }

    fn matters(&self, attribute: &str, _: u32) -> bool {
        attribute.starts_with("http.")
    }

    fn prefix(&self, _: &str) -> &'static str {
        ""
    }

    fn traits(&self, traits: &str) -> Option<Traits> {
        let mut parts = traits.split('\0');
        let kind = parts.next()?.parse().ok().filter(|kind| *kind < LINK)?;
        let is_answered = parts.next()? != "2";
        Some((kind, parts.count() as u32 / 2, is_answered))
    }

    fn spans(&self, _: usize, _: &[u8]) -> Result<Vec<Span>, Stopped> {
        Ok(Vec::new())
    }

    fn by_us(&self, span: &Span) -> Option<i64> {
        Some(span.start_us % 1000)
    }

    fn moved(&self, _: usize, line: &[u8]) -> Result<Vec<u8>, Stopped> {
        Ok(line.to_vec())
    }
}

const WHOLE: usize = usize::MAX;

pub(crate) fn check(file: &[u8]) {
    let spans = read(file, WHOLE);
    assert_eq!(read(file, 500), spans);
    check_traces(&spans);
    assert_eq!(write(file, &Moves::new()), file);
    check_corrections(file, &spans);
}

fn check_traces(spans: &[Span]) {
    let mut edges = Edges { messages: Some(HashMap::new()), ..Edges::default() };
    let mut count = 0;
    let mut each = |all: &[Span]| {
        count += all.len();
        let (links, trace): (Vec<Span>, Vec<Span>) = all.iter().partition(|span| span.kind == LINK);
        if !trace.is_empty() {
            edges.add_links(&trace, &links);
            edges.add(&trace);
            calls(&trace, &mut 0, &mut Vec::new());
        }
        Ok(())
    };
    let mut window = Window::new(6);
    for &span in spans {
        window.add(vec![span], &mut each).expect("nothing stops the window");
    }
    window.hand_over(usize::MAX, each).expect("nothing stops the window");
    assert_eq!(count, spans.len());
}

/// The reader subtracts a span's correction, so it must find the recorded times again.
fn check_corrections(file: &[u8], spans: &[Span]) {
    let moves = Moves::from([(0, Some(-1500)), (1, Some(2_000_000)), (2, None)]);
    let unmarked = |spans: &[Span]| spans.iter().map(|&span| Span { is_moved: false, ..span }).collect::<Vec<_>>();
    assert_eq!(unmarked(&read(&write(file, &moves), WHOLE)), unmarked(spans));
}

fn read(file: &[u8], piece: usize) -> Vec<Span> {
    let mut all = Vec::new();
    let each = |spans| {
        all.extend(spans);
        Ok(())
    };
    Reader::new(&File::new(file, piece)).read(each).expect("nothing stops the reader");
    all
}

fn write(file: &[u8], moves: &Moves) -> Vec<u8> {
    let mut all = Vec::new();
    let each = |bytes| {
        all.extend(bytes);
        Ok(())
    };
    Reader::new(&File::new(file, WHOLE)).write(moves, each).expect("nothing stops the writer");
    all
}
