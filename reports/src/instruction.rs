//! The commands that pages and Markdown files give to a reader on another machine, each with its place and what it needs.
//!
//! The reader has the downloaded files, and can build the tested commit. No command has a path of the machine that made the run.

use internal::shell::quoted;
use judge::origin::Needs;

use crate::published::note_on;
use crate::svg::escape;
use crate::text::{commit, is_unprintable, joined};

/// Stands for a folder of the reader's.
pub(crate) const FOLDER: &str = "PATH/TO";
/// The options whose values name files.
const FILE_OPTIONS: [&str; 9] = [
    "--binary",
    "--baseline",
    "--upgrade-to",
    "--image",
    "--faults",
    "--model",
    "--tls-ca",
    "--tls-cert",
    "--tls-key",
];
const RERUN: &str = "shakedown rerun ";

pub(crate) struct Instruction {
    pub(crate) command: String,
    /// Sentences that say where to run it, and what it needs.
    pub(crate) advice: String,
}

impl Instruction {
    /// `command` gets placeholders for its absolute paths, and `advice` says what these stand for.
    pub(crate) fn new(command: &str, advice: &str) -> Self {
        let command = with_visible_characters(&without_folders(command));
        let placeholder =
            command.contains(FOLDER).then(|| format!("Put your folder in place of `{FOLDER}`."));
        let notes = [placeholder, note_on(&command)].map(Option::unwrap_or_default);
        Self { advice: joined(&[advice, &notes[0], &notes[1]], " "), command }
    }

    /// A command that needs only the files beside `page`.
    pub(crate) fn beside(command: &str, page: &str) -> Self {
        Self::new(command, &format!("Run it in the folder of {page}."))
    }

    /// Repeats a run. `recorded` has all its options, and `run` is its directory, from the folder of `page`.
    pub(crate) fn repeat(recorded: &str, needs: Option<&Needs>, run: &str, page: &str) -> Self {
        let tested = tested_commit(needs);

        if needs.is_some_and(|needs| !needs.checkout) || recorded.starts_with(RERUN) {
            let server = needs.and_then(|needs| needs.server.as_ref());
            let binary = server.map(|name| format!(" --binary {}", quoted(&format!("{FOLDER}/{name}"))));
            let build = server.map(|name| format!(" {}", needs_build(name, &tested)));
            let command = format!("{RERUN}{}{}", quoted(run), binary.unwrap_or_default());
            let advice = format!("Run it in the folder of {page}.{}", build.unwrap_or_default());
            return Self::new(&command, &advice).with_variables(needs);
        }

        let is_baseline = needs.is_some_and(|needs| needs.is_baseline);
        let mut of_old_build = Vec::from_iter(
            ["--baseline"].into_iter().chain(["--binary", "--image"].into_iter().filter(|_| is_baseline)),
        );
        of_old_build.retain(|option| recorded.contains(&format!(" {option}")));

        let mut command = without_folders(recorded);
        let mut advice = in_checkout(&tested);
        if let Some(Needs { server, .. }) = needs {
            let example = server.as_ref().map(|name| format!(", such as `{name}`")).unwrap_or_default();
            advice += &format!(" Servers that it finds in `PATH` have to be the tested builds{example}.");
        }
        for option in of_old_build {
            command = command.replace(&format!("{option} {FOLDER}/"), &format!("{option} {FOLDER}/OLD/"));
            advice += &format!(" `{option}` names the old build, the baseline.");
        }
        Self::new(&command, &advice).with_variables(needs)
    }

    /// The command then refuses to run without the variables that its run had.
    pub(crate) fn with_variables(self, needs: Option<&Needs>) -> Self {
        let Some(Needs { variables, .. }) = needs.filter(|needs| !needs.variables.is_empty()) else {
            return self;
        };
        let passed = String::from_iter(variables.iter().map(|name| format!("{name}=\"${{{name}:?}}\" ")));
        let advice = format!(
            "{} Export `{}` first; no file has the values of variables.",
            self.advice,
            variables.join("`, `")
        );
        Self { command: passed + &self.command, advice }
    }

