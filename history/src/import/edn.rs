//! Parses EDN form by form, and converts the forms to JSON values.
//!
//! The recursion of the parser is limited by [`NESTING_LIMIT`], and the size of a form by [`FORM_LIMIT_BYTES`] and
//! [`FORM_LIMIT_VALUES`]. If all forms of a file are in one vector or list, they are read one by one too.
//!
//! Duplicate elements of sets are not detected, and tags are ignored. Clojure syntax beyond EDN (quotes, metadata, regular
//! expressions, functions) is an error.

use serde_json::{Map, Value};

use super::source::Source;
use super::{FORM_LIMIT_BYTES, FORM_LIMIT_VALUES, NESTING_LIMIT, is_digits, key_text, shortened};
use crate::canonical::{decimal, order, ratio};
use crate::file::PYTHON;
use crate::stop::{Next, Stop};

pub(super) type Entries = Vec<(String, Value)>;

enum Form {
    /// A map. That of an operation is never converted to a JSON object, to save the time.
    Map(Entries),
    Other(Value),
}

/// The forms of a file or of a text.
pub(super) struct Forms {
    source: Source,
    /// The bytes of the current token.
    token: Vec<u8>,
    /// The closing bracket of the collection around all forms.
    enclosing: Option<u8>,
    /// Whether a number or a name at the end of the input is complete.
    is_text: bool,
    /// The position of the current outermost form, and the number of its values.
    start: u64,
    values: u64,
}

impl Forms {
    pub(super) fn new(source: Source) -> Self {
        Self { source, token: Vec::new(), enclosing: None, is_text: false, start: 0, values: 0 }
    }

    /// The first form of a text, and its length in bytes.
    pub(super) fn first_of(text: &str) -> Result<(Value, usize), String> {
        let mut forms = Self { is_text: true, ..Self::new(Source::of_bytes(text.as_bytes())) };
        match forms.next() {
            Ok(Some((_, value))) => Ok((value, forms.source.position() as usize)),
            Ok(None) => Err("a value is missing".into()),
            Err(Stop::Invalid(_, reason)) => Err(reason),
            Err(_) => Err("the value is incomplete".into()),
        }
    }

    /// The next form, which must be a map, as entries in order.
    pub(super) fn next_map(&mut self) -> Next<Entries> {
        let Some((line, form)) = self.outermost()? else { return Ok(None) };
        let reason = "an operation must be a map with :process, :type, :f and :value";
        let Form::Map(entries) = form else { return Err(Stop::Invalid(line, reason.into())) };
        Ok(Some((line, entries)))
    }

    pub(super) fn next(&mut self) -> Next<Value> {
        self.outermost()?.map(|(line, form)| Ok((line, self.value(form)?))).transpose()
    }

    /// The next form, after brackets of the collection around all forms.
    fn outermost(&mut self) -> Next<Form> {
        while let Some(byte) = self.skip_blank()? {
            self.enclosing = match (byte, self.enclosing) {
                (b'[', None) if !self.is_text => Some(b']'),
                (b'(', None) if !self.is_text => Some(b')'),
                (_, Some(close)) if byte == close => None,
                _ => {
                    let line = self.source.line;
                    (self.start, self.values) = (self.source.position(), 0);
                    let Some(form) = self.form(byte, 0)? else { continue };
                    return Ok(Some((line, form)));
                }
            };
            self.source.bump();
        }
        if self.enclosing.is_some() { Err(self.truncation()) } else { Ok(None) }
    }

    /// Reads the form that starts with `first`, within `depth` collections, tags and discards. `None` if it is discarded.
    fn form(&mut self, first: u8, depth: usize) -> Result<Option<Form>, Stop> {
        let form = match first {
            b'[' => Form::Other(self.items(b']', depth)?),
            b'(' => Form::Other(self.items(b')', depth)?),
            b'{' => Form::Map(self.entries(depth)?),
            b']' | b')' | b'}' => return Err(self.source.error(format!("unexpected `{}`", first as char))),
            b'"' => Form::Other(self.string()?.into()),
            b'\\' => Form::Other(self.character()?.into()),
            b'#' => match self.second_byte()? {
                b'{' => Form::Other(self.items(b'}', depth)?),
                b'#' => Form::Other(self.name()?[1..].into()),
                b'_' => {
                    self.source.bump();
                    let discarded = self.form_after_prefix(depth)?;
                    return self.value(discarded).map(|_| None);
                }
                tag if tag.is_ascii_alphabetic() || tag == b':' => {
                    self.name()?;
                    return self.form_after_prefix(depth).map(Some);
                }
                other => return Err(self.source.error(format!("`#{}` is not EDN", other.escape_ascii()))),
            },
            _ => Form::Other(atom(self.name()?).map_err(Stop::at(self.source.line))?),
        };
        self.values += 1;
        if self.values > FORM_LIMIT_VALUES {
            return Err(self.source.error(format!("a form holds more than {FORM_LIMIT_VALUES} values")));
        }
        Ok(Some(form))
    }

