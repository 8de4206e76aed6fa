//! Finds the passwords inside connection strings, options and commands, so that a run can remove them from its files.
//!
//! The syntax of a text is not known: in `password=a&b` the password of a URL is `a`, and that of libpq is `a&b`. Each likely
//! reading is returned, because a wrong one only removes too much from a log. A password that nothing marks is not found.

mod parts;

use std::sync::LazyLock;

use internal::lists::distinct;
use internal::text::LEAST_SECRET_CHARS;
use percent_encoding::percent_decode_str;
use regex_lite::Regex;

pub use self::parts::{in_urls, is_long, is_paths, is_random, parts};

/// The name of a password, by its end. So `password_encryption` and `--password-file` are not among them.
const NAME: &str = r"[\w.-]*(?:pass(?:word|wd|phrase)?|pwd|secret|token|credentials?|masterauth|(?:access|account|api|master|private|secret)[-_.]?key)";
/// What is between a name and its value in connection strings, YAML, JSON, XML and SQL.
const SEPARATOR: &str = r#"=|[ \t]+=[ \t]*|\\?["']?:[ \t]+|\\?["']:|>|[ \t]+"#;

/// A variable with one of these in its name has a secret.
const SECRET_WORDS: [&str; 9] =
    ["AUTH", "CREDENTIAL", "KEY", "PASS", "PRIVATE", "PWD", "SALT", "SECRET", "TOKEN"];
/// A shorter word of letters and digits is more likely a name.
const LEAST_KEY_CHARS: usize = 10;

/// The values of switches such as `AUTH_ENABLED`.
const PLAIN_VALUES: [&str; 7] = ["disabled", "enabled", "false", "none", "null", "true", "trust"];
/// What may end a value without quotes, or be a part of it.
const DELIMITERS: [char; 7] = ['&', ';', ',', ')', '"', '\'', '\\'];
/// The settings of Redis, whose files have no `=`.
const DIRECTIVES: [&str; 2] = ["requirepass", "masterauth"];

