//! Converts EDN atoms to JSON values: names, numbers, strings and characters.

use serde_json::Value;

use crate::canonical::{decimal, ratio};
use crate::import::{is_digits, shortened};

/// Reads a name or a number.
pub(super) fn atom(text: &str) -> Result<Value, String> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    if unsigned.starts_with(|first: char| first.is_ascii_digit()) {
        return number(text, unsigned).ok_or_else(|| format!("`{}` is not a number", shortened(text)));
    }
    match text {
        "nil" => Ok(Value::Null),
        "true" => Ok(true.into()),
        "false" => Ok(false.into()),
        "" => Err("unexpected character".into()),
        ":" => Err("a keyword has no name".into()),
        _ => Ok(text.strip_prefix(':').unwrap_or(text).into()),
    }
}

/// Reads a number. It becomes a string if a JSON number cannot represent it exactly.
fn number(text: &str, unsigned: &str) -> Option<Value> {
    if let Some(hexadecimal) = unsigned.strip_prefix("0x").or_else(|| unsigned.strip_prefix("0X")) {
        let is_plain = text == unsigned && hexadecimal.bytes().all(|byte| byte.is_ascii_hexdigit());
        return u64::from_str_radix(hexadecimal, 16).ok().filter(|_| is_plain).map(Value::from);
    }
    let whole = unsigned.strip_suffix('N').unwrap_or(unsigned);
    if is_digits(whole) {
        // A leading zero is octal in Clojure and invalid in EDN.
        let signed = text.strip_prefix('+').unwrap_or(text);
        let is_octal = whole.len() > 1 && whole.starts_with('0');
        return (!is_octal).then(|| integer(signed.strip_suffix('N').unwrap_or(signed)));
    }
    if let Some((numerator, denominator)) = unsigned.split_once('/') {
        let reduced = ratio(text).filter(|_| is_digits(numerator) && is_digits(denominator))?;
        return Some(if reduced.contains('/') { reduced.into() } else { integer(&reduced) });
    }
    if let Some(exact) = unsigned.strip_suffix('M') {
        let _: f64 = exact.parse().ok()?;
        return decimal(text.strip_suffix('M')?).map(Value::from);
    }
    let float: f64 = text.parse().ok()?;
    // Both zeros are equal, and JSON has no infinities.
    let number = serde_json::Number::from_f64(if float == 0.0 { 0.0 } else { float });
    Some(number.map_or_else(|| if float > 0.0 { "Inf" } else { "-Inf" }.into(), Value::Number))
}

fn integer(text: &str) -> Value {
    let number = text.parse::<i64>().map(Value::from).or_else(|_| text.parse::<u64>().map(Value::from));
    number.unwrap_or_else(|_| text.into())
}

pub(super) fn unescape(text: &str) -> Result<String, String> {
    let (mut result, mut rest) = (String::with_capacity(text.len()), text);
    while let Some((plain, escape)) = rest.split_once('\\') {
        result.push_str(plain);
        rest = escape.get(1..).unwrap_or_default();
        result.push(match escape.chars().next().unwrap_or(' ') {
            't' => '\t',
            'r' => '\r',
            'n' => '\n',
            'b' => '\u{8}',
            'f' => '\u{c}',
            same @ ('\\' | '"') => same,
            'u' => unicode(&mut rest).ok_or("a string has an invalid `\\u` escape")?,
            other => return Err(format!("a string has the unknown escape `\\{other}`")),
        });
    }
    Ok(result + rest)
}

/// Consumes the four digits after `\u`, or a surrogate pair.
fn unicode(text: &mut &str) -> Option<char> {
    let unit = |prefix| {
        let (digits, rest) = text.strip_prefix(prefix)?.split_at_checked(4)?;
        *text = rest;
        u16::from_str_radix(digits, 16).ok().filter(|_| !digits.starts_with('+'))
    };
    // The second unit is only read after a high surrogate.
    char::decode_utf16(["", "\\u"].into_iter().map_while(unit)).next()?.ok()
}

/// Reads the text after the backslash of a character.
pub(super) fn character(text: &str) -> Result<String, String> {
    let named = match text {
        _ if text.chars().count() == 1 => return Ok(text.into()),
        "newline" => '\n',
        "return" => '\r',
        "space" => ' ',
        "tab" => '\t',
        "backspace" => '\u{8}',
        "formfeed" => '\u{c}',
        _ => {
            let mut digits = text.strip_prefix('u').filter(|digits| digits.len() == 4).unwrap_or_default();
            unicode(&mut digits).ok_or_else(|| format!("unknown character `\\{}`", shortened(text)))?
        }
    };
    Ok(named.into())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn keywords_become_names_without_colon() {
        assert_eq!(atom("nil"), Ok(Value::Null));
        assert_eq!(atom("true"), Ok(json!(true)));
        assert_eq!(atom(":jepsen.db/ok?"), Ok(json!("jepsen.db/ok?")));
        assert_eq!(atom("a.b/c"), Ok(json!("a.b/c")));
        assert_eq!(atom("-"), Ok(json!("-")));
        assert!(atom(":").is_err() && atom("").is_err());
    }

    #[test]
    fn numbers_that_json_does_not_have_are_strings() {
        for (text, value) in [
            ("0", json!(0)),
            ("-7", json!(-7)),
            ("+7", json!(7)),
            ("18446744073709551615", json!(u64::MAX)),
            ("-9223372036854775808", json!(i64::MIN)),
            ("12N", json!(12)),
            ("0x1F", json!(31)),
            ("1.5", json!(1.5)),
            ("-1e3", json!(-1000.0)),
            ("4/2", json!(2)),
            ("-6/3", json!(-2)),
            ("0/5", json!(0)),
            ("18446744073709551616", json!("18446744073709551616")),
            ("+99999999999999999999N", json!("99999999999999999999")),
            ("+1/3", json!("1/3")),
            ("-2/6", json!("-1/3")),
            ("1.50M", json!("1.5M")),
            ("5M", json!("5M")),
            ("1e999", json!("Inf")),
            ("-1e999", json!("-Inf")),
        ] {
            assert_eq!(atom(text), Ok(value), "{text}");
        }
    }

    #[test]
    fn invalid_numbers_are_errors() {
        for text in "1a 012 1/ 1/b 1/0 0x 0x+1 -0x1 1.2.3 +1_000 1.5MM 0xfffffffffffffffff".split(' ') {
            assert!(atom(text).is_err(), "{text}");
        }
    }

    #[test]
    fn strings_are_unescaped() {
        assert_eq!(unescape("a\\n\\\"\\\\ \\u00e9 \\ud83d\\ude00").unwrap(), "a\n\"\\ é 😀");
        for text in ["\\q", "\\u12", "\\ud83d", "\\ud83dx", "\\udc00", "\\u+123", "\\"] {
            assert!(unescape(text).is_err(), "{text}");
        }
    }

    #[test]
    fn characters_are_single_or_named() {
        for (text, value) in [("a", "a"), ("newline", "\n"), ("u0041", "A"), ("(", "("), ("é", "é")] {
            assert_eq!(character(text).unwrap(), value);
        }
        assert!(character("ab").is_err() && character("ud800").is_err() && character("u00éé").is_err());
    }
}