    /// The form to which a tag or a discard applies.
    fn form_after_prefix(&mut self, depth: usize) -> Result<Form, Stop> {
        loop {
            let first = self.next_token(depth)?;
            if let Some(form) = self.form(first, depth + 1)? {
                return Ok(form);
            }
        }
    }

    /// Reads a vector, list or set.
    fn items(&mut self, close: u8, depth: usize) -> Result<Value, Stop> {
        let mut items = Vec::new();
        self.source.bump();
        while let Some(first) = Some(self.next_token(depth)?).filter(|first| *first != close) {
            let Some(form) = self.form(first, depth + 1)? else { continue };
            items.push(self.value(form)?);
        }
        self.source.bump();
        // This is a set. Its elements are sorted, because their order has no meaning.
        if close == b'}' {
            items.sort_unstable_by(order);
        }
        Ok(Value::Array(items))
    }

    fn entries(&mut self, depth: usize) -> Result<Entries, Stop> {
        let (mut entries, mut key) = (Vec::new(), None);
        self.source.bump();
        loop {
            match (self.next_token(depth)?, &key) {
                (b'}', None) => break,
                (b'}', Some(key)) => {
                    return Err(self.source.error(format!("the key `{key}` of a map has no value")));
                }
                (b'\'', None) => return Err(self.source.error(PYTHON)),
                // Nearly all keys are keywords, so this avoids an intermediate value.
                (b':', None) => match &self.name()?[1..] {
                    "" => return Err(self.source.error("a keyword has no name")),
                    name => key = Some(name.to_owned()),
                },
                (first, _) => {
                    let Some(form) = self.form(first, depth + 1)? else { continue };
                    match key.take() {
                        None => key = Some(key_text(self.value(form)?)),
                        Some(key) => entries.push((key, self.value(form)?)),
                    }
                }
            }
        }
        self.source.bump();
        Ok(entries)
    }

    #[inline]
    fn value(&self, form: Form) -> Result<Value, Stop> {
        let (count, object) = match form {
            Form::Other(value) => return Ok(value),
            Form::Map(entries) => (entries.len(), Map::from_iter(entries)),
        };
        (object.len() == count)
            .then(|| object.into())
            .ok_or_else(|| self.source.error("a map has a duplicate key"))
    }

    fn string(&mut self) -> Result<String, Stop> {
        self.source.bump();
        self.token.clear();
        if !self.source.take_string(&mut self.token)? {
            return Err(self.truncation());
        }
        unescape(self.text()?).map_err(Stop::at(self.source.line))
    }

    fn character(&mut self) -> Result<String, Stop> {
        let first = self.second_byte()?;
        if is_delimiter(first) {
            self.source.bump();
            return Ok(char::from(first).into());
        }
        character(self.name()?).map_err(Stop::at(self.source.line))
    }

    /// Reads the token up to the next delimiter.
    #[inline]
    fn name(&mut self) -> Result<&str, Stop> {
        self.token.clear();
        self.source.take_until(&mut self.token, is_delimiter)?;
        if self.is_text || self.source.peek()?.is_some() { self.text() } else { Err(self.truncation()) }
    }

    fn text(&self) -> Result<&str, Stop> {
        str::from_utf8(&self.token).map_err(|_| self.source.error("not UTF-8"))
    }

    /// Skips the first byte of a token, and returns the second one.
    fn second_byte(&mut self) -> Result<u8, Stop> {
        self.source.bump();
        self.source.peek()?.ok_or_else(|| self.truncation())
    }

    /// The first byte of the next token within a form at this depth. Checks the limits.
    #[inline]
    fn next_token(&mut self, depth: usize) -> Result<u8, Stop> {
        if depth == NESTING_LIMIT {
            return Err(self.source.error(format!("forms are nested deeper than {NESTING_LIMIT}")));
        }
        let first = self.skip_blank()?.ok_or_else(|| self.truncation())?;
        if self.source.position() - self.start > FORM_LIMIT_BYTES {
            return Err(self.source.error(format!("a form is longer than {FORM_LIMIT_BYTES} bytes")));
        }
        Ok(first)
    }

