//! Text for explanations: processes, values, numbers.

use history::{Nanos, Operation, Operations, ValueId, Values};
use internal::lists::distinct;
pub use internal::text::{capitalized, count, grouped};
use internal::text::{quoted, shortened};
use serde_json::Value;

/// Formats the operations of a history, given by position.
#[derive(Clone, Copy)]
pub(crate) struct Text<'a> {
    pub(crate) operations: &'a Operations,
    times: Precision,
}

impl<'a> Text<'a> {
    pub(crate) fn about(operations: &'a Operations) -> Self {
        Self { operations, times: Precision::of([]) }
    }

    /// The same, with as many decimals as these operations need.
    pub(crate) fn with_times_of(self, positions: &[usize]) -> Self {
        let times = positions.iter().flat_map(|at| [self.begin(*at), self.end(*at)]);
        Self { times: Precision::of(times), ..self }
    }

    /// A time in words.
    pub(crate) fn time(self, time: Nanos) -> String {
        self.times.show(time)
    }

    /// The time of an invocation in words.
    pub(crate) fn began(self, at: usize) -> String {
        self.time(self.begin(at))
    }

    /// The time of a completion in words.
    pub(crate) fn ended(self, at: usize) -> String {
        self.time(self.end(at))
    }

    /// The process of an operation: `process 3 (via n2)`.
    pub(crate) fn who(self, at: usize) -> String {
        who(&self.operations.get(at))
    }

    /// The same with the time of its completion: `process 3 (via n2) at 1.2 s`.
    pub(crate) fn who_when(self, at: usize) -> String {
        format!("{} at {}", self.who(at), self.ended(at))
    }

    /// The time of its invocation.
    pub(crate) fn begin(self, at: usize) -> Nanos {
        self.operations.call(at)
    }

    /// The time of its completion, or of its invocation if it never completed.
    pub(crate) fn end(self, at: usize) -> Nanos {
        self.operations.ret(at).unwrap_or(self.operations.call(at))
    }

    pub(crate) fn show(self, value: ValueId) -> String {
        show_value(self.operations.values(), value)
    }
}

/// The precision of the times in a text: as many decimals as distinguish them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Precision {
    /// The length of a unit of the last decimal, in nanoseconds.
    unit: u64,
    decimals: usize,
}

impl Precision {
    pub fn of(times: impl IntoIterator<Item = Nanos>) -> Self {
        let times = distinct(times.into_iter().filter(|time| time.line().is_none()));
        let with = |decimals| Self { unit: 10_u64.pow(MAX_DECIMALS - decimals), decimals: decimals as usize };
        let differ = |precision: &Self| {
            times.windows(2).all(|pair| precision.rounded(pair[0]) != precision.rounded(pair[1]))
        };
        (1..MAX_DECIMALS).map(with).find(differ).unwrap_or(with(MAX_DECIMALS))
    }

    /// Times that only occur together, in words.
    pub fn show_all<const N: usize>(times: [Nanos; N]) -> [String; N] {
        let precision = Self::of(times);
        times.map(|time| precision.show(time))
    }

    fn rounded(self, time: Nanos) -> u64 {
        time.0.saturating_add(self.unit / 2) / self.unit
    }

    /// `14.2 s`, or the number of a line.
    pub fn show(self, time: Nanos) -> String {
        let (rounded, second) = (self.rounded(time), 1_000_000_000 / self.unit);
        match time.line() {
            Some(_) => time.to_string(),
            None => format!("{}.{:02$} s", rounded / second, rounded % second, self.decimals),
        }
    }
}

/// The time of an event in an explanation. Reports find the event by this text.
pub fn show(time: Nanos) -> String {
    Precision::of([]).show(time)
}

/// Texts with a separator between them.
pub fn joined(texts: impl IntoIterator<Item: ToString>, separator: &str) -> String {
    // Collects through `dyn`, so that there is little code for each caller.
    let texts: &mut dyn Iterator<Item = String> = &mut texts.into_iter().map(|text| text.to_string());
    Vec::from_iter(texts).join(separator)
}

