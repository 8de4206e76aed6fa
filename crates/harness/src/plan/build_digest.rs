//! The digest of a tested build: of every file that the command of a node names, and of those that scripts among them load.
//!
//! The program of a command is often an interpreter, and stays the same when the server changes. What a script loads is found by
//! [`names`] in its text: `import store`, `require("./store")`, `exec "$here/build/server"`. A file that is no code counts only if
//! the nodes can find it, and if it is not named as output is. Files are compared by content, so the place of a build does not matter.

mod names;

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};

use targets::{Container, Executable, Target};

use super::code::{is_code, is_shell_script};
use super::containers;
use crate::store::is_run_name;
use crate::store::system_files::SystemFiles;
use crate::{digest, files};

/// Programs that run what other words of their command name.
pub(super) const INTERPRETERS: [&str; 14] = [
    "bash", "beam", "bun", "deno", "dotnet", "env", "java", "lua", "node", "perl", "php", "python", "ruby",
    "sh",
];
/// Programs that find or build by themselves what they run.
pub(super) const TOOLS: [&str; 12] =
    ["cargo", "docker", "go", "gradle", "make", "mvn", "npm", "npx", "podman", "poetry", "uv", "uvx"];
/// The endings of scripts.
const SCRIPTS: [&str; 10] = ["bash", "cjs", "js", "lua", "mjs", "php", "pl", "py", "rb", "sh"];
/// Larger files are no scripts.
const SCRIPT_BYTES: u64 = 1 << 20;
/// With more files the build counts as unknown.
const FILE_LIMIT: usize = 2000;

/// Which files count as a part of a build.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    Loaded,
    /// Also output, and any file whose name is a word of a script. A stored bug may have the digest of these.
    Mentioned,
}

/// The digest of a target that is described by a file; `None` for the others, and if its command does not say which files it runs.
pub(crate) fn of_target(target: &dyn Target, reach: Reach) -> anyhow::Result<Option<String>> {
    let Some(folder) = target.configuration().folder() else { return Ok(None) };
    let Some(named) = files_of_commands(target, reach) else { return Ok(None) };
    let described = SystemFiles::read(folder, kept_files(target, reach))?.digest();

    // In the order of their digests, because paths differ between machines.
    let mut contents = BTreeSet::new();
    contents.extend(containers::of_target(target).iter().map(|container| of_container(container, target)));
    for path in named {
        contents.insert(if path.is_dir() { String::new() } else { digest::of_file(&path)? });
    }

    let all = contents.iter().map(String::as_str).chain([described.as_str()]);
    Ok(Some(digest::of_texts(all)))
}

/// The files and folders of that digest.
pub(crate) fn files(target: &dyn Target, reach: Reach) -> BTreeSet<PathBuf> {
    let Some(folder) = target.configuration().folder() else { return BTreeSet::new() };
    let kept = kept_files(target, reach).into_iter().filter_map(|name| folder.join(name).canonicalize().ok());
    kept.chain(files_of_commands(target, reach).unwrap_or_default()).collect()
}

/// The files that a description names, and those in its folder that its scripts load, also the client's. `None` if a command does not say,
/// or if one of them is a shell script, which can start anything.
pub(crate) fn own_files(target: &dyn Target) -> Option<BTreeSet<PathBuf>> {
    let Some(root) = target.configuration().folder() else { return Some(BTreeSet::new()) };
    let kept =
        kept_files(target, Reach::Loaded).into_iter().filter_map(|name| root.join(name).canonicalize().ok());
    let kept = Vec::from_iter(kept);

    let found = files_of_commands(target, Reach::Loaded)?;
    let mut named =
        NamedFiles { root, reach: Reach::Loaded, found, data: BTreeSet::new(), knows_place: false };
    kept.iter().skip(1).for_each(|file| named.add(file));

    let folder = root.canonicalize().ok()?;
    let own =
        BTreeSet::from_iter(named.found.into_iter().filter(|file| file.starts_with(&folder)).chain(kept));
    let is_launcher = |file: &PathBuf| text_of(file).is_some_and(|text| is_shell_script(file, &text));
    (!own.iter().any(is_launcher)).then_some(own)
}

pub(crate) fn is_interpreter(program: &Path) -> bool {
    INTERPRETERS.contains(&without_version(program))
}

fn without_version(program: &Path) -> &str {
    files::name(program).trim_end_matches(|c: char| c.is_ascii_digit() || c == '.')
}

