//! Stored data enters by one door for runs and one for campaigns. All other code knows only the present form.
//!
//! Outside of the doors, no code reads the number of a format, parses a stored file, keeps a former name, or speaks of earlier
//! releases. A door offers only functions that open or read, so no other code can call a conversion. Tests are exempt.

use std::path::{Path, PathBuf};

use anyhow::anyhow;
use proc_macro2::{Delimiter, TokenStream, TokenTree};

/// Each is a file with `.rs`, and the folder of that name.
const DOORS: [&str; 2] = ["judge/src/run/stored", "campaign/src/stored"];
/// The public library converts the events that it reads in one private module, and these files declare and call it.
const OF_HISTORY: (&str, [&str; 2]) =
    ("history/src/legacy.rs", ["history/src/lib.rs", "history/src/file.rs"]);

/// The crates that can name the types of stored files.
const READERS: [&str; 5] = ["judge", "campaign", "reports", "harness", "cli"];
/// The crates whose types are parts of those files.
const LIBRARIES: [&str; 4] = ["internal", "history", "checker", "workloads"];
/// Here a version is that of a value, of a node or of another program.
const OTHER_VERSIONS: [&str; 5] = [
    "history/src/import/",
    "checker/src/checks/raft_trace/",
    "checker/src/consistency/",
    "checker/src/cycles/",
    "checker/src/linearizable/",
];

const PARSERS: [&str; 5] = [
    "read_json",
    "serde_json : : from_str",
    "serde_json : : from_slice",
    "serde_json : : from_reader",
    "serde_json : : from_value",
];
/// The types and the names of the files that only a door parses.
const STORED: [&str; 17] = [
    "RunInfo",
    "Record",
    "StoredVerdict",
    "Sweep",
    "Summary",
    "PlanHeader",
    "PlannedRun",
    "RunResult",
    "Past",
    ". run ( )",
    ". verdict ( )",
    "\"run.json\"",
    "\"verdict.json\"",
    "\"crashes.json\"",
    "\"summary.json\"",
    "\"plan.jsonl\"",
    "\"results.jsonl\"",
];
/// A word of the first list, followed by one of the second, perhaps in the plural.
const PHRASES: [(&[&str], &[&str]); 5] = [
    (&["earlier", "older", "former", "released"], &["version", "release"]),
    (&["earlier", "older", "former", "old", "released"], &["form", "format"]),
    (&["older"], &["run", "night", "campaign"]),
    (&["former"], &["name", "default"]),
    (&["of", "is"], &["released"]),
];

pub(super) fn check(root: &Path, files: &[PathBuf]) -> anyhow::Result<Vec<String>> {
    let mut sources = Vec::new();
    for file in files {
        let name = super::from_crate(root, file).to_string_lossy().into_owned();
        sources.push((name, crate::files::read(file)?));
    }

    let tests = Vec::from_iter(sources.iter().flat_map(|(name, text)| test_modules(name, text)));
    let mut complaints = Vec::new();
    for (name, text) in &sources {
        if name.contains("/src/") && !tests.iter().any(|module| is_in(name, module)) {
            complaints.extend(source(name, text)?.iter().map(|what| format!("{name}: {what}")));
        }
    }
    Ok(complaints)
}

/// The paths of the modules that a file declares for its tests.
fn test_modules(name: &str, text: &str) -> Vec<String> {
    let folder = name.trim_end_matches(".rs").trim_end_matches("/mod").trim_end_matches("/lib");
    let module = |rest: &str| {
        let line = rest.lines().next()?.strip_suffix(';')?;
        Some(format!("{folder}/{}", line.split_once("mod ")?.1))
    };
    text.split("#[cfg(test)]\n").skip(1).filter_map(module).collect()
}

fn is_in(name: &str, module: &str) -> bool {
    name.strip_prefix(module).is_some_and(|rest| rest == ".rs" || rest.starts_with('/'))
}