/// One note of those that there are.
pub(crate) fn notes<const N: usize>(notes: [Option<String>; N]) -> Option<String> {
    notes.into_iter().flatten().reduce(|all, next| format!("{all}; {next}"))
}

/// The number of decimals of a nanosecond.
const MAX_DECIMALS: u32 = 9;

/// A duration with two or three digits: `0.4 ms`, `12 ms`, `1.2 s`.
pub fn duration(time: Nanos) -> String {
    match time.0 {
        0 => "0 s".to_owned(),
        1..1000 => format!("{} ns", time.0),
        1000..100_000 => format!("{} µs", time.0 / 1000),
        100_000..10_000_000 => format!("{:.1} ms", time.as_millis_f64()),
        10_000_000..1_000_000_000 => format!("{:.0} ms", time.as_millis_f64()),
        1_000_000_000..100_000_000_000 => format!("{:.1} s", time.as_secs_f64()),
        _ => format!("{:.0} s", time.as_secs_f64()),
    }
}

/// The process of an operation and its node: `process 3 (via n2)`.
pub(crate) fn who(operation: &Operation) -> String {
    match &operation.node {
        _ if operation.is_assumed() => "no client (an assumed initial value)".to_owned(),
        Some(node) => format!("process {} (via {node})", operation.process),
        None => format!("process {}", operation.process),
    }
}

/// What follows "failed": `` with `307` ``, or nothing if no error is recorded.
pub(crate) fn quoted_error(operation: &Operation) -> String {
    let error = operation.error.as_ref().filter(|error| !error.is_empty());
    error.map_or_else(String::new, |error| format!(" with {}", quoted(error.as_bytes())))
}

/// The number of an operation in the recorded file: `#12`. An assumed operation has none.
pub(crate) fn number(operation: &Operation) -> String {
    if operation.is_assumed() { "the initial state".to_owned() } else { format!("#{}", operation.index) }
}

/// The noun for an operation of a function: `write`, `compare-and-set`.
pub(crate) fn noun(function: &str) -> &str {
    match function {
        "cas" => "compare-and-set",
        "contains" => "lookup",
        "get" => "read",
        _ => function,
    }
}

/// The value as text: shortened JSON, or `nothing` for the absent value.
pub(crate) fn show_value(values: &Values, id: ValueId) -> String {
    match values.get(id) {
        None => "some other value".into(),
        Some(Value::Null) => "nothing".into(),
        Some(value) => shorten(&value),
    }
}

/// JSON, cut after 60 characters: a history may contain values of any size.
pub(crate) fn shorten(value: &Value) -> String {
    shortened(&value.to_string(), SHOWN_CHARS)
}

/// The maximum number of characters of a value.
const SHOWN_CHARS: usize = 60;

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn times_have_the_decimals_that_distinguish_them() {
        let shown = |times: &[u64]| {
            let times: Vec<Nanos> = times.iter().map(|time| Nanos(*time)).collect();
            let precision = Precision::of(times.iter().copied());
            times.iter().map(|time| precision.show(*time)).collect::<Vec<_>>().join(", ")
        };
        assert_eq!(shown(&[2_400_000_000, 2_700_000_000]), "2.4 s, 2.7 s");
        assert_eq!(shown(&[178_100_000, 178_400_000, 178_400_000]), "0.1781 s, 0.1784 s, 0.1784 s");
        assert_eq!(shown(&[1, 2]), "0.000000001 s, 0.000000002 s");
        assert_eq!(shown(&[999_999_999]), "1.0 s");
        assert_eq!(shown(&[Nanos::of_line(7, 0).unwrap().0, 5]), "line 7, 0.0 s");
    }

    #[test]
    fn durations_have_two_or_three_digits() {
        let shown =
            [0, 700, 42_000, 400_000, 12_400_000, 1_234_000_000, 180_000_000_000].map(Nanos).map(duration);
        assert_eq!(shown, ["0 s", "700 ns", "42 µs", "0.4 ms", "12 ms", "1.2 s", "180 s"]);
    }

    #[test]
    fn long_values_are_shortened() {
        assert_eq!(shorten(&json!("é".repeat(1000))).chars().count(), SHOWN_CHARS + 1);
    }
}
