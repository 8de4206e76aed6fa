//! The parts of a secret that a program can print after it has parsed or decoded it.
//!
//! The syntax of the value is not known, so it is split in each likely way. A short part is not returned: it occurs by chance.

use std::path::Path;

use base64::Engine;
use base64::prelude::{BASE64_STANDARD_NO_PAD, BASE64_URL_SAFE_NO_PAD};
use internal::lists::distinct;
use internal::text::from_hex;
use percent_encoding::percent_decode_str;
use serde_json::Value;

use super::{in_logins, in_text, looks_like_key, plausible};

/// From this length on, no value occurs by chance.
const LONG_CHARS: usize = 12;
/// What a long item stands for is a secret from this length on. Twelve characters of base64 with padding have seven bytes.
const DECODED_CHARS: usize = 7;
const RANDOM_CHARS: usize = 16;

/// How often a value can be wrapped: JSON in base64 in JSON.
const MOST_LAYERS: usize = 3;
const MOST_PREFIXES: usize = 3;
/// What separates the items of lists, of pairs and of URLs.
const SEPARATORS: [char; 18] =
    [' ', '\t', '\n', ',', ';', ':', '&', '|', '@', '?', '#', '"', '\'', '<', '>', '[', ']', '\r'];

pub fn is_long(value: &str) -> bool {
    value.chars().count() >= LONG_CHARS
}

/// Whether a value is so long a run of letters and digits that no other text has a piece of it.
pub fn is_random(value: &str) -> bool {
    value.len() >= RANDOM_CHARS
        && value.bytes().all(|byte| byte.is_ascii_alphanumeric())
        && looks_like_key(value)
}

/// Whether a value is a path that exists, or a list such as `PATH` that has one.
pub fn is_paths(value: &str) -> bool {
    let exists = |path: &str| Path::new(path).exists();
    let is_entry = |entry: &str| entry.is_empty() || entry.contains('/') || exists(entry);
    let has_folder = || value.split(':').any(|entry| entry.starts_with('/') && exists(entry));
    exists(value) || has_folder() && value.split(':').all(is_entry)
}

/// The long items of a value and its decoded forms, each also with its own. Bytes that are not text come as hexadecimal digits.
pub fn parts(value: &str) -> Vec<String> {
    let mut all = Vec::new();
    if !is_paths(value) {
        add_parts(value, MOST_LAYERS, &mut all);
    }
    distinct(all.into_iter().filter(|part| part != value && !is_paths(part)))
}

/// The credentials before the hosts of the URLs in a text: a password, or a token in the place of the user.
pub fn in_urls(text: &str) -> Vec<String> {
    let urls = text.split_whitespace().filter(|word| word.contains("://"));
    let authorities = urls.clone().filter_map(|url| url.split_once("://")?.1.split('/').next());
    let users = authorities.filter_map(|authority| authority.rsplit_once('@')?.0.split(':').next());
    plausible(users.filter(|user| is_long(user)).map(str::to_owned).chain(urls.flat_map(in_logins)).collect())
}

fn add_parts(value: &str, layers: usize, all: &mut Vec<String>) {
    let mut inner = Vec::new();
    match serde_json::from_str(value) {
        Ok(json @ (Value::Object(_) | Value::Array(_) | Value::String(_))) => add_leaves(json, &mut inner),
        _ => {
            let items = items(value);
            let joined: String = value.split_whitespace().collect();
            for item in items.iter().chain([&joined]) {
                let Some(bytes) = decoded(item) else { continue };
                match String::from_utf8(bytes.clone()).ok().filter(|text| is_printable(text)) {
                    Some(text) => {
                        all.extend(
                            Some(text.trim()).filter(|text| text.len() >= DECODED_CHARS).map(str::to_owned),
                        );
                        inner.push(text);
                    }
                    None if looks_like_key(item) || item.contains(char::is_uppercase) => {
                        all.extend(of_binary(&bytes, item))
                    }
                    None => {}
                }
            }

            // A form has `+` for a blank.
            let of_forms = items.iter().filter(|item| item.contains('+')).map(|item| item.replace('+', " "));
            all.extend(of_forms.map(|item| percent_decode_str(&item).decode_utf8_lossy().into_owned()));
            all.extend(items);
        }
    }

    for text in distinct(inner) {
        all.extend(in_text(&text));
        if layers > 1 {
            add_parts(&text, layers - 1, all);
        }
    }
}

