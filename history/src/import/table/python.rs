//! Reads Python literals, as `repr` and data frames write them: `['a', None]`, `(5, 2)`, `{1, 2}`, `{'x': 1}`.
//!
//! Tuples become lists, and sets become sorted lists, as in EDN. Strings have the escapes of Python that JSON has too.

use serde_json::{Map, Value};

use crate::canonical::{order, whole_if_exact};
use crate::import::{NESTING_LIMIT, is_digits, key_text};

/// The value of a whole text; `None` if it is not a literal.
pub(super) fn literal(text: &str) -> Option<Value> {
    let mut parser = Parser { rest: text };
    let value = parser.value(NESTING_LIMIT)?;
    parser.rest.trim_ascii().is_empty().then_some(value)
}

struct Parser<'a> {
    rest: &'a str,
}

impl Parser<'_> {
    /// Skips blanks, and `token` if it follows.
    fn eat(&mut self, token: char) -> bool {
        self.rest = self.rest.trim_ascii_start();
        let Some(rest) = self.rest.strip_prefix(token) else { return false };
        self.rest = rest;
        true
    }

    fn value(&mut self, depth: usize) -> Option<Value> {
        let depth = depth.checked_sub(1)?;
        match () {
            () if self.eat('[') => self.items(']', depth).map(Value::Array),
            () if self.eat('(') => self.items(')', depth).map(Value::Array),
            () if self.eat('{') => self.braces(depth),
            () if self.eat('\'') => self.string('\''),
            () if self.eat('"') => self.string('"'),
            () => self.word(),
        }
    }

    fn items(&mut self, close: char, depth: usize) -> Option<Vec<Value>> {
        let mut items = Vec::new();
        while !self.eat(close) {
            items.push(self.value(depth)?);
            // A comma may follow the last item, and has to separate the others.
            if !self.eat(',') {
                return self.eat(close).then_some(items);
            }
        }
        Some(items)
    }

    /// A dictionary or a set.
    fn braces(&mut self, depth: usize) -> Option<Value> {
        let (mut entries, mut items) = (Map::new(), Vec::new());
        while !self.eat('}') {
            let first = self.value(depth)?;
            if self.eat(':') {
                entries.insert(key_text(first), self.value(depth)?);
            } else {
                items.push(first);
            }
            if !self.eat(',') && !self.rest.starts_with('}') {
                return None;
            }
        }
        items.sort_unstable_by(order);
        if items.is_empty() { Some(entries.into()) } else { entries.is_empty().then(|| items.into()) }
    }

    fn string(&mut self, quote: char) -> Option<Value> {
        let mut text = String::new();
        let mut characters = self.rest.chars();
        loop {
            match characters.next()? {
                '\\' => text.push(match characters.next()? {
                    'n' => '\n',
                    't' => '\t',
                    'r' => '\r',
                    same @ ('\\' | '\'' | '"') => same,
                    _ => return None,
                }),
                end if end == quote => break,
                other => text.push(other),
            }
        }
        self.rest = characters.as_str();
        Some(text.into())
    }

    fn word(&mut self) -> Option<Value> {
        let end = self.rest.find(|c: char| !c.is_ascii_alphanumeric() && !"+-._".contains(c));
        let (word, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        self.rest = rest;
        match word {
            "None" | "nan" => Some(Value::Null),
            "True" => Some(true.into()),
            "False" => Some(false.into()),
            _ => {
                let number: serde_json::Number = serde_json::from_str(word).ok()?;
                let is_long = number.is_f64() && is_digits(word.trim_start_matches('-'));
                Some(if is_long { word.into() } else { whole_if_exact(number).into() })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn literals_become_json() {
        for (text, value) in [
            ("['a', \"b\", 'it\\'s', 'a b']", json!(["a", "b", "it's", "a b"])),
            ("(5, 2)", json!([5, 2])),
            ("(5,)", json!([5])),
            ("[None, True, False, -1, 2.0, 1.5]", json!([null, true, false, -1, 2, 1.5])),
            ("{3, 1, 2}", json!([1, 2, 3])),
            ("{'x': 1, 2: [3]}", json!({"x": 1, "2": [3]})),
            ("[('r', 1, None), ('w', 'y', 3)]", json!([["r", 1, null], ["w", "y", 3]])),
            ("[36893488147419103232]", json!(["36893488147419103232"])),
            ("[]", json!([])),
            ("{}", json!({})),
        ] {
            assert_eq!(literal(text), Some(value), "{text}");
        }
    }

    #[test]
    fn other_texts_are_not_literals() {
        for text in ["[1 2]", "[1", "a", "['a]", "{1: 2, 3}", "[1] 2", "#{1}", "[,]", "{1 2}"] {
            assert_eq!(literal(text), None, "{text}");
        }
        assert_eq!(literal(&"[".repeat(100_000)), None, "nested too deeply");
    }
}