fn kept_files(target: &dyn Target, reach: Reach) -> Vec<PathBuf> {
    let configuration = target.configuration();
    let folder = configuration.folder().unwrap_or(Path::new(""));

    let mut names = configuration.kept_files();
    let description = names.first().cloned();
    names.retain(|name| Some(name) == description.as_ref() || !reach.leaves_out(&folder.join(name)));
    names
}

impl Reach {
    /// Whether a file or folder is output, wherever it is named.
    fn leaves_out(self, path: &Path) -> bool {
        let is_result = is_run_name(files::name(path))
            || path.join("results.jsonl").exists() && path.join("plan.jsonl").exists();
        self == Self::Loaded && (is_result || path.is_file() && names::is_output(path) && !is_code(path))
    }
}

/// The image, and how it is run. A digest of a short secret would give the secret away.
fn of_container(container: &Container, target: &dyn Target) -> String {
    let secrets = target.configuration().secrets();
    let variables = container.environment.iter().flat_map(|(name, value)| [name, value]);
    let texts = container.entrypoint.iter().chain(variables);

    // The id of the image has a secret such as `1234` only by chance.
    let public = texts.filter(|text| !secrets.iter().any(|secret| text.contains(secret)));
    digest::of_texts([&container.image.id].into_iter().chain(public).map(String::as_str))
}

/// The files that the nodes of all roles run; `None` if a command does not say.
fn files_of_commands(target: &dyn Target, reach: Reach) -> Option<BTreeSet<PathBuf>> {
    let configuration = target.configuration();
    let folder = configuration.folder()?;
    let root = configuration.folder_of_nodes().unwrap_or(folder);

    // The nodes may get the folder as an argument, a variable or their working directory.
    let description =
        fs::read_to_string(folder.join(configuration.kept_files().first()?)).unwrap_or_default();
    let is_given = root != folder || description.split("{here}").skip(1).any(|rest| !is_inner_path(rest));

    let mut all = BTreeSet::new();
    let other_roles = target.parts().into_iter().skip(1).map(|(_, part)| part);
    let is_program = |role: &&dyn Target| !matches!(role.provider().executable(), Executable::Image(_));
    for role in std::iter::once(target).chain(other_roles).filter(is_program) {
        let named =
            NamedFiles { root, reach, found: BTreeSet::new(), data: BTreeSet::new(), knows_place: is_given };
        all.extend(named.of_command(role)?);
    }
    Some(all)
}

/// Whether the text after `{here}` names something in that folder.
fn is_inner_path(rest: &str) -> bool {
    rest.strip_prefix('/').is_some_and(|name| name.starts_with(|c: char| c.is_alphanumeric() || c == '_'))
}

/// The files that a command names.
struct NamedFiles<'a> {
    /// The folder of the description.
    root: &'a Path,
    reach: Reach,
    found: BTreeSet<PathBuf>,
    /// The files that scripts name, and that are no code.
    data: BTreeSet<PathBuf>,
    /// Whether the nodes can find these.
    knows_place: bool,
}

