//! Removes the thread from a message. The same bug hits another thread each time.
//!
//! Brackets can also name a component, which tells two messages apart. So they are removed only for their words, or for the
//! place that the usual layouts of Log4j and Logback give to the thread.

use super::line::is_level;

/// Parts of the names of threads, in lower case.
const THREADS: [&str; 5] = ["thread", "pool", "worker", "exec-", "eventloop"];
/// The level is among so many of the first words.
const LEVEL_WORDS: usize = 4;

/// The message has `#` for its numbers already.
pub(super) fn without_thread(message: &str) -> String {
    let message = without_java_thread(message);
    let level = message.split(' ').take(LEVEL_WORDS).position(is_level);
    let Some(level) = level else { return message };

    // Spring Boot has the process between the level and the thread.
    let words = message.split_inclusive(' ').enumerate();
    let header = words
        .take_while(|(at, word)| *at <= level || !word.contains(|c: char| c.is_alphabetic() || c == '['));
    let (header, mut rest) = message.split_at(header.map(|(_, word)| word.len()).sum());

    let mut kept = header.to_owned();
    while let Some((inside, after)) = bracketed(rest).filter(|(_, after)| after.starts_with(' ')) {
        rest = &after[1..];

        // ZooKeeper writes `[THREAD:CLASS@LINE]`.
        if let Some((_, class)) = inside.rsplit_once(':').filter(|_| inside.ends_with("@#")) {
            kept += &format!("[{class}] ");
        } else if !is_thread(inside) && !begins_with_logger(rest) {
            kept += &format!("[{inside}] ");
        }
    }
    kept + rest
}

/// `Thread.toString` gives `Thread[name,5,main]`.
fn without_java_thread(message: &str) -> String {
    let thread = message.find("Thread[").map(|at| message.split_at(at + "Thread".len()));
    match thread.and_then(|(before, rest)| Some((before, bracketed(rest)?.1))) {
        Some((before, after)) => format!("{before}[#]{after}"),
        None => message.to_owned(),
    }
}

/// What is inside the brackets at the start of a text, and what follows them.
fn bracketed(text: &str) -> Option<(&str, &str)> {
    let rest = text.strip_prefix('[')?;
    let mut depth = 1;
    let end = rest.find(|c| {
        depth += i32::from(c == '[') - i32::from(c == ']');
        depth == 0
    })?;
    Some((&rest[..end], &rest[end + 1..]))
}

fn is_thread(name: &str) -> bool {
    let name = name.trim().to_lowercase();
    !name.contains(' ')
        && (name == "main" || name.contains('#') && THREADS.iter().any(|part| name.contains(part)))
}

/// `org.example.Log:`, or `Log.java:#` after the time.
fn begins_with_logger(text: &str) -> bool {
    let word = text.trim_start_matches("# ").split(' ').next().unwrap_or_default();
    let class = word.trim_end_matches([':', '#']).trim_end_matches(".java");

    let is_name = class.chars().all(|c| c.is_alphanumeric() || ".$#".contains(c));
    let is_class = class.rsplit('.').next().is_some_and(|name| name.starts_with(char::is_uppercase));
    word.contains('.') && is_name && is_class
}
