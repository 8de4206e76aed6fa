//! Writes the `start.sh` of a finding. It has the commands of the nodes, with variables in place of the paths that
//! are different on another machine, or gone after the sweep.

mod container;

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use aho_corasick::{AhoCorasick, MatchKind};
use history::NodeId;
use internal::shell::{quoted, quoted_path};
use internal::text::LEAST_SECRET_CHARS;
use judge::crash_test::Program;
use machine::disk::tree;
use targets::Start;

use super::job::Job;
use crate::cluster::launcher::toolchains;
use crate::cluster::restarts::NodeStart;
use crate::files;
use crate::store::redact;

/// The end of `"${NAME:?}"`, which stands for a secret.
const REQUIRED_VARIABLE: &str = r#":?}""#;
const TEMPLATE: &str = include_str!("start.sh");
/// A larger file beside the data is not a configuration.
const CONFIGURATION_BYTES: u64 = 256 << 10;

/// Turns strings into words of a shell, with some of their parts replaced.
struct Words {
    parts: AhoCorasick,
    replacements: Vec<String>,
    /// Removes the secrets that no variable stands for, such as private keys.
    redact: Box<dyn Fn(&mut String)>,
}

impl Words {
    /// The replacements are shell syntax.
    fn new(mut pairs: Vec<(String, String)>, secrets: &[&str]) -> anyhow::Result<Self> {
        pairs.extend(secret_variables(secrets));
        let (parts, replacements): (Vec<_>, Vec<_>) = pairs.into_iter().unzip();
        let parts = AhoCorasick::builder().match_kind(MatchKind::LeftmostLongest).build(parts)?;
        Ok(Self { parts, replacements, redact: Box::new(redact::in_place(secrets)) })
    }

    fn literal(&self, text: &str) -> String {
        let mut text = text.to_owned();
        (self.redact)(&mut text);
        quoted(&text)
    }

    fn of(&self, text: &str) -> String {
        let mut word = String::new();
        let mut done = 0;
        for found in self.parts.find_iter(text) {
            // `/srv/kv` is not a part of `/srv/kv-tools`. But a secret must not stay in any word.
            let is_secret = self.replacements[found.pattern()].ends_with(REQUIRED_VARIABLE);
            if !is_secret
                && text[found.end()..]
                    .starts_with(|next: char| next.is_alphanumeric() || "-_.".contains(next))
            {
                continue;
            }
            word.extend((done < found.start()).then(|| self.literal(&text[done..found.start()])));
            word += &self.replacements[found.pattern()];
            done = found.end();
        }

        word.extend((done < text.len() || text.is_empty()).then(|| self.literal(&text[done..])));
        word
    }
}