    /// Starts the server on the data of a finding.
    pub(crate) fn start(command: &str, needs: Option<&Needs>, page: &str) -> Self {
        let tested = tested_commit(needs);
        let server = needs.and_then(|needs| needs.server.as_ref());
        let named = server.map(|name| format!("SERVER={} ", quoted(&format!("{FOLDER}/{name}"))));
        let build = match server {
            Some(name) => needs_build(name, &tested),
            None => "`SERVER=FILE` before it chooses another build.".to_owned(),
        };
        let system = match needs.is_some_and(|needs| !needs.checkout) {
            true => String::new(),
            false => format!(
                "If a file is missing, name the folder of the description in a checkout of {tested} with `SYSTEM=FOLDER`."
            ),
        };

        let advice = joined(&[&format!("Run it in the folder of {page}."), &build, &system], " ");
        Self::new(&(named.unwrap_or_default() + command), &advice).with_variables(needs)
    }

    /// The command as HTML. A line breaks between its words, and not at their hyphens.
    pub(crate) fn html(&self) -> String {
        let word = |word: &str| match word.contains('-') && !word.contains('\n') {
            true => format!("<span>{}</span>", escape(word)),
            false => escape(word),
        };
        Vec::from_iter(self.command.split(' ').map(word)).join(" ")
    }

    /// Both parts on a line each, for plain text.
    pub(crate) fn lines(&self, indent: &str) -> String {
        format!("{}\n{indent}{}", self.command, self.advice)
    }
}

pub(crate) fn in_checkout(tested: &str) -> String {
    format!("Build a checkout of {tested}, and run it there, in the same subfolder as the test.")
}

/// The server may be built from the commit, or installed beside it.
fn needs_build(server: &str, tested: &str) -> String {
    format!("It needs the build of `{server}` that belongs to {tested}.")
}

fn tested_commit(needs: Option<&Needs>) -> String {
    let hash = needs.and_then(|needs| needs.commit.as_deref());
    hash.map_or_else(|| "the tested commit".to_owned(), |hash| format!("commit `{}`", commit(hash)))
}

/// Replaces the folders of absolute paths in the arguments that name files. What users pass on to their programs stays as it is.
fn without_folders(command: &str) -> String {
    let Some(typed) =
        shlex::split(command).filter(|words| words.first().is_some_and(|word| word == "shakedown"))
    else {
        return command.to_owned();
    };

    let (start, arguments) = typed.split_at(typed.len().min(2));
    let words = [start, &with_placeholders(arguments)].concat();
    if words == typed { command.to_owned() } else { line(&words) }
}

/// Those arguments of a planned run that name files of its machine, as the reader has to type them; empty if it has none.
pub(crate) fn moved_files(arguments: &[String]) -> String {
    let pairs = with_placeholders(arguments).into_iter().zip(arguments);
    let moved = Vec::from_iter(pairs.filter(|(word, planned)| word != *planned).map(|(word, _)| word));
    line(&moved).replace(&format!("--baseline={FOLDER}/"), &format!("--baseline={FOLDER}/OLD/"))
}

/// The first argument is the subject of the command, such as a description.
fn with_placeholders(arguments: &[String]) -> Vec<String> {
    let is_named = |text: &str| FILE_OPTIONS.contains(&text.split('=').next().unwrap_or_default());
    let replaced = |(position, word): (usize, &String)| {
        if position == 0 || is_named(word) || FILE_OPTIONS.contains(&&*arguments[position - 1]) {
            String::from_iter(word.split_inclusive([',', '=', ':']).map(without_folder))
        } else {
            word.clone()
        }
    };
    arguments.iter().enumerate().map(replaced).collect()
}

fn line(words: &[String]) -> String {
    Vec::from_iter(words.iter().map(|word| quoted(word))).join(" ")
}

/// Two slashes begin the rest of a URL.
fn without_folder(text: &str) -> String {
    match text.trim_end_matches('/').rsplit_once('/') {
        Some((_, name)) if text.starts_with('/') && !text.starts_with("//") => format!("{FOLDER}/{name}"),
        _ => text.to_owned(),
    }
}

