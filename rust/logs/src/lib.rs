//! The work of `flocktime merge` that is done for each line. `flocktime._pure.log_lines` describes the same functions.
//!
//! A *block* is lines that are joined by line feeds. A *key* is the 32 hexadecimal digits of a timestamp. A *column* has a key for
//! each line of a block, or 32 spaces. *Keyed lines* each begin with their key, and end with a line feed.

mod keyed;
mod places;

pub use keyed::{keyed_lines, sort_keyed, without_keys};
pub use places::{Place, Undecided, keys_in_place};

const KEY: usize = 32;
const NO_KEY: [u8; KEY] = [b' '; KEY];

/// The lines of a block, without their line feeds.
fn lines(block: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = Some(block);
    std::iter::from_fn(move || {
        let text = rest.take()?;
        let Some(end) = memchr::memchr(b'\n', text) else { return Some(text) };
        rest = Some(&text[end + 1..]);
        Some(&text[..end])
    })
}
