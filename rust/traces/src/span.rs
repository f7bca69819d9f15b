//! Ordinary requests, and what is kept of their spans.

use std::borrow::Cow;
use std::hash::{DefaultHasher, Hash, Hasher};

use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

/// The host knows the limits of a timestamp, and reads later times. This one is in the year 2096.
const LATEST_US: i64 = 4_000_000_000_000_000;
/// The attribute of a moved span that says by how much it was moved.
pub(crate) const MARK: &str = "flocktime.moved_by_ns";

// The kinds of spans.
/// A span that waits for messages.
pub(crate) const RECEIVER: u8 = 1;
pub(crate) const SERVER: u8 = 2;
pub(crate) const CLIENT: u8 = 3;
pub(crate) const PRODUCER: u8 = 4;
pub(crate) const CONSUMER: u8 = 5;
/// A link of a consumer. It is a copy of the consumer, with the trace of the linked span, and with that span as its parent.
pub const LINK: u8 = 6;

/// A report about one operation. Times are in microseconds since 1970.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Span {
    /// Both halves of the trace id. The upper one is 0 if the id has 64 bits.
    pub trace: (u64, u64),
    /// The id of the span.
    pub id: u64,
    /// The id of its parent; 0: none.
    pub parent: u64,
    /// When it started; -1 if the log does not say.
    pub start_us: i64,
    /// When it ended; -1 if the log does not say.
    pub end_us: i64,
    /// The hash of its name and events.
    pub content: u64,
    /// The number of its events, without start and end.
    pub events: u32,
    /// The number of its process.
    pub process: u32,
    /// The number of the service that it calls; 0 if it does not say so.
    pub called: u32,
    /// The number of its kind, from 0 to 6.
    pub kind: u8,
    /// Whether a client got an answer.
    pub answered: bool,
    /// Whether it was moved. Its times are the recorded ones.
    pub is_moved: bool,
    /// The number of its file.
    pub file: u16,
}

/// The kind of a span by its name, too: a consumer that waits for a message starts before that is sent, as no other one does.
pub fn kind_of(kind: u8, name: &str) -> u8 {
    let is_receiving = || {
        let name = name.to_ascii_lowercase();
        name.contains("receive") || name.split_whitespace().any(|word| word == "poll")
    };
    if kind == CONSUMER && is_receiving() { RECEIVER } else { kind }
}

/// The hash of a name and of events with their times, which distinguishes reports about one span.
pub fn content<'a>(name: &str, events: impl Iterator<Item = (i64, &'a str)>) -> u64 {
    let mut hasher = DefaultHasher::new();
    name.hash(&mut hasher);
    events.for_each(|event| event.hash(&mut hasher));
    hasher.finish()
}

/// A request as the file exporter of the collector writes it. A line with other names or types is odd. Members that begin with an
/// underscore are not read.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Request<'a> {
    #[serde(borrow)]
    pub(crate) resource_spans: Vec<ResourceSpans<'a>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct ResourceSpans<'a> {
    #[serde(borrow)]
    pub(crate) resource: &'a RawValue,
    #[serde(borrow, default)]
    pub(crate) scope_spans: Vec<ScopeSpans<'a>>,
    _schema_url: Option<IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct ScopeSpans<'a> {
    #[serde(borrow, default)]
    pub(crate) spans: Vec<Written<'a>>,
    _scope: Option<IgnoredAny>,
    _schema_url: Option<IgnoredAny>,
}

/// A span as it is written.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct Written<'a> {
    trace_id: &'a str,
    span_id: &'a str,
    parent_span_id: &'a str,
    #[serde(borrow)]
    pub(crate) name: Cow<'a, str>,
    kind: u32,
    start_time_unix_nano: &'a str,
    pub(crate) end_time_unix_nano: &'a str,
    #[serde(borrow, deserialize_with = "written")]
    pub(crate) attributes: Option<Vec<Attribute<'a>>>,
    #[serde(borrow)]
    events: Vec<Event<'a>>,
    status: Status,
    #[serde(borrow)]
    links: Option<Vec<Link<'a>>>,
    _trace_state: Option<IgnoredAny>,
    _flags: Option<IgnoredAny>,
    _dropped_attributes_count: Option<IgnoredAny>,
    _dropped_events_count: Option<IgnoredAny>,
    _dropped_links_count: Option<IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Attribute<'a> {
    pub(crate) key: &'a str,
    #[serde(borrow)]
    value: &'a RawValue,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Link<'a> {
    trace_id: &'a str,
    span_id: &'a str,
}

/// A list that is written, if only as `null`. Without this, that would be the same as a missing one.
fn written<'a, D: Deserializer<'a>>(json: D) -> Result<Option<Vec<Attribute<'a>>>, D::Error> {
    Ok(Some(Option::deserialize(json)?.unwrap_or_default()))
}

