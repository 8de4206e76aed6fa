//! A table has the same history in every form in which programs save it.

use proptest::collection::vec;
use proptest::prelude::*;
use serde_json::{Value, json};

use crate::history_of;

/// The forms that a program uses.
#[derive(Debug, Clone)]
struct Style {
    separator: char,
    booleans: [&'static str; 2],
    missing: &'static str,
    is_float: bool,
    above: &'static str,
    line_end: &'static str,
    is_quoted: bool,
    has_last_line_end: bool,
}

prop_compose! {
    /// The cells of an operation, without its times.
    fn row()(
        (client, key) in (0..3_u8, 0..3_u8),
        (f, values) in (0..3, [10..14_u8, 10..14_u8]),
        (is_true, is_successful) in (any::<bool>(), prop::bool::weighted(0.8)),
    ) -> Value {
        match f {
            0 => json!([client, "read", key, null, values[0], 0, 0, is_successful]),
            1 => json!([client, "write", key, values[0], null, 0, 0, is_successful]),
            _ => json!([client, "cas", key, values, is_true, 0, 0, is_successful]),
        }
    }
}

const BOOLEANS: [[&str; 2]; 6] =
    [["true", "false"], ["TRUE", "FALSE"], ["True", "False"], ["yes", "no"], ["1", "0"], ["1.0", "0.0"]];

prop_compose! {
    fn style()(
        separator in prop::sample::select(&[',', ';', '\t', '|'][..]),
        booleans in prop::sample::select(&BOOLEANS[..]),
        missing in prop::sample::select(&["", "None", "NULL", "NaN", "<nil>"][..]),
        above in prop::sample::select(&["", "Run of Monday\n", "\n# exported by a viewer\n\n"][..]),
        line_end in prop::sample::select(&["\n", "\r\n"][..]),
        [is_float, is_quoted, has_last_line_end] in any::<[bool; 3]>(),
    ) -> Style {
        Style { separator, booleans, missing, is_float, above, line_end, is_quoted, has_last_line_end }
    }
}

const NAMES: [&str; 8] = ["client", "op", "key", "input", "output", "start", "end", "success"];

fn saved(rows: &[Value], style: &Style) -> String {
    let cell = |value: &Value| {
        let text = match value {
            Value::Null => style.missing.to_owned(),
            Value::Bool(value) => style.booleans[usize::from(!value)].to_owned(),
            // Seconds, with a decimal comma where the separator allows it.
            Value::Number(time) if time.is_f64() => {
                let point = if style.separator == ';' { "," } else { "." };
                format!("{:.3}", time.as_f64().unwrap()).replace('.', point)
            }
            Value::Number(number) if style.is_float => format!("{number}.0"),
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        let is_quoted = style.is_quoted || text.contains(style.separator);
        if is_quoted { format!("\"{}\"", text.replace('"', "\"\"")) } else { text }
    };
    let separator = style.separator.to_string();
    let line = |row: &Value| Vec::from_iter(row.as_array().unwrap().iter().map(cell)).join(&separator);
    let lines: Vec<String> = [NAMES.join(&separator)].into_iter().chain(rows.iter().map(line)).collect();
    let end = if style.has_last_line_end { style.line_end } else { "" };
    format!("{}{}{end}", style.above.replace('\n', style.line_end), lines.join(style.line_end))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn history_does_not_depend_on_the_program_that_saved_it(mut rows in vec(row(), 1..8), style in style()) {
        let mut objects = String::new();
        for (row, start_ms) in rows.iter_mut().zip((1..).step_by(10).map(|ms: u32| f64::from(ms))) {
            // The operations follow one another.
            (row[5], row[6]) = (json!(start_ms / 1e3), json!((start_ms + 4.0) / 1e3));
            objects += &format!("{}\n", Value::from_iter(NAMES.into_iter().zip(row.as_array().unwrap().clone())));
        }
        let text = saved(&rows, &style);
        prop_assert_eq!(history_of(&text).operations, history_of(&objects).operations, "{}", text);
    }
}