/// The names of fields belong to the format, and programs have them too, unless they are random.
fn add_leaves(json: Value, leaves: &mut Vec<String>) {
    match json {
        Value::String(text) => leaves.push(text),
        Value::Number(number) => leaves.push(number.to_string()),
        Value::Array(items) => items.into_iter().for_each(|item| add_leaves(item, leaves)),
        Value::Object(fields) => {
            for (name, value) in fields {
                leaves.extend(has_token(&name).then_some(name));
                add_leaves(value, leaves);
            }
        }
        Value::Null | Value::Bool(_) => {}
    }
}

/// The lines of a text, and what lies between separators. A password can have any separator but the one that ends it.
fn items(text: &str) -> Vec<String> {
    // A variable often has the two characters in place of a line break.
    let text = text.replace("\\n", "\n");
    let lines =
        text.lines().map(str::trim).filter(|line| !line.starts_with("-----") || !line.ends_with("-----"));

    let mut all = Vec::new();
    for line in lines {
        let by_one = SEPARATORS.iter().flat_map(|separator| line.split(*separator));
        all.extend(by_one.filter(|item| !is_name(line, item)));

        // Base64 has slashes, and a host name has dots.
        for word in line.split(SEPARATORS).filter(|word| !is_name(line, word)).map(without_name) {
            all.push(word);
            all.extend(word.split('/').chain(word.split(['/', '.'])));
            all.extend(word.split(|c: char| !c.is_ascii_alphanumeric()).filter(|run| is_random(run)));

            // A program may strip the prefixes that tell the kind of a token, as in `sk_live_`.
            let rests = word.match_indices(['-', '_']).take(MOST_PREFIXES).map(|(at, _)| &word[at + 1..]);
            all.extend(rests.filter(|rest| has_token(rest)));
        }
    }

    let values = Vec::from_iter(all.iter().map(|item| without_name(item)));
    let all = all.into_iter().chain(values).map(|item| item.trim().trim_matches(['"', '\'']));
    distinct(all.filter(|item| is_long(item)).map(str::to_owned))
}

/// Whether a word is long, and has digits and letters of both cases, as no name has.
fn has_token(word: &str) -> bool {
    let kinds = [char::is_ascii_digit, char::is_ascii_lowercase, char::is_ascii_uppercase];
    is_random(word) || is_long(word) && kinds.iter().all(|is_kind| word.chars().any(|c| is_kind(&c)))
}

/// Whether an item is the name in `name: value`.
fn is_name(line: &str, item: &str) -> bool {
    let name = item.trim_end_matches(':');
    let has_value = || line.strip_prefix(name).is_some_and(|rest| rest == ":" || rest.starts_with(": "));
    name.chars().all(|c| c.is_ascii_alphabetic() || "_-".contains(c)) && has_value()
}

/// The value of `name=value`. Base64 ends with that character.
fn without_name(item: &str) -> &str {
    let value = item.split_once('=').map(|(_, value)| value);
    value.filter(|value| !value.trim_end_matches('=').is_empty()).unwrap_or(item)
}

/// What an item in the escapes of URLs, in hexadecimal digits or in base64 stands for.
fn decoded(item: &str) -> Option<Vec<u8>> {
    if item.contains('%') {
        let bytes = Vec::from_iter(percent_decode_str(item));
        return (bytes != item.as_bytes()).then_some(bytes);
    }

    let digits = item.strip_prefix("0x").unwrap_or(item);
    let encoded = item.trim_end_matches('=');
    let in_base64 =
        || BASE64_STANDARD_NO_PAD.decode(encoded).or_else(|_| BASE64_URL_SAFE_NO_PAD.decode(encoded));
    from_hex(digits).or_else(|| in_base64().ok()).filter(|_| is_long(item))
}

fn is_printable(text: &str) -> bool {
    text.chars().all(|c| !c.is_control() || c.is_ascii_whitespace())
}