/// The value of an attribute that matters.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
enum Value<'a> {
    #[serde(borrow, alias = "intValue")]
    StringValue(Cow<'a, str>),
    BoolValue(bool),
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Event<'a> {
    time_unix_nano: &'a str,
    #[serde(borrow)]
    name: Cow<'a, str>,
    _attributes: Option<IgnoredAny>,
    _dropped_attributes_count: Option<IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct Status {
    code: u32,
    _message: Option<IgnoredAny>,
}

impl<'a> Written<'a> {
    /// All of its times.
    pub(crate) fn times(&self) -> impl Iterator<Item = &'a str> {
        [self.start_time_unix_nano, self.end_time_unix_nano]
            .into_iter()
            .chain(self.events.iter().map(|event| event.time_unix_nano))
    }

    /// Adds the links of this span, if it is a consumer. A link to its parent or to itself says nothing new. `None` if one is unusual.
    pub(crate) fn add_links(&self, span: Span, found: &mut Vec<Span>) -> Option<()> {
        for link in self.links.iter().flatten().filter(|_| matches!(span.kind, RECEIVER | CONSUMER)) {
            let (trace, parent) = (trace_id(link.trace_id)?, hex(link.span_id)?);
            if trace != (0, 0) && ![0, span.parent, span.id].contains(&parent) {
                found.push(Span { trace, parent, kind: LINK, ..span });
            }
        }
        Some(())
    }

    /// The span without what follows from its resource, and its traits: the number of its kind, the code of its status, the
    /// prefix of its name, and the attributes that matter for this kind, separated by zeros. `None` if anything is unusual.
    pub(crate) fn read(&self, prefix: &str, matters: impl Fn(&str, u32) -> bool) -> Option<(Span, String)> {
        let mut traits = String::with_capacity(64);
        traits.extend([char::from_digit(self.kind, 10)?, '\0', char::from_digit(self.status.code, 10)?]);
        traits.extend(["\0", prefix]);
        let mut moved_ns = 0_i64;
        for Attribute { key, value } in self.attributes.iter().flatten() {
            if *key == MARK || matters(key, self.kind) {
                let text = match serde_json::from_str(value.get()).ok()? {
                    Value::StringValue(text) if text.contains('\0') => return None,
                    Value::StringValue(text) => text,
                    Value::BoolValue(flag) => flag.to_string().into(),
                };
                if *key == MARK {
                    moved_ns = text.parse().ok().filter(|ns: &i64| ns % 1000 == 0)?; // flocktime moves by whole microseconds
                } else {
                    traits.extend(["\0", key, "\0", without_path(&text)]);
                }
            }
        }
        let mut times_us = self.times().map(|digits| recorded_us(digits, moved_ns));
        let (start_us, end_us) = (times_us.next()??, times_us.next()??);
        let mut events = Vec::with_capacity(self.events.len());
        for (event, at_us) in self.events.iter().zip(times_us) {
            events.push((at_us?, Some(&*event.name).filter(|name| !name.is_empty())?)); // an attribute may name it
        }
        let name = if self.name.is_empty() { "(unnamed)" } else { &self.name }; // as in `span_fields.py`
        let span = Span {
            trace: trace_id(self.trace_id)?,
            id: hex(self.span_id)?,
            parent: if self.parent_span_id.is_empty() { 0 } else { hex(self.parent_span_id)? },
            start_us,
            end_us,
            events: events.len() as u32,
            content: content(name, events.into_iter()),
            is_moved: moved_ns != 0,
            ..Span::default()
        };
        let is_complete = span.id != 0 && span.trace != (0, 0);
        is_complete.then_some((span, traits))
    }
}

/// A time as it is written. 0 is written for a missing one.
pub(crate) fn nanoseconds(digits: &str) -> Option<i64> {
    digits.parse().ok().filter(|ns| *ns > 0 && !digits.starts_with('+'))
}

/// A time as it was recorded, before a correction moved it. `None` if it is out of range.
fn recorded_us(digits: &str, moved_ns: i64) -> Option<i64> {
    let us = nanoseconds(digits)?.checked_sub(moved_ns)?.div_euclid(1000);
    (1..=LATEST_US).contains(&us).then_some(us)
}

/// An URL without its path, which varies; any other text as it is.
fn without_path(text: &str) -> &str {
    let host = text.find("://").map_or(text.len(), |at| at + 3);
    text[host..].find(['/', '?', '#']).map_or(text, |end| &text[..host + end])
}

/// Both halves of 32 hexadecimal digits.
fn trace_id(digits: &str) -> Option<(u64, u64)> {
    Some((hex(digits.get(..16)?)?, hex(&digits[16..])?))
}

/// The number of 16 hexadecimal digits.
fn hex(digits: &str) -> Option<u64> {
    let add = |number: u64, digit| Some(number << 4 | u64::from(char::from(digit).to_digit(16)?));
    if digits.len() == 16 { digits.bytes().try_fold(0, add) } else { None }
}