    /// The next byte after blanks and comments.
    #[inline]
    fn skip_blank(&mut self) -> Result<Option<u8>, Stop> {
        loop {
            match self.source.peek()? {
                Some(b';') => while self.source.next()?.is_some_and(|byte| byte != b'\n') {},
                Some(b' ' | b'\t' | b'\n' | b'\r' | b'\x0b' | b'\x0c' | b',') => self.source.bump(),
                next => return Ok(next),
            }
        }
    }

    fn truncation(&self) -> Stop {
        Stop::Truncated(self.source.line, "the last form is incomplete")
    }
}

/// Whether a byte ends a name or a number. It uses a table, because it is called for every byte.
fn is_delimiter(byte: u8) -> bool {
    const DELIMITERS: [bool; 256] = {
        let ending = b" \t\n\r\x0b\x0c,()[]{}\";\\^`~@";
        let mut table = [false; 256];
        let mut at = 0;
        while at < ending.len() {
            table[ending[at] as usize] = true;
            at += 1;
        }
        table
    };
    DELIMITERS[usize::from(byte)]
}

/// Reads a name or a number.
fn atom(text: &str) -> Result<Value, String> {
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

fn unescape(text: &str) -> Result<String, String> {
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
fn character(text: &str) -> Result<String, String> {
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

    fn read(text: &str) -> Result<Vec<Value>, Stop> {
        let mut forms = Forms::new(Source::of_bytes(text.as_bytes()));
        std::iter::from_fn(|| forms.next().transpose()).map(|form| Ok(form?.1)).collect()
    }

    #[test]
    fn collections_become_arrays_and_objects() {
        let forms = read("{:a [1 2], :b (3 #{4}) \"c\" {d nil}}").unwrap();
        assert_eq!(forms, [json!({"a": [1, 2], "b": [3, [4]], "c": {"d": null}})]);
    }

    #[test]
    fn forms_in_one_collection_are_read_one_by_one() {
        assert_eq!(read("[{:a 1}\n {:a 2}]\n").unwrap(), [json!({"a": 1}), json!({"a": 2})]);
        assert_eq!(read("({:a 1} #_{:a 3} ; end\n)").unwrap(), [json!({"a": 1})]);
        assert_eq!(read(" [] ").unwrap(), Vec::<Value>::new());
        assert_eq!(read("[[1]]").unwrap(), [json!([1])]);
    }

    #[test]
    fn tags_comments_and_discards_are_ignored() {
        let text =
            "; a comment\n#jepsen.history.Op{:at #inst \"2024\", #_#_:x 1 :e #object[java.A 0x1f \"m\"]}";
        assert_eq!(read(text).unwrap(), [json!({"at": "2024", "e": ["java.A", 31, "m"]})]);
        assert_eq!(read("{:a 1 #_ {:b #_ 2 3}} #_[4]").unwrap(), [json!({"a": 1})]);
        assert_eq!(read("#:ns{:a 1}").unwrap(), [json!({"a": 1})]);
    }

    #[test]
    fn input_that_ends_inside_a_form_is_truncated() {
        for text in
            ["{", "{:a", "{:a \"b", "[{:a 1}", "#", "#tag", "#_", "{:a \\", "{:", "{:a 1x", "nil", "{:a #{1}"]
        {
            assert!(matches!(read(text), Err(Stop::Truncated(1, _))), "{text}");
        }
    }

    #[test]
    fn invalid_forms_are_errors_with_their_line() {
        for text in
            ["\n]", "\n{:a}", "\n{:a 1 :a 2}", "\n{:a [1}", "\n#\"re\"", "\n{:a 12x}", "\n^x 1", "\n{:a #_}"]
        {
            assert!(matches!(read(text), Err(Stop::Invalid(2, _))), "{text}");
        }
    }

    #[test]
    fn nesting_is_limited() {
        let deep = |levels: usize| format!("{{:a {}{}}}", "[".repeat(levels), "]".repeat(levels));
        assert!(read(&deep(NESTING_LIMIT - 1)).is_ok());
        for text in [deep(NESTING_LIMIT), "#_".repeat(1_000_000), "#a ".repeat(1_000_000)] {
            assert_eq!(
                format!("{:?}", read(&text)),
                r#"Err(Invalid(1, "forms are nested deeper than 128"))"#
            );
        }
    }

    #[test]
    fn first_form_of_a_text_has_its_length() {
        assert_eq!(Forms::first_of("[1 2] rest"), Ok((json!([1, 2]), 5)));
        assert_eq!(Forms::first_of(" 12"), Ok((json!(12), 3)));
        assert_eq!(Forms::first_of("").unwrap_err(), "a value is missing");
        assert_eq!(Forms::first_of("[1").unwrap_err(), "the value is incomplete");
    }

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