impl NamedFiles<'_> {
    /// The files that the nodes of one role run; `None` if its command does not say.
    fn of_command(mut self, target: &dyn Target) -> Option<BTreeSet<PathBuf>> {
        let words = target.configuration().command_words();
        let name = without_version(Path::new(words.first()?));
        if TOOLS.contains(&name) {
            return None;
        }

        let paths: Vec<PathBuf> = words.iter().skip(1).flat_map(|word| self.paths(word)).collect();
        for path in paths.into_iter().chain(target.configuration().server_path()) {
            self.add(&path);
        }
        if INTERPRETERS.contains(&name) && self.found.is_empty() || self.found.len() > FILE_LIMIT {
            return None;
        }

        if let Ok(program) = target.provider().executable().locate() {
            // The script of a version manager knows its own place, and tells the server nothing.
            let knew_place = self.knows_place;
            self.add(&program);
            self.knows_place &= knew_place || !INTERPRETERS.contains(&name);
        }
        while self.knows_place
            && let Some(file) = self.data.pop_first()
        {
            self.add(&file);
        }
        Some(self.found)
    }

    /// What a word of a command can name: itself, the value of an option, or the parts of a search path such as `classes:lib/*`.
    fn paths(&self, word: &str) -> Vec<PathBuf> {
        let parts = word.split(['=', ':', ',']).map(|part| part.trim_end_matches("/*"));
        let paths = parts.filter(|part| !part.is_empty()).map(|part| self.root.join(part));
        // The folder of the description also has the results of runs, and others may have anything.
        let is_inner = |path: &Path| path != self.root && path.starts_with(self.root) && path.is_dir();
        paths.filter(|path| path.is_file() || is_inner(path)).collect()
    }

    fn add(&mut self, path: &Path) {
        let Ok(path) = path.canonicalize() else { return };
        let is_usable = path.is_dir() || path.is_file();
        if !is_usable || self.found.len() > FILE_LIMIT || self.reach.leaves_out(&path) {
            return;
        }

        // A link may lead back to a folder.
        if !self.found.insert(path.clone()) {
            return;
        }
        for inner in files::entries(&path).iter().filter(|inner| !inner.ends_with("__pycache__")) {
            self.add(inner);
        }

        let Some(text) = text_of(&path) else { return };
        self.knows_place |= names::knows_its_place(&text);
        let is_shell = is_shell_script(&path, &text);
        let imported = if is_shell { BTreeSet::new() } else { self.named_by(&path, names::imported(&text)) };
        let names = match self.reach {
            Reach::Loaded => names::loadable(&text, is_shell),
            Reach::Mentioned => names::words(&text).collect(),
        };

        for named in self.named_by(&path, names) {
            let is_absolute = text.contains(&*named.to_string_lossy());
            if self.reach == Reach::Mentioned || is_code(&named) || is_absolute || imported.contains(&named) {
                self.add(&named);
            } else {
                self.data.insert(named);
            }
        }
    }

    /// The files that a script names, relative to itself or to the description.
    fn named_by(&self, script: &Path, names: BTreeSet<&str>) -> BTreeSet<PathBuf> {
        let ending = script.extension().and_then(OsStr::to_str).unwrap_or_default();
        let folders = [script.parent().unwrap_or(self.root), self.root];

        let mut found = BTreeSet::new();
        for name in names {
            // The beginning may be the name of a variable: `$HERE/build/server`.
            let rest = name.split_once('/').map_or(name, |(_, rest)| rest);
            let module = format!("{}.{ending}", name.trim_start_matches('.').replace('.', "/"));
            let forms = [name.to_owned(), rest.to_owned(), format!("{name}.{ending}"), module];
            let paths = folders.iter().flat_map(|folder| forms.iter().map(|form| folder.join(form)));
            found.extend(paths.filter(|path| path.is_file()));
            let package = name.trim_matches(['.', '/']).replace('.', "/");
            if !package.is_empty() && !ending.is_empty() {
                let is_module = |path: &PathBuf| path.extension().is_some_and(|own| own == ending);
                found.extend(files::entries(&self.root.join(package)).into_iter().filter(is_module));
            }
        }
        found
    }
}

/// The text of a file, if it is a script.
fn text_of(path: &Path) -> Option<String> {
    if path.metadata().ok()?.len() > SCRIPT_BYTES {
        return None;
    }
    let text = fs::read_to_string(path).ok()?;
    let has_ending = path.extension().is_some_and(|ending| SCRIPTS.iter().any(|script| ending == *script));
    (has_ending || text.starts_with("#!")).then_some(text)
}

/// The files that a target has at present, if a file describes it.
pub(crate) fn system_files(target: &dyn Target) -> anyhow::Result<Option<SystemFiles>> {
    let configuration = target.configuration();
    configuration.folder().map(|folder| SystemFiles::read(folder, configuration.kept_files())).transpose()
}

#[cfg(test)]
mod tests {
    use targets::system::System;

    use super::*;
    use crate::plan::arguments::tests::description;

    /// The digest of a system with this command, and these files beside its description.
    fn digest(command: &str, files: &[(&str, &str)]) -> Option<String> {
        digest_of(command, files, Reach::Loaded)
    }

    fn digest_of(command: &str, files: &[(&str, &str)], reach: Reach) -> Option<String> {
        let dir = tempfile::tempdir().unwrap();
        files.iter().for_each(|(name, text)| files::write(&dir.path().join(name), text).unwrap());
        let file = description(dir.path(), &format!("command = {command}\nport = 80"));
        of_target(&System::read(&file, None).unwrap(), reach).unwrap()
    }

    #[test]
    fn module_of_a_role_without_clients_is_a_part_of_the_build() {
        let roles =
            "['true']\nrole.api = {}\nrole.worker = { command = ['python3', 'worker.py'], port = false }";
        let with = |jobs| digest(roles, &[("worker.py", "import jobs"), ("jobs.py", jobs)]).unwrap();

        assert_eq!(with("a = 1"), with("a = 1"));
        assert_ne!(with("a = 1"), with("a = 2"));
    }