fn source(name: &str, text: &str) -> anyhow::Result<Vec<String>> {
    let tokens = without_tests(text.parse().map_err(|error| anyhow!("{name}: {error}"))?);
    let code = spaced(&tokens);
    if let Some(door) = DOORS.iter().find(|door| is_in(name, door)) {
        return Ok(exits(&code, name == format!("{door}.rs")));
    }

    let mut complaints = Vec::new();
    if has(&code, "[ deprecated") {
        complaints.push("keeps a deprecated item; delete it, with a step in CHANGELOG.md".to_owned());
    }

    let own_crate = name.split('/').next().unwrap_or_default();
    let is_reader = READERS.contains(&own_crate);
    if !is_reader && !LIBRARIES.contains(&own_crate) || name == OF_HISTORY.0 {
        return Ok(complaints);
    }

    let mut found = Vec::new();
    if is_reader {
        let reads_number =
            [". schema", "[ \"schema\" ]", "get ( \"schema\" )"].iter().any(|way| has(&code, way));
        found.extend(reads_number.then(|| "reads the number of a format".to_owned()));
        found.extend(parsed_files(&tokens));
    }
    if own_crate != "history" && has_alias(&code) {
        found.push("reads a field under a second name".to_owned());
    }
    found.extend(phrases(name, text).iter().map(|phrase| format!("speaks of \"{phrase}\"")));

    let advice = "only the doors in judge/src/run/stored and campaign/src/stored know stored forms (see CONTRIBUTING.md)";
    complaints.extend(found.iter().map(|what| format!("{what}; {advice}")));
    Ok(complaints)
}

/// The functions of a door that other code can call, and that neither open nor read.
fn exits(code: &str, is_top: bool) -> Vec<String> {
    let exit = |item: &str| {
        let (qualifiers, rest) = item.split_once("fn ")?;
        let is_function = !qualifiers.contains([':', ';', '{', ',']);
        let stays_inside = !is_top && qualifiers.starts_with("( super )");

        let name = rest.split(' ').next()?;
        let is_allowed = name.starts_with("open") || name.starts_with("read");
        (is_function && !stays_inside && !is_allowed)
            .then(|| format!("`{name}` can be called from outside the door; make it private"))
    };
    code.split(" pub ").skip(1).filter_map(exit).collect()
}

fn has_alias(code: &str) -> bool {
    let attributes = code.split("[ serde (").skip(1).filter_map(|rest| rest.split(" ] ").next());
    attributes.into_iter().any(|attribute| has(attribute, "alias ="))
}

/// The functions that call a parser, and name a stored file or its type.
fn parsed_files(tokens: &[TokenTree]) -> Vec<String> {
    let mut found = Vec::new();
    for item in tokens.split_inclusive(ends_item) {
        let Some(TokenTree::Group(body)) = item.last() else { continue };
        let Some(at) = item.iter().position(|token| matches!(token, TokenTree::Ident(word) if word == "fn"))
        else {
            found.extend(parsed_files(&without_tests(body.stream())));
            continue;
        };

        // The figures of `metrics.json` are computed from the other files, and need no conversion.
        let code = spaced(item);
        let code =
            String::from_iter(code.split_inclusive(';').filter(|statement| !has(statement, "metrics")));
        if PARSERS.iter().any(|parser| has(&code, parser)) && STORED.iter().any(|file| has(&code, file)) {
            found.push(format!("`{}` parses a stored file", item[at + 1]));
        }
    }
    found
}

/// The phrases about earlier releases in comments, names and strings, also across the end of a line.
fn phrases(name: &str, text: &str) -> Vec<String> {
    if OTHER_VERSIONS.iter().any(|folder| name.starts_with(folder)) {
        return Vec::new();
    }

    let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default().to_lowercase();
    let parts = text.split(|letter: char| letter.is_whitespace() || "_/!`\"".contains(letter));
    let words = Vec::from_iter(parts.filter(|word| !word.is_empty()));

    let mut found = Vec::new();
    for pair in words.windows(2) {
        let first = pair[0].rsplit(|letter: char| !letter.is_alphabetic()).next().unwrap_or_default();
        let second = pair[1].split(|letter: char| !letter.is_alphabetic()).next().unwrap_or_default();
        let is_phrase = |(firsts, seconds): &(&[&str], &[&str])| {
            firsts.contains(&first) && seconds.contains(&second.trim_end_matches('s'))
        };

        // Locks are released too, so only an identifier counts.
        let is_prose = second == "released" && !text.contains(&format!("{first}_released"));
        if PHRASES.iter().any(is_phrase) && !is_prose {
            found.push(format!("{first} {second}"));
        }
    }

    found.dedup();
    if text.contains("legacy") && !OF_HISTORY.1.contains(&name) {
        found.push("legacy".to_owned());
    }
    found
}

