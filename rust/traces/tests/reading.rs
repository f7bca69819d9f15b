//! Blocks, odd lines and traces that extend over much of a file.

use std::collections::HashMap;
use std::sync::Mutex;

use flocktime_traces::{Host, Reader, Span, Stopped, Traits, Window};

/// Gives a file in pieces, and notes the numbers of odd lines.
struct File {
    pieces: Mutex<Vec<Vec<u8>>>,
    odd: Mutex<Vec<usize>>,
}

impl Host for File {
    fn read(&self, block: &mut Vec<u8>) -> Result<(), Stopped> {
        block.extend(self.pieces.lock().unwrap().pop().ok_or(Stopped)?);
        Ok(())
    }
    fn process(&self, _: &str) -> Option<u32> {
        Some(7)
    }
    fn matters(&self, _: &str, _: u32) -> bool {
        false
    }
    fn prefix(&self, _: &str) -> &'static str {
        ""
    }
    fn traits(&self, _: &str) -> Option<Traits> {
        Some((0, 0, true))
    }
    fn spans(&self, number: usize, _: &[u8]) -> Result<Vec<Span>, Stopped> {
        self.odd.lock().unwrap().push(number);
        Ok(Vec::new())
    }
    fn by_us(&self, _: &Span) -> Option<i64> {
        Some(0)
    }
    fn moved(&self, _: usize, line: &[u8]) -> Result<Vec<u8>, Stopped> {
        Ok(line.to_vec())
    }
}

fn line(id: usize) -> String {
    let span = format!(
        r#"{{"traceId":"{id:032x}","spanId":"{id:016x}","startTimeUnixNano":"5000","endTimeUnixNano":"6000"}}"#
    );
    format!(r#"{{"resourceSpans":[{{"resource":{{}},"scopeSpans":[{{"spans":[{span}]}}]}}]}}"#)
}

/// The spans arrive in the order of the file, and odd lines with their numbers, however the file is cut into pieces.
#[test]
fn pieces_change_nothing() {
    let lines: Vec<_> = (1..200).map(|id| if id % 50 == 0 { "odd".to_owned() } else { line(id) }).collect();
    let text = lines.join("\n");
    for size in [1, 7, 300, 5_000, text.len()] {
        let pieces = [&[][..]].into_iter().chain(text.as_bytes().chunks(size).rev()).map(<[u8]>::to_vec).collect();
        let file = File { pieces: Mutex::new(pieces), odd: Mutex::default() };
        let mut ids = Vec::new();
        Reader::new(&file)
            .read(|spans| {
                ids.extend(spans.iter().map(|span| span.id));
                Ok(())
            })
            .unwrap();
        assert_eq!(ids, (1..200).filter(|id| id % 50 != 0).collect::<Vec<_>>(), "{size}");
        assert_eq!(*file.odd.lock().unwrap(), [50, 100, 150], "{size}");
    }
}

/// A trace is complete if it lies within half a window. Longer ones come in parts, and are counted.
#[test]
fn traces_wait_for_their_spans() {
    for (distance, is_divided) in [(1, false), (40, false), (300, true)] {
        let mut window = Window::new(100);
        let mut found: HashMap<u64, Vec<usize>> = HashMap::new();
        let mut each = |trace: &[Span]| {
            found.entry(trace[0].trace.1).or_default().push(trace.len());
            Ok(())
        };
        for position in 0..2_400 {
            let trace = position / (2 * distance) * distance + position % distance + 1; // two spans, this far apart
            window.add(vec![Span { trace: (0, trace), ..Span::default() }], &mut each).unwrap();
        }
        window.hand_over(usize::MAX, &mut each).unwrap();
        assert_eq!(found.len(), 1_200, "{distance}");
        assert_eq!(found.values().any(|sizes| *sizes != [2]), is_divided, "{distance}");
        assert_eq!(window.divided > 0, is_divided, "{distance}");
    }
}