impl Job<'_> {
    /// By default the script starts the `first_nodes`, or all if there are none. `SERVER` replaces the `program`, or else the
    /// tested one.
    pub(super) fn write_start_script(
        &self,
        first_nodes: &[NodeId],
        program: Option<&Program>,
    ) -> anyhow::Result<()> {
        let starts = self.cluster.starts();
        let text = |path: &Path| path.display().to_string();
        let server = program.map_or(&*self.shared.binaries.tested, |program| Path::new(&program.path));

        let mut variables = Vec::new();
        let mut parts = Vec::new();
        for directory in starts.values().map(|start| &start.run_directory).chain([&self.paths.dir]) {
            parts.push((text(directory), r#""$work""#.to_owned()));
        }
        parts.extend(
            std::env::var("PATH")
                .ok()
                .filter(|path| path.contains(':'))
                .map(|path| (path, r#""$PATH""#.to_owned())),
        );

        variables.extend(
            starts.values().take(1).map(|start| format!("recorded_in={}", quoted_path(&start.run_directory))),
        );

        if let Some(files) = self.shared.record.files() {
            files.keep(&self.draft().dir)?;
            variables.push(format!(
                "choose_system {} {}",
                quoted_path(files.here()),
                quoted_path(&files.copies("".as_ref()))
            ));
            parts.push((text(files.here()), r#""$system""#.to_owned()));
        }

        // The name of an image is no path.
        if program.is_some() || self.plan.main_node().container().is_none() {
            let recorded = Words::new(parts.clone(), &[])?.of(&text(server));
            variables.push(format!("server={recorded}"));
            variables.push(r#"server=$(program "${SERVER:-$server}" "${SERVER:-}")"#.to_owned());
            parts.push((text(server), r#""$server""#.to_owned()));
        }

        let mut switched: Vec<IpAddr> = starts.values().map(|start| start.address.ip()).collect();
        switched.retain(|address| !address.is_loopback());
        if let [IpAddr::V4(only)] = switched[..] {
            let [_, b, c, d] = only.octets();
            parts.push((only.to_string(), Ipv4Addr::new(127, b, c, d).to_string()));
            switched.clear();
        }
        variables.push(format!("own_network={}", list(&switched)));
        variables.push(format!(
            "first_nodes={}",
            list(if first_nodes.is_empty() { &self.cluster.nodes } else { first_nodes })
        ));

        let words = Words::new(parts, &self.plan.secrets())?;
        let cases: Vec<String> =
            starts.iter().map(|(node, start)| self.case(node, &starts, start, &words)).collect();
        let sections = [variables.join("\n"), self.preparations(&words)?.join("\n"), cases.join("\n")];
        let script = AhoCorasick::new(["#VARIABLES", "#FILES", "#NODES"])?.replace_all(TEMPLATE, &sections);

        let path = self.draft().dir.join("start.sh");
        files::write(&path, &script)?;
        Ok(fs::set_permissions(path, Permissions::from_mode(0o755))?)
    }

    /// The commands that complete the copy.
    fn preparations(&self, words: &Words) -> anyhow::Result<Vec<String>> {
        let nodes = self.draft().nodes();
        let mut directories = vec!["# Archives of CI systems drop empty directories and modes.".to_owned()];
        let mut rewritten = Vec::new();

        for (path, metadata) in tree::entries(&nodes)? {
            let name = quoted_path(&Path::new("nodes").join(&path));
            let original = self.paths.nodes().join(&path);
            let is_configuration =
                self.cluster.nodes.iter().any(|node| self.cluster.is_configuration(node, &original));

            if metadata.is_dir() {
                directories.push(format!("mkdir -p {name} && chmod {:o} {name}", metadata.mode() & 0o777));
            } else if is_configuration
                && metadata.is_file()
                && metadata.len() <= CONFIGURATION_BYTES
                && let Ok(text) = fs::read_to_string(nodes.join(&path))
                && words.parts.is_match(&text)
                && !text.contains('\0')
            {
                rewritten.push(format!("\nprintf %s {} > {name}", words.of(&text)));
            }
        }

        let copies = tree::entries(&self.draft().dir).unwrap_or_default();
        for (path, metadata) in &copies {
            if metadata.is_dir() && path.starts_with(files::STATE_FOLDER) {
                let name = quoted_path(path);
                directories.push(format!("mkdir -p {name} && chmod {:o} {name}", metadata.mode() & 0o777));
            }
        }
        for (path, _) in
            copies.iter().filter(|(_, metadata)| metadata.is_file() && metadata.mode() & 0o100 != 0)
        {
            let folder = if files::is_started_from(path) { "$work" } else { "$finding" };
            let file = format!("\"{folder}\"/{}", quoted_path(path));
            directories.push(format!("[ ! -f {file} ] || [ -x {file} ] || chmod +x {file}"));
        }
        Ok([directories, rewritten].concat())
    }

    /// The branch of `case` that runs a node.
    fn case(
        &self,
        node: &NodeId,
        starts: &BTreeMap<&NodeId, NodeStart>,
        start: &NodeStart,
        words: &Words,
    ) -> String {
        let address = words.of(&start.address.to_string());
        let roles = &self.cluster.roles;
        let own = roles.of(node);
        let earlier = roles.all().iter().filter(|role| own.is_some_and(|own| own.after.contains(&role.name)));
        let waits = earlier.filter_map(|role| {
            let port = starts.get(role.nodes.first()?)?.address.port();
            Some(format!("wait_for {} {port}", quoted(&role.name)))
        });

        let mut lines = Vec::from_iter(waits);
        lines.push(format!(
            "echo {node} listens on {address}, with its data in \"$work\"/nodes/{node}/data >&2"
        ));
        lines.extend(match &start.container {
            Some(image) => container::lines(node, start, image, words),
            None => self.lines_of_program(node, start, words),
        });
        format!("    {node})\n      {}", lines.join("\n      "))
    }

    fn lines_of_program(&self, node: &NodeId, start: &NodeStart, words: &Words) -> Vec<String> {
        let mut arguments = start.arguments.clone();
        if start.options.start == Start::ByName {
            arguments[0] = self.shared.binaries.of_nodes[node].display().to_string();
        }

        // A launch script may get only the name of the server.
        let server = &self.shared.binaries.tested;
        if let Some(name) = arguments.iter_mut().find(|word| *word == files::name(server) && server.is_file())
            && self.shared.binaries.target != *server
        {
            *name = server.display().to_string();
        }

        let variables = start.environment.iter().map(|variable @ (name, value)| {
            toolchains::of_reader(variable).unwrap_or_else(|| words.of(&format!("{name}={value}")))
        });
        let variables = variables.collect::<Vec<_>>().join(" ");
        let mut command = Vec::from_iter(arguments.iter().map(|argument| words.of(argument)));

        // An interpreter, or the program of another role, can be elsewhere on the reader's machine.
        if arguments[0].starts_with('/') && !words.parts.is_match(&arguments[0]) {
            command[0] = format!(r#""$(program {})""#, command[0]);
        }
        let command = command.join(" ");
        let account = if start.options.refuses_root { "$ordinary_user " } else { "" };
        let directory = match &start.directory {
            Some(directory) => words.of(&directory.to_string_lossy()),
            None => format!("nodes/{node}{}", if start.options.starts_in_data { "/data" } else { "" }),
        };

        vec![
            format!("cd {directory}"),
            format!("exec {account}env -i {variables} \\"),
            format!("  {command} ;;"),
        ]
    }
}

/// Each secret, and the variable that stands for it. One from a Compose file has no name, and gets a number.
fn secret_variables(secrets: &[&str]) -> Vec<(String, String)> {
    let with_variable = |(secret, number): (&&str, usize)| {
        let is_removed_line = secret.chars().count() >= LEAST_SECRET_CHARS && !secret.contains('\n');
        let name = variable_with(secret).or_else(|| is_removed_line.then(|| format!("SECRET_{number}")))?;
        Some(((*secret).to_owned(), format!(r#""${{{name}{REQUIRED_VARIABLE}"#)))
    };
    secrets.iter().zip(1..).filter_map(with_variable).collect()
}

/// The environment variable that a secret has come from.
fn variable_with(secret: &str) -> Option<String> {
    let (name, _) = std::env::vars_os().find(|(_, value)| value == secret && !value.is_empty())?;
    name.into_string().ok().filter(|name| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_'))
}

/// One word that a shell splits into these.
fn list(items: &[impl ToString]) -> String {
    quoted(&items.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn secret_without_a_variable_gets_one_or_is_removed() {
        let words = Words::new(Vec::new(), &["it's made up", "first line\nlast line"]).unwrap();

        assert_eq!(words.of("it's made up"), r#""${SECRET_1:?}""#);
        assert_eq!(words.of("key: last line"), "'key: [removed]'");
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(50))]

        #[test]
        fn shell_changes_nothing_but_the_path(before in r#"[ab '"$`\\\n*;#]{0,8}"#, after in r#"[ '"$`/]{0,4}"#) {
            let words = Words::new(vec![("/jobs/1".to_owned(), r#""$work""#.to_owned())], &[]).unwrap();
            let word = words.of(&format!("{before}/jobs/1{after} /jobs/12"));

            let script = format!("work='a b'; printf %s {word}");
            let printed = std::process::Command::new("sh").args(["-c", &script]).output().unwrap().stdout;
            prop_assert_eq!(String::from_utf8(printed).unwrap(), format!("{before}a b{after} /jobs/12"));
        }
    }
}