fn without_tests(stream: TokenStream) -> Vec<TokenTree> {
    let mut kept = Vec::new();
    let mut tokens = stream.into_iter();
    while let Some(token) = tokens.next() {
        match &token {
            TokenTree::Group(group)
                if group.delimiter() == Delimiter::Bracket
                    && spaced(std::slice::from_ref(&token)) == " [ cfg ( test ) ]" =>
            {
                let _end = tokens.find(ends_item);
            }
            _ => kept.push(token),
        }
    }
    kept
}

fn ends_item(token: &TokenTree) -> bool {
    match token {
        TokenTree::Punct(punct) => punct.as_char() == ';',
        TokenTree::Group(group) => group.delimiter() == Delimiter::Brace,
        TokenTree::Ident(_) | TokenTree::Literal(_) => false,
    }
}

/// The code with a blank before each token, so that a search does not depend on its layout. Documentation is left out.
fn spaced(tokens: &[TokenTree]) -> String {
    let shown = |token: &TokenTree| {
        let TokenTree::Group(group) = token else { return format!(" {token}") };
        let inner = spaced(&without_tests(group.stream()));
        match group.delimiter() {
            Delimiter::Bracket if inner.starts_with(" doc =") => String::new(),
            Delimiter::Bracket => format!(" [{inner} ]"),
            Delimiter::Parenthesis => format!(" ({inner} )"),
            Delimiter::Brace | Delimiter::None => format!(" {{{inner} }}"),
        }
    };
    tokens.iter().map(shown).collect()
}

/// Whether the [`spaced`] code has these whole tokens.
fn has(code: &str, tokens: &str) -> bool {
    code.contains(&format!(" {tokens} "))
}

#[cfg(test)]
mod tests {
    use super::*;

    const OUTSIDE: &str = "harness/src/judge.rs";

    fn complaints(name: &str, text: &str) -> String {
        source(name, text).unwrap().join("\n")
    }

    #[test]
    fn knowledge_of_stored_forms_is_seen_outside_of_the_doors_and_their_tests() {
        for (text, expected) in [
            ("fn f(run: Run) -> bool { run.info.schema < 2 }", "reads the number"),
            ("fn f(run: Value) { assert!(run[\"schema\"] == 1); }", "reads the number"),
            ("impl A { fn f(p: &RunPaths) -> B { read_json(&p.verdict()) } }", "`f` parses a stored file"),
            (
                "fn f(text: &str) -> Summary { serde_json::from_str(text).unwrap() }",
                "`f` parses a stored file",
            ),
            ("struct A { #[serde(default, alias = \"b\")] a: u8 }", "a second name"),
            ("#[deprecated(note = \"use g\")] fn f() {}", "deprecated"),
            ("// Runs of earlier\n// versions lack it.\nfn f() {}", "\"earlier versions\""),
            ("fn of_released() {}", "\"of released\""),
            ("use history::legacy;", "\"legacy\""),
        ] {
            assert!(complaints(OUTSIDE, text).contains(expected), "{text}");
            assert_eq!(complaints("judge/src/run/stored/record.rs", text), "");
            assert_eq!(complaints(OUTSIDE, &format!("#[cfg(test)]\nmod tests {{ {text} }}")), "");
        }
    }

    #[test]
    fn writing_a_number_and_parsing_other_files_are_allowed() {
        let text = "fn a() -> Sweep { Sweep { schema: SCHEMA } }
                    // The lock is released.
                    fn b(p: &RunPaths) -> Value { read_json(&p.metrics()) }";
        assert_eq!(complaints(OUTSIDE, text), "");
    }

    #[test]
    fn door_offers_only_functions_that_open_or_read() {
        let top = "campaign/src/stored.rs";
        let inner = "campaign/src/stored/bugs.rs";

        assert!(complaints(top, "impl Past { pub(super) fn migrate() {} }").contains("`migrate`"));
        assert!(complaints(inner, "pub(crate) fn migrate() {}").contains("`migrate`"));
        assert_eq!(complaints(inner, "pub(super) fn migrate() {}"), "");
        assert_eq!(complaints(top, "pub struct Error; pub fn open_summary() {} fn migrate() {}"), "");
    }

    #[test]
    fn modules_of_tests_are_found() {
        let text = "mod a;\n#[cfg(test)]\npub(crate) mod b;\n#[cfg(test)]\nmod tests {}";
        assert_eq!(test_modules("x/src/y/mod.rs", text), ["x/src/y/b"]);
    }
}