/// How a client takes a password with an option that means something else to other programs.
#[derive(Clone, Copy)]
enum ClientOption {
    /// `-pVALUE`
    Joined(&'static str),
    /// `-a VALUE`
    Separate(&'static str),
    /// `-u USER:VALUE`
    Login(&'static str),
}

/// By the beginning of the name of the program.
const CLIENT_OPTIONS: [(&str, ClientOption); 9] = [
    ("cqlsh", ClientOption::Separate("-p")),
    ("curl", ClientOption::Login("-u")),
    ("curl", ClientOption::Login("--user")),
    ("mariadb", ClientOption::Joined("-p")),
    ("mongo", ClientOption::Separate("-p")),
    ("mysql", ClientOption::Joined("-p")),
    ("redis-cli", ClientOption::Separate("-a")),
    ("sqlcmd", ClientOption::Separate("-P")),
    ("valkey-cli", ClientOption::Separate("-a")),
];

/// The passwords in the value of a variable, in a script, or in a file of settings.
pub fn in_text(text: &str) -> Vec<String> {
    let mut found = after_names(text);
    found.extend(text.split_whitespace().flat_map(in_logins));
    found.extend(text.lines().flat_map(in_shell_line));
    plausible(found)
}

/// The passwords in the arguments of a program.
pub(crate) fn in_command(words: &[String]) -> Vec<String> {
    let mut found = after_options(words);
    found.extend(words.iter().flat_map(|word| in_text(word)));
    plausible(found)
}

/// What looks like a secret in the arguments that a user has typed: their passwords, the values of variables with a secret name, and
/// the credentials in HTTP headers.
pub fn in_typed(words: &[String]) -> Vec<String> {
    static VARIABLE: LazyLock<Regex> =
        LazyLock::new(|| regex(r#"(?:^|[\s=;"'])(\w[\w.]*)=(?:"([^"]*)"|'([^']*)'|([^\s;&"']+))"#));
    static HEADER: LazyLock<Regex> = LazyLock::new(|| {
        regex(
            r#"(?i)\b(?:authorization|cookie|x-[\w-]*(?:auth|key|token)[\w-]*)["']?\s*[:=]\s*["']?(?:(?:basic|bearer|token) +)?([^"'\n]+)"#,
        )
    });

    let mut found = in_command(words);
    let mut previous = "";
    for word in words {
        let (option, argument) = match word.split_once('=') {
            Some((option, argument)) if option.starts_with("--") => (option, argument),
            _ => (previous, word.as_str()),
        };
        previous = word;

        // Here a space does not end the value, as it does in a script.
        let setting = argument.split_once('=').filter(|_| ["--node-env", "--value"].contains(&option));
        let mut variables = Vec::from_iter(setting);
        for variable in VARIABLE.captures_iter(argument) {
            let mut parts = variable.iter().skip(1).flatten().map(|part| part.as_str());
            variables.extend(parts.next().zip(parts.next()));
        }

        // A number is a limit, as in `MAX_KEYS` and `TOKEN_TTL`, unless the name ends with the word.
        let is_limit = |name: &str, value: &str| {
            value.parse::<u32>().is_ok()
                && !SECRET_WORDS.iter().any(|word| name.to_uppercase().ends_with(word))
        };
        variables.retain(|(name, value)| is_secret_name(name) && !is_limit(name, value));
        found.extend(variables.into_iter().map(|(_, value)| value.to_owned()));

        for header in HEADER.captures_iter(argument) {
            let cookies = header[1].split(';').filter_map(|cookie| Some(cookie.split_once('=')?.1));
            found.extend(cookies.chain([header[1].trim()]).map(str::to_owned));
        }
    }

    // The reading that goes on after a closing quote would hide the rest of a command.
    let found = plausible(found);
    let passes_quote = |long: &str| {
        let mut rests = found.iter().filter_map(|short| long.strip_prefix(short.as_str()));
        rests.any(|rest| rest.starts_with("' ") || rest.starts_with("\" "))
    };
    found.iter().filter(|value| !passes_quote(value)).cloned().collect()
}

pub(crate) fn is_secret_name(variable: &str) -> bool {
    SECRET_WORDS.iter().any(|word| variable.to_uppercase().contains(word))
}

/// Whether a value is one long word of letters and digits.
pub fn looks_like_key(value: &str) -> bool {
    value.len() >= LEAST_KEY_CHARS
        && value.contains(|c: char| c.is_ascii_digit())
        && value.contains(|c: char| c.is_ascii_alphabetic())
        && !value.contains([' ', ':', ','])
}

/// Whether a value only switches something on or off.
pub(crate) fn is_switch(value: &str) -> bool {
    PLAIN_VALUES.contains(&value.to_lowercase().as_str())
}

/// Adds the form that a server has after it has parsed a URL, and drops what only stands for a password.
fn plausible(found: Vec<String>) -> Vec<String> {
    // `$NAME`, `${NAME}` and `$(cat FILE)`. A random password can begin with `$` too.
    static EXPANSION: LazyLock<Regex> =
        LazyLock::new(|| regex(r"^(?:\$[A-Z0-9_]*[A-Z]$|\$\{\w+(?:\}$|:?[-?])|(?:\$\(|`)(?:cat\b|<))"));

    // Base64 can begin with a slash too.
    let is_path = |value: &str| value.starts_with('/') && !value.contains(char::is_uppercase);
    let is_password = |value: &String| {
        value.chars().count() >= LEAST_SECRET_CHARS
            && !is_switch(value)
            && !is_path(value)
            && !EXPANSION.is_match(value)
    };

    let decoded = found.iter().filter_map(|value| percent_decode_str(value).decode_utf8().ok());
    let decoded = Vec::from_iter(decoded.map(String::from));
    distinct(found.into_iter().chain(decoded).filter(is_password))
}

fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("invariant: the pattern is a constant")
}

/// `password=VALUE`, `"password": "VALUE"`, `<password>VALUE</password>` and `PASSWORD 'VALUE'`.
fn after_names(text: &str) -> Vec<String> {
    static NAMED: LazyLock<Regex> =
        LazyLock::new(|| regex(&format!("(?i)([?&;,]?)(?:{NAME}|identified by)({SEPARATOR})")));

    let mut found = Vec::new();
    for named in NAMED.captures_iter(text) {
        let end = named.get(0).map_or(0, |whole| whole.end());
        let line = text[end..].lines().next().unwrap_or_default();
        if let Some(readings) = in_quotes(line) {
            found.extend(readings);
            continue;
        }

        // What comes before a name shows what ends its value.
        let word = until(line, char::is_whitespace);
        match (&named[1], named[2].trim()) {
            (_, "") => {}
            (_, ">") => found.extend(line.split_once("</").map(|(value, _)| value.to_owned())),
            ("?" | "&", "=") => {
                let values = undelimited(until(word, |c| c == '&'));
                found.extend(values.iter().map(|value| value.replace('+', " ")));
                found.extend(values);
            }
            (";", "=") => {
                found.extend([line, word].map(|rest| until(rest, |c| c == ';')).map(undelimited).concat())
            }
            (_, "=") => found.extend(undelimited(word)),
            _ => found.extend([line.trim_end(), word].map(undelimited).concat()),
        }
    }
    found
}

fn until(text: &str, is_end: impl Fn(char) -> bool) -> &str {
    &text[..text.find(is_end).unwrap_or(text.len())]
}

/// A value without quotes: up to the delimiters at its end, and up to its first one.
fn undelimited(value: &str) -> Vec<String> {
    let longest = value.trim_end_matches(DELIMITERS);
    let shortest = until(value, |c| DELIMITERS.contains(&c));
    vec![longest.to_owned(), shortest.to_owned()]
}

/// The value in quotes at the beginning of a text, as it is written and without its escapes. ODBC has braces for quotes.
fn in_quotes(text: &str) -> Option<[String; 2]> {
    let quotes = [("\"", "\""), ("'", "'"), ("{", "}"), ("\\\"", "\\\"")];
    let (inner, close) =
        quotes.into_iter().find_map(|(open, close)| Some((text.strip_prefix(open)?, close)))?;

    let mut value = String::new();
    let mut rest = inner;
    loop {
        if let Some(after) = rest.strip_prefix(close) {
            // Twice, it stands for itself.
            if !after.starts_with(close) {
                return Some([inner[..inner.len() - rest.len()].to_owned(), value]);
            }
            rest = after;
        }

        let mut characters = rest.strip_prefix('\\').unwrap_or(rest).chars();
        value.push(characters.next()?);
        rest = characters.as_str();
    }
}

/// `USER:VALUE@`, with or without a scheme, and in lists of addresses.
fn in_logins(word: &str) -> Vec<String> {
    // The list `1@a:9093,2@b:9093` has no login, and neither has the JSON `"to":"a@b"`.
    static NO_PASSWORD: LazyLock<Regex> =
        LazyLock::new(|| regex(r#"^(?:\d+(?:[/?]|[,;](?:[0-9a-f]+@|[^@]*:))|\\?"|[^@]*":)"#));

    let mut found = Vec::new();
    for mut rest in word.split("://") {
        while let Some((_, after)) = rest.split_once(':') {
            rest = after;
            let Some(end) = end_of_login(after).filter(|_| !NO_PASSWORD.is_match(after)) else { continue };

            // A colon or an `@` in it may also belong to what surrounds the login.
            let password = &after[..end];
            found.extend([password, until(password, |c| c == '@')].map(str::to_owned));
            found.extend(password.rsplit_once(':').map(|(_, last)| last.to_owned()));
            rest = &after[end..];
        }
    }
    found
}

/// The position of the `@` before the host. Drivers also accept that character in a password.
fn end_of_login(text: &str) -> Option<usize> {
    let first = text.find('@').filter(|at| !text[*at..].starts_with("@sha256:"))?;
    let with_host = until(&text[first..], |c| "/,;?\"'".contains(c));

    // Go's driver for MySQL accepts any character.
    let before_protocol = text.find("@tcp(").or_else(|| text.find("@unix("));
    before_protocol.or_else(|| Some(first + with_host.rfind('@')?))
}

/// The passwords after the options in a line, also in the scripts that it passes to other shells.
fn in_shell_line(line: &str) -> Vec<String> {
    let words = shlex::split(line).unwrap_or_else(|| line.split_whitespace().map(str::to_owned).collect());
    let scripts = words.iter().filter(|word| word.contains(' ') && word.len() < line.len());

    let mut found = after_options(&words);
    found.extend(scripts.flat_map(|script| in_shell_line(script)));
    found
}

/// `--password VALUE`, `--password=VALUE`, and the short options of clients.
fn after_options(words: &[String]) -> Vec<String> {
    static OPTION: LazyLock<Regex> = LazyLock::new(|| regex(&format!("(?i)^-{NAME}$")));
    let takes_password =
        |name: &str| (OPTION.is_match(name) && !name.starts_with("--no-")) || DIRECTIVES.contains(&name);

    let mut found = Vec::new();
    let mut of_clients = Vec::new();
    for (position, word) in words.iter().enumerate() {
        let next = words.get(position + 1).map(String::as_str).filter(|next| !next.starts_with("--"));
        match word.split_once('=') {
            Some((name, value)) if takes_password(name) => found.push(value),
            None if takes_password(word) => found.extend(next),
            _ => {}
        }

        found.extend(of_clients.iter().filter_map(|option| match *option {
            ClientOption::Joined(name) => word.strip_prefix(name),
            ClientOption::Separate(name) => next.filter(|_| word == name),
            ClientOption::Login(name) => Some(next.filter(|_| word == name)?.split_once(':')?.1),
        }));

        let program = word.rsplit('/').next().unwrap_or_default();
        if word.ends_with([';', '&', '|']) {
            of_clients.clear();
        } else if CLIENT_OPTIONS.iter().any(|(client, _)| program.starts_with(client)) {
            let own = CLIENT_OPTIONS.iter().filter(|(client, _)| program.starts_with(client));
            of_clients.extend(own.map(|(_, option)| *option));
        }
    }
    found.into_iter().flat_map(undelimited).collect()
}

#[cfg(test)]
mod tests;