/// The same command for a shell, in which `printf` writes the characters that no report shows.
fn with_visible_characters(command: &str) -> String {
    let mut out = String::new();
    let mut quote = None;
    let mut is_escaped = false;
    for c in command.chars() {
        if is_unprintable(c) {
            let octal: String = c.to_string().bytes().map(|byte| format!("\\{byte:03o}")).collect();
            let quote = String::from_iter(quote);
            out += &format!("{quote}\"$(printf '{octal}')\"{quote}");
            continue;
        }

        match c {
            _ if std::mem::take(&mut is_escaped) => {}
            '\\' if quote != Some('\'') => is_escaped = true,
            '\'' | '"' if quote.is_none() => quote = Some(c),
            _ if quote == Some(c) => quote = None,
            _ => {}
        }
        out.push(c);
    }
    out
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::text::printable;

    fn shown(recorded: &str, needs: Option<&Needs>) -> String {
        Instruction::repeat(recorded, needs, "runs/a b", "this page").lines("")
    }

    #[test]
    fn repeat_names_the_build_and_the_variables() {
        let needs = Needs {
            checkout: false,
            is_baseline: false,
            server: Some("kv".into()),
            variables: vec!["TOKEN".into()],
            commit: Some("4f1c22a".into()),
        };
        expect_test::expect![[r#"
            TOKEN="${TOKEN:?}" shakedown rerun 'runs/a b' --binary PATH/TO/kv
            Run it in the folder of this page. It needs the build of `kv` that belongs to commit `4f1c22a`. Put your folder in place of `PATH/TO`. Export `TOKEN` first; no file has the values of variables."#]].assert_eq(&shown("shakedown run /ci/kv.toml", Some(&needs)));
        expect_test::expect![[r#"
            shakedown rerun 'runs/a b'
            Run it in the folder of this page."#]]
        .assert_eq(&shown("shakedown rerun /ci/store/kv-1", None));
    }

    #[test]
    fn run_on_the_baseline_asks_for_the_old_build() {
        let needs = Needs { checkout: true, is_baseline: true, ..Needs::default() };
        let text = shown("shakedown run kv.toml --binary /ci/old/kv.toml", Some(&needs));
        assert!(
            text.contains("--binary PATH/TO/OLD/kv.toml") && text.contains("`--binary` names the old build"),
            "{text}"
        );
    }

    #[test]
    fn checkout_is_not_enough_for_a_server_from_the_search_path() {
        let needs = Needs { checkout: true, server: Some("kv".into()), ..Needs::default() };
        let text = shown("shakedown run kv.toml", Some(&needs));
        assert!(text.contains("in `PATH` have to be the tested builds, such as `kv`."), "{text}");
    }

    #[test]
    fn only_arguments_that_name_files_lose_their_folders() {
        let recorded = "shakedown run /ci/kv.toml --binary api=/ci/api,db=./db --baseline=/ci/old/ --faults kill,scenario:/ci/a.scenario \
                        --node-arg /v1 --at http://db/v1 --image docker://kv";
        expect_test::expect![[r#"
            shakedown run PATH/TO/kv.toml --binary api=PATH/TO/api,db=./db --baseline=PATH/TO/old --faults kill,scenario:PATH/TO/a.scenario --node-arg /v1 --at http://db/v1 --image docker://kv
            Build a checkout of the tested commit, and run it there, in the same subfolder as the test. `--baseline` names the old build, the baseline. Put your folder in place of `PATH/TO`."#]].assert_eq(&shown(recorded, None));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]
        #[test]
        fn shell_reads_the_shown_command_as_the_original(word in "[a '\"`$\\\\\n\r\u{1b}\u{202e}]{0,12}") {
            let shown = printable(&with_visible_characters(&format!("printf %s {}", quoted(&word))));
            let output = std::process::Command::new("sh").args(["-c", &shown]).output().unwrap();
            prop_assert_eq!(String::from_utf8(output.stdout).unwrap(), word);
        }
    }
}