    #[test]
    fn every_file_that_a_command_leads_to_is_part_of_the_build() {
        let files = [
            ("server.py", "import store.disk\nfrom net import server\n"),
            ("store/disk.py", "from . import page"),
            ("store/page.py", ""),
            ("net/server.py", ""),
            ("start.sh", "here=$(dirname \"$0\")\nexec java -jar \"$here/build/kv.jar\""),
            ("build/kv.jar", "a"),
            ("lib/a.jar", "a"),
            ("notes.txt", "a"),
        ];
        let changes = |command: &str| -> Vec<&str> {
            let before = digest(command, &files).unwrap();
            assert_eq!(before, digest(command, &files).unwrap(), "the place of the files does not matter");
            let is_part = |changed: &usize| {
                let mut files = files;
                files[*changed].1 = "changed";
                digest(command, &files).unwrap() != before
            };
            (0..files.len()).filter(is_part).map(|changed| files[changed].0).collect()
        };
        let python = ["server.py", "store/disk.py", "store/page.py", "net/server.py"];
        assert_eq!(changes(r#"["python3", "-u", "server.py", "{ip}"]"#), python);
        assert_eq!(changes(r#"["sh", "start.sh"]"#), ["start.sh", "build/kv.jar"]);
        assert_eq!(
            changes(r#"["java", "-cp", "build/kv.jar:lib/*", "Main"]"#),
            ["build/kv.jar", "lib/a.jar"]
        );
    }

    /// Whether a file beside a script is a part of the build.
    fn counts(command: &str, script: (&str, &str), file: &str) -> bool {
        digest(command, &[script, (file, "a")]).unwrap() != digest(command, &[script, (file, "b")]).unwrap()
    }

    #[test]
    fn file_is_part_of_the_build_only_if_a_script_can_load_it() {
        const PLACE: &str = "here = Path(__file__).parent\n";
        for (text, file, expected) in [
            ("log = open(os.path.join(data, 'log'))", "log", false),
            ("open(os.path.join(data, 'journal'))", "journal", false),
            (&format!("{PLACE}open(data / 'log')"), "log", false),
            (&format!("{PLACE}open(data / 'server.log.1')"), "server.log.1", false),
            (&format!("{PLACE}values = 1"), "values", false),
            (&format!("{PLACE}values = 1"), "values.py", false),
            (&format!("{PLACE}# See notes.txt.\nx = 1  # or notes.txt"), "notes.txt", false),
            (&format!("{PLACE}open(here / 'settings')"), "settings", true),
            (&format!("{PLACE}open(here / 'log.conf')"), "log.conf", true),
            ("import log", "log.py", true),
            ("from . import (\n    disk,\n    page,\n)", "page.py", true),
            ("from . import disk, \\\n    page", "page.py", true),
            ("from . import (\n    disk,\n)\npage = 1", "page.py", false),
            ("importlib.import_module('plugin')", "plugin.py", true),
        ] {
            assert_eq!(counts("['python3', 'server.py']", ("server.py", text), file), expected, "{text}");
        }

        assert!(counts("['node', 'server.js']", ("server.js", "require('./config.json')"), "config.json"));

        let relative = ("server.py", "open('settings.json')");
        assert!(!counts("['python3', 'server.py']", relative, "settings.json"));
        assert!(counts("['python3', 'server.py']\nworkdir = '{here}'", relative, "settings.json"));
        assert!(!counts("['python3', 'server.py', '{here}/kv.log']", relative, "kv.log"));

        let launcher =
            ("start.sh", "cd \"$(dirname \"$0\")\"\n. ./settings\nexec kv > trace 2>&1 --config kv.conf");
        let counted =
            ["settings", "trace", "kv.conf"].map(|file| counts("['sh', 'start.sh']", launcher, file));
        assert_eq!(counted, [true, false, true]);
    }

    #[test]
    fn digest_with_mentioned_files_differs_only_if_there_are_any() {
        let both = |file| {
            let files = [("server.py", "log = 1"), (file, "")];
            [Reach::Loaded, Reach::Mentioned]
                .map(|reach| digest_of("['python3', 'server.py']", &files, reach))
        };
        let ([loaded, mentioned], [loaded_beside_log, mentioned_with_log]) = (both("other"), both("log"));

        assert_eq!([&mentioned, &loaded_beside_log], [&loaded; 2]);
        assert_ne!(mentioned_with_log, loaded);
    }

    #[test]
    fn build_is_unknown_if_its_command_names_no_file() {
        assert_eq!(digest(r#"["python3", "-m", "kv"]"#, &[]), None);
        assert_eq!(digest(r#"["npm", "start"]"#, &[("package.json", "{}")]), None);
        assert!(digest(r#"["true", "--port=80"]"#, &[]).is_some(), "a program is a build of its own");
    }
}