/// A key as programs print it: in hexadecimal digits, as a literal of Python, and in base64 unless it was `given` so.
fn of_binary(bytes: &[u8], given: &str) -> Vec<String> {
    let hex = Vec::from_iter(bytes.iter().map(|byte| format!("{byte:02x}"))).concat();
    let literal = bytes.escape_ascii().to_string().replace("\\\"", "\"").replace("\\'", "'");
    let in_base64 = given.to_lowercase().ends_with(&hex).then(|| BASE64_STANDARD_NO_PAD.encode(bytes));
    [hex.to_uppercase(), hex, literal].into_iter().chain(in_base64).collect()
}

#[cfg(test)]
mod tests {
    use base64::prelude::BASE64_STANDARD;

    use super::*;

    #[test]
    fn secret_is_found_in_each_wrapping() {
        const SECRET: &str = "Kq7zvw0123456789x";
        let account =
            format!(r#"{{"keys": [{{"pem": "-----BEGIN KEY-----\n{SECRET}\n-----END KEY-----\n"}}]}}"#);
        for value in [
            account.clone(),
            BASE64_STANDARD.encode(&account),
            BASE64_STANDARD.encode(format!("shop:{SECRET}")),
            format!(
                "eyJhbGciOiJub25lIn0.{}.",
                BASE64_URL_SAFE_NO_PAD.encode(format!(r#"{{"id":"{SECRET}"}}"#))
            ),
            of_binary(SECRET.as_bytes(), "")[0].clone(),
            format!("https://{SECRET}@errors.example.org/42"),
            format!("https://hooks.example.org/services/T0/{SECRET}"),
            format!("https://example.org/a?sig=%4B{}&b=1", &SECRET[1..]),
            format!("first,{SECRET},third"),
            format!("Endpoint=sb://a/;Shared={SECRET};Mode=1"),
            format!("users:\n  - login: '{SECRET}'\n"),
            format!(r"-----BEGIN KEY-----\n{SECRET}\n-----END KEY-----"),
        ] {
            assert!(parts(&value).iter().any(|part| part == SECRET), "{value}: {:?}", parts(&value));
        }
    }

    #[test]
    fn short_decoded_form_field_name_and_token_without_its_prefix_are_parts() {
        for (value, part) in [
            (&*BASE64_STANDARD.encode("sesame-77"), "sesame-77"),
            ("user=shop&pw=open+sesame+%3777", "open sesame 777"),
            (r#"{"Kq7z-vw01_23456789x": "admin"}"#, "Kq7z-vw01_23456789x"),
            ("sk_live_Kq7z-vw01_23456789x", "Kq7z-vw01_23456789x"),
        ] {
            assert!(parts(value).iter().any(|found| found == part), "{value}: {:?}", parts(value));
        }
    }

    #[test]
    fn binary_key_is_found_as_it_is_printed() {
        let found = parts(&BASE64_STANDARD.encode(b"\xff\x00key\x80\x81\x82\x83"));
        assert!(found.contains(&"ff006b657980818283".to_owned()), "{found:?}");
        assert!(found.contains(&r"\xff\x00key\x80\x81\x82\x83".to_owned()), "{found:?}");
    }

    #[test]
    fn names_short_items_and_paths_are_not_parts() {
        for value in [
            r#"{"private_key_id": "short", "header": "-----BEGIN PRIVATE KEY-----"}"#,
            "/usr/bin:/does/not/exist/any-longer::node_modules/.bin",
        ] {
            assert_eq!(parts(value), [""; 0], "{value}");
        }
        assert!(
            !parts("certificate-authority: a\nlogin_of_the_user=b")
                .iter()
                .any(|part| !part.contains([':', '=']))
        );
        assert!(!is_paths("/Xk9fQ/0123456789") && !is_paths("/usr/bin:Sesame") && !is_paths("https://a/"));
    }

    #[test]
    fn only_the_credentials_of_a_url_are_in_it() {
        assert_eq!(
            in_urls("https://Kq7zvw0123456789@example.org/long-name-of-a-project"),
            ["Kq7zvw0123456789"]
        );
        assert_eq!(in_urls("see https://ci:Sesame@example.org/a"), ["Sesame"]);
        assert_eq!(in_urls("fix token: refresh; git@example.org:a/b.git ssh://git@example.org/a"), [""; 0]);
    }
}
