//! Exceptions that no rule forbids. Servers log many harmless ones, so they change no verdict. But one that only faults
//! bring out may be the first sign of a bug.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use history::Nanos;
use internal::lists::Order;
use judge::origin::LoggedException;
use regex_lite::Regex;

/// Each line with an exception has one of these parts.
pub(super) const HINTS: [&str; 2] = ["Exception", "Error"];
/// The classes that are kept, and those that a report lists.
const MOST_CLASSES: usize = 200;
const MOST_LISTED: usize = 30;

/// The class of the exception that a line names, as Java, Python, JavaScript, Ruby and .NET write it.
pub(super) fn class_in(line: &str) -> Option<&str> {
    static CLASS: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#"(?:^|[\s(\["'])((?:\w+(?:\.|\$|::))*(?:[A-Z]\w*(?:Exception|Error)))(?::|\)|\s*$)"#)
            .expect("invariant: the pattern is valid")
    });

    let is_frame = line.starts_with("at ") || line.starts_with("raise ");
    CLASS.captures(line).filter(|_| !is_frame)?.get(1).map(|class| class.as_str())
}

/// By class: the first line, and a time shortly after it was written.
#[derive(Debug, Default)]
pub(crate) struct Exceptions(BTreeMap<String, (Nanos, LoggedException)>);

impl Exceptions {
    pub(super) fn add(&mut self, class: &str, time: Nanos, mut exception: LoggedException) {
        let has_room = self.0.len() < MOST_CLASSES;
        match self.0.get_mut(class) {
            Some(known) if time < known.0 => {
                exception.times += known.1.times;
                *known = (time, exception);
            }
            Some(known) => known.1.times += exception.times,
            None if has_room => _ = self.0.insert(class.to_owned(), (time, exception)),
            None => {}
        }
    }

    /// Adds those of one log. `placed` completes each of them.
    pub(super) fn merge(&mut self, other: Self, placed: impl Fn(LoggedException) -> LoggedException) {
        for (class, (time, exception)) in other.0 {
            self.add(&class, time, placed(exception));
        }
    }

    /// Those whose class no node had logged until a time. Rare ones come first, because the frequent ones are about connections.
    pub(crate) fn new_since(&self, time: Nanos) -> Vec<LoggedException> {
        let new = self.0.values().filter(|(first, _)| *first > time);
        let mut new = Vec::from_iter(new.map(|(_, exception)| exception.clone()));

        new.order_by_key(|exception| exception.times);
        new.truncate(MOST_LISTED);
        new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn class_is_found_in_the_lines_of_common_languages() {
        for (line, class) in [
            ("java.lang.NullPointerException: null", Some("java.lang.NullPointerException")),
            ("Caused by: a.b.Keeper$NoNodeException: /k", Some("a.b.Keeper$NoNodeException")),
            ("java.io.EOFException", Some("java.io.EOFException")),
            ("KeyError: 'n7'", Some("KeyError")),
            ("a.rb:3:in `f': no such key (KeyError)", Some("KeyError")),
            ("at a.b.OwnException.create(OwnException.java:12)", None),
            ("WARN Exception when following the leader", None),
            ("Error: connection refused", None),
            ("raise KeyError", None),
        ] {
            assert_eq!(class_in(line), class, "{line}");
        }
    }

    #[test]
    fn class_that_any_node_has_logged_before_is_not_new() {
        let mut all = Exceptions::default();
        for (class, time) in [("Old", 9), ("Old", 3), ("Frequent", 7), ("Frequent", 6), ("Rare", 8)] {
            let text = format!("{class} at {time}");
            let exception =
                LoggedException { node: String::new(), file: String::new(), line: 1, text, times: 1 };
            all.add(class, Nanos(time), exception);
        }

        let new = Vec::from_iter(all.new_since(Nanos(5)).into_iter().map(|one| (one.text, one.times)));
        assert_eq!(new, [("Rare at 8".to_owned(), 1), ("Frequent at 6".to_owned(), 2)]);
    }
}
