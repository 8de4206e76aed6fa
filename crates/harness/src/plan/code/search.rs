//! Finds the [`Code`] of a role, beginning at its command.
//!
//! Imports of Python and JavaScript, and the libraries of a program, are resolved as their loaders do. What else a script loads is
//! guessed from the names in its text, but only within the build. A package counts as a whole, and so does a folder of installed
//! packages. If the command names no file of the build, as `npm start` does, the whole working directory counts.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};

use targets::search::find_in_path;

use super::{Code, Item, Roots, contents, loaders};
use crate::files;
use crate::plan::binary::interpreter;
use crate::plan::build_digest::TOOLS;

/// The variables whose folders are searched for code, and not loaded as a whole.
pub(in crate::plan) const SEARCH_VARIABLES: [&str; 4] =
    ["LD_LIBRARY_PATH", "NODE_PATH", "PATH", "PYTHONPATH"];
const SHELLS: [&str; 3] = ["bash", "dash", "sh"];
/// The libraries in these folders belong to the distribution, and not to a build.
const SYSTEM_LIBRARIES: [&str; 4] = ["/lib", "/lib64", "/usr/lib", "/usr/lib64"];
const NODE_ENDINGS: [&str; 4] = ["cjs", "js", "mjs", "ts"];
const MIGRATION_ENDINGS: [&str; 2] = ["cql", "sql"];

/// How the nodes of a role start.
#[derive(Debug, Clone, Default)]
pub(in crate::plan) struct Entry {
    /// `None` for an image.
    pub(in crate::plan) program: Option<PathBuf>,
    pub(in crate::plan) arguments: Vec<String>,
    pub(in crate::plan) environment: BTreeMap<String, String>,
    /// Those of the key `files`.
    pub(in crate::plan) texts: Vec<String>,
    /// The working directory, unless that is one of the run.
    pub(in crate::plan) directory: Option<PathBuf>,
    /// The folder of the description.
    pub(in crate::plan) here: Option<PathBuf>,
    pub(in crate::plan) server: Option<PathBuf>,
    /// The files and folders that count as a whole, such as those that a container mounts.
    pub(in crate::plan) included: Vec<PathBuf>,
    /// Whether the role has `once = true`.
    pub(in crate::plan) is_job: bool,
}

struct Search<'a> {
    entry: &'a Entry,
    code: Code,
    /// The folders of the command and of scripts in which modules are looked for, before those of the interpreter.
    folders: Vec<PathBuf>,
    /// The folders that count as a whole if the command names no other file of the build.
    fallbacks: Vec<PathBuf>,
    python: Option<PathBuf>,
    /// It is asked once, when a module is looked for.
    python_path: Option<Vec<PathBuf>>,
    /// The files that were taken for the beginning of a process.
    entries: BTreeSet<PathBuf>,
    unread: VecDeque<PathBuf>,
}

impl Code {
    pub(in crate::plan) fn of(entry: &Entry, roots: Roots) -> Self {
        let mut search = Search {
            entry,
            code: Self { roots, ..Self::default() },
            folders: Vec::new(),
            fallbacks: Vec::new(),
            python: None,
            python_path: None,
            entries: BTreeSet::new(),
            unread: VecDeque::new(),
        };
        search.add_command();
        search.read_scripts();

        if !search.has_project_file() {
            for folder in std::mem::take(&mut search.fallbacks) {
                let own = resolved(&folder).filter(|folder| search.code.roots.is_own(folder));
                let added = own.and_then(|folder| search.add(&folder, None));
                search.code.started.extend(added);
            }
            search.read_scripts();
        }

        if entry.is_job {
            search.add_migrations();
        }

        // A launch script may start anything.
        if search.code.launcher.is_some() {
            search.code.started.clear();
        }
        search.code
    }
}

impl Search<'_> {
    fn add_command(&mut self) {
        let entry = self.entry;
        for path in &entry.included {
            self.add(path, None);
        }
        let Some(program) = &entry.program else { return };

        self.add_program(program);
        let words = Vec::from_iter(entry.arguments.iter().flat_map(|argument| argument.split_whitespace()));
        for word in &words {
            self.add_named(word, true);
        }

        self.folders.extend(self.searched("PYTHONPATH"));
        let others = entry.environment.iter().filter(|(name, _)| !SEARCH_VARIABLES.contains(&name.as_str()));
        for word in others.flat_map(|(_, value)| value.split_whitespace()) {
            self.add_named(word, false);
        }

        let root = self.code.roots.own.display().to_string();
        for word in
            entry.texts.iter().flat_map(|text| text.split_whitespace()).filter(|word| word.contains(&root))
        {
            self.add_named(word, false);
        }

        // `node dist/main`.
        if let Some(directory) = entry.directory.as_ref().filter(|_| files::name(program) == "node") {
            for file in words.iter().filter_map(|word| loaders::node_file(word, directory)) {
                self.add_named(&file.to_string_lossy(), true);
            }
        }

        // `python -m shop` and `gunicorn shop.web:app`.
        let after_option = words.windows(2).filter(|pair| pair[0] == "-m").map(|pair| pair[1]);
        let with_object = words.iter().filter_map(|word| Some(word.split_once(':')?.0));
        let modules = Vec::from_iter(after_option.chain(with_object).filter_map(loaders::top_module));
        if !modules.is_empty() && (self.python.is_some() || self.code.launcher.is_some()) {
            self.folders.splice(0..0, entry.directory.clone());
            for name in modules {
                let module = self.import_python(name, None);
                self.code.started.extend(module);
            }
        }

        // Any other program of the machine is the same for both builds, wherever it works.
        let has_tool = words.iter().copied().chain([files::name(program)]).any(|word| TOOLS.contains(&word));
        let is_class =
            |word: &&str| self.absolute(format!("{}.class", word.replace('.', "/")).as_ref()).is_some();
        let has_module = words.contains(&"-m") || words.iter().any(is_class);
        if has_tool || has_module || interpreter(program).is_some() && self.code.launcher.is_none() {
            self.fallbacks.extend(entry.directory.clone());
        }

        // A built-in part and a launch script can use the server in any way.
        match &entry.server {
            Some(folder) if folder.is_dir() => self.fallbacks.push(folder.clone()),
            Some(file) => _ = self.add_entry(file, None),
            None => {}
        }
    }

    /// A tool for migrations finds them by itself, below the folder in which it works.
    fn add_migrations(&mut self) {
        let of_launcher = self.entry.here.as_ref().filter(|_| self.code.launcher.is_some());
        let folder = self.entry.directory.as_ref().or(of_launcher).and_then(|folder| resolved(folder));
        let Some(folder) = folder.filter(|folder| self.code.roots.is_own(folder)) else { return };

        for file in contents::below(&folder, &self.code.roots.other, false) {
            if contents::has_ending(&file, &MIGRATION_ENDINGS) {
                self.add(&file, None);
            }
        }
    }

    fn add_program(&mut self, program: &Path) {
        let Some(added) = self.add_entry(program, None) else { return };
        self.code.loaded.insert(added.clone());
        self.code.started.push(added.clone());

        let is_script =
            contents::script(program).is_some_and(|text| contents::is_shell_script(program, &text));
        if is_python(program) {
            self.python = Some(program.to_owned());
        } else if is_script || SHELLS.contains(&files::name(program)) {
            self.code.launcher = Some(added);
        }
    }

    /// Adds what a word names: itself, the value of an option, or the parts of a search path such as `classes:lib/*`.
    fn add_named(&mut self, word: &str, is_argument: bool) {
        let parts = word.split(['=', ':', ',', ';', '"', '\'']).map(|part| part.trim_end_matches("/*"));
        for part in parts.filter(|part| !part.is_empty()) {
            let Some(path) = self.absolute(Path::new(part)) else { continue };
            let added = match path.is_dir() {
                true if self.is_whole_build(&path) => {
                    self.fallbacks.push(path);
                    continue;
                }
                true if !self.code.roots.is_own(&path) => continue,
                // It can be where an application is looked for, as with `uvicorn --app-dir`.
                true => {
                    self.folders.push(path.clone());
                    self.add(&path, None)
                }
                false => self.add_entry(&path, None),
            };

            if is_argument {
                self.code.loaded.extend(added.clone().filter(|path| contents::is_code(path)));
            }
            self.code.started.extend(added);
        }
    }

    /// Adds a file with which a process begins, and what its loader finds by its place.
    fn add_entry(&mut self, file: &Path, user: Option<&Path>) -> Option<PathBuf> {
        // An interpreter finds its packages beside the link by which it is started.
        let link = file.parent()?.canonicalize().ok()?.join(file.file_name()?);
        let library = link.ancestors().nth(2).and_then(contents::library).filter(|_| is_python(file));
        if let Some(library) = library {
            self.note(&link, Item::Way, user);
            self.add_library(&library, &link);
            self.add(file, Some(&link));
            self.python = Some(link.clone());
            return Some(link);
        }

        let file = self.add(file, user)?;
        let folder = file.parent()?;
        if !contents::is_code(&file) || !self.entries.insert(file.clone()) {
            return Some(file);
        }

        if let Some(words) = interpreter(&file) {
            let named = words.last().filter(|_| words[0].ends_with("/env")).unwrap_or(&words[0]);
            if let Some(python) = self.located(named).filter(|program| is_python(program)) {
                self.add_entry(&python, Some(&file));
                self.python = Some(python);
            }
        }
        if contents::script(&file).is_some_and(|text| !contents::is_shell_script(&file, &text)) {
            self.folders.push(folder.to_owned());
        }

        if self.code.roots.is_own(&file) {
            self.add_linked(&file);
        }
        if self.code.roots.is_own(&file) && contents::has_ending(&file, &["jar"]) {
            // Its manifest can name those in a folder such as `lib`.
            let further = files::folders(folder).flat_map(|inner| files::entries(&inner));
            for jar in further.filter(|path| contents::has_ending(path, &["jar"])) {
                self.add_guessed(&jar, &file);
            }
        }
        Some(file)
    }

    fn add_linked(&mut self, program: &Path) {
        let search_path = std::env::join_paths(self.searched("LD_LIBRARY_PATH")).unwrap_or_default();
        for library in loaders::linked(program, &search_path) {
            if SYSTEM_LIBRARIES.iter().any(|folder| library.starts_with(folder)) {
                continue;
            }
            let Some(library) = self.add(&library, Some(program)) else { continue };
            self.code.packages.insert(library.clone(), files::name(&library).to_owned());
            self.code.loaded.insert(library);
        }
    }

    /// Adds a file, or a folder with all below it. Returns its path without links.
    fn add(&mut self, path: &Path, user: Option<&Path>) -> Option<PathBuf> {
        let path = resolved(path)?;
        if path.is_file() {
            let item = if contents::is_code(&path) { Item::Code } else { Item::Data };
            if self.note(&path, item, user) {
                self.unread.push_back(path.clone());
            }
        } else if path.is_dir() && self.note(&path, Item::Way, user) {
            let inner = match contents::library(&path) {
                Some(library) => vec![library],
                None => contents::below(&path, &self.code.roots.other, false),
            };
            for inner in inner {
                match inner.is_dir() {
                    true => self.add_library(&inner, &path),
                    false => _ = self.add(&inner, Some(&path)),
                }
            }
        }
        Some(path)
    }

    fn add_library(&mut self, library: &Path, user: &Path) {
        let Some(library) = resolved(library) else { return };
        self.note(&library, Item::Code, Some(user));
        self.code.items.insert(library, Item::Code);
    }

    /// Returns whether the item is new.
    fn note(&mut self, path: &Path, item: Item, user: Option<&Path>) -> bool {
        self.code.users.entry(path.to_owned()).or_default().extend(user.map(Path::to_owned));

        let is_new = !self.code.items.contains_key(path);
        self.code.items.entry(path.to_owned()).or_insert(item);
        is_new
    }

    fn read_scripts(&mut self) {
        while let Some(script) = self.unread.pop_front() {
            let Some(text) = contents::script(&script) else { continue };

            // The names in the script of an installed tool are not about the build.
            let roots = &self.code.roots;
            if (roots.is_own(&script) || roots.is_of_other(&script)) && !is_installed(&script) {
                match contents::is_shell_script(&script, &text) {
                    true => self.read_shell_script(&script, &text),
                    false => {
                        loaders::quoted_names(&text).into_iter().for_each(|name| self.guess(name, &script))
                    }
                }
            }

            let program = text.lines().next().filter(|line| line.starts_with("#!")).unwrap_or_default();
            if contents::has_ending(&script, &["py"]) || program.contains("python") {
                loaders::python_imports(&text)
                    .into_iter()
                    .for_each(|name| _ = self.import_python(name, Some(&script)));
            } else if contents::has_ending(&script, &NODE_ENDINGS) || program.contains("node") {
                loaders::node_imports(&text).into_iter().for_each(|name| _ = self.import_node(name, &script));
            }
        }
    }

    fn read_shell_script(&mut self, script: &Path, text: &str) {
        let words = loaders::shell_words(text);
        let paths = words.iter().copied().filter(|word| word.contains(['/', '.']));
        let modules = words.windows(2).filter(|pair| pair[0] == "-m").map(|pair| pair[1]);
        paths.chain(modules.clone()).for_each(|name| self.guess(name, script));

        // What the script starts may be an installed copy of one build.
        let absolute = words.iter().copied().filter(|word| word.starts_with('/'));
        let executed = words.windows(2).filter(|pair| pair[0] == "exec" && !pair[1].contains('/'));
        let programs = absolute.chain(executed.map(|pair| pair[1]));
        let programs = Vec::from_iter(programs.filter_map(|word| resolved(&self.located(word)?)));
        self.code
            .loaded
            .extend(programs.into_iter().filter(|file| file.is_file() && contents::is_code(file)));

        // The script may change into a folder of the build, whose modules then come first.
        let near = self.near(script);
        for name in modules.filter_map(loaders::top_module).chain(loaders::applications(text)) {
            if loaders::python_module(name, &near).is_none() {
                self.import_python(name, Some(script));
            }
        }

        if words.iter().any(|word| TOOLS.contains(word)) {
            self.fallbacks.extend(self.entry.directory.clone().or(self.entry.here.clone()));
        }
    }

    /// The folders of the build to which a name in a script can be relative.
    fn near(&self, script: &Path) -> Vec<PathBuf> {
        let near = [script.parent(), self.entry.here.as_deref(), self.code.roots.home()];
        let near = near.into_iter().flatten().map(Path::to_owned);
        let all = near.chain(self.folders.iter().cloned()).chain(self.searched("PATH"));
        all.filter(|folder| self.code.roots.is_own(folder)).collect()
    }

    /// Adds what a name in a script can stand for.
    fn guess(&mut self, name: &str, script: &Path) {
        let folders = self.near(script);

        // The beginning may be the name of a variable, as in `$HERE/build/server`, and the end that of a module.
        let rest = name.split_once('/').map_or(name, |(_, rest)| rest);
        let ending = script.extension().unwrap_or_default().to_string_lossy();
        let stem = loaders::top_module(name).unwrap_or(name);
        let forms = [name, rest, stem, &format!("{stem}.{ending}")];

        for folder in folders {
            for form in forms.iter().filter(|form| !form.is_empty()) {
                self.add_guessed(&folder.join(form), script);
            }
        }
    }

    fn add_guessed(&mut self, path: &Path, user: &Path) {
        let Some(real) = resolved(path) else { return };
        let place =
            path.parent().and_then(resolved).filter(|_| is_python(path)).unwrap_or_else(|| real.clone());
        if !self.code.roots.is_own(&place) {
            return;
        }

        if real.is_file() && contents::is_code(&real) {
            self.add_entry(path, Some(user));
        } else if real.is_file() && !targets::system::is_description(&real) {
            self.add(&real, Some(user));
        } else if real.is_dir() && !self.is_whole_build(&real) && !user.starts_with(&real) {
            // A script can add it to the search path. The modules of a package are not found by their names alone.
            if !self.folders.contains(&real) && !real.join("__init__.py").exists() {
                self.folders.push(real.clone());
            }
            self.add(&real, Some(user));
        }
    }

    fn import_python(&mut self, name: &str, user: Option<&Path>) -> Option<PathBuf> {
        let python = self.python.clone().or_else(|| self.located("python3"));
        let of_interpreter = self
            .python_path
            .get_or_insert_with(|| python.as_deref().map(loaders::python_path).unwrap_or_default());

        // The last ones are where a script may have told the interpreter to look.
        let home = self.code.roots.home().into_iter().flat_map(|home| [home.to_owned(), home.join("src")]);
        let folders = Vec::from_iter(self.folders.iter().chain(&*of_interpreter).cloned().chain(home));

        let module =
            loaders::python_module(name, &folders).filter(|module| !loaders::is_of_python_itself(module))?;
        let folder = module.parent()?;
        let library =
            folder.ancestors().nth(3).and_then(contents::library).filter(|library| library == folder);
        self.add_package(&module, name, library.as_deref(), user)
    }

    fn import_node(&mut self, name: &str, script: &Path) -> Option<PathBuf> {
        let folder = script.parent()?;
        if name.starts_with(['.', '/']) {
            let file = self.add(&loaders::node_file(name, folder)?, Some(script))?;
            self.code.loaded.insert(file.clone());
            return Some(file);
        }

        let (package, library) = loaders::node_package(name, folder, &self.searched("NODE_PATH"))?;
        self.add_package(&library.join(&package), &package, Some(&library), Some(script))
    }

    /// `library` has it and the packages that it needs, if they are installed together.
    fn add_package(
        &mut self,
        path: &Path,
        name: &str,
        library: Option<&Path>,
        user: Option<&Path>,
    ) -> Option<PathBuf> {
        let path = resolved(path)?;
        if self.code.roots.is_own(&path) && !is_installed(&path) {
            self.add(&path, user);
        } else {
            self.note(&path, Item::Code, user);
        }

        if let Some(library) = library {
            self.add_library(library, &path);
            self.code.loaded.extend(resolved(library));
        }
        self.code.packages.insert(path.clone(), name.to_owned());
        self.code.loaded.insert(path.clone());
        Some(path)
    }

    fn has_project_file(&self) -> bool {
        // `go run ./cmd/kv` also compiles the other packages of the module.
        let is_of_project = |path: &PathBuf| {
            self.code.roots.is_own(path) && !is_installed(path) && !contents::has_ending(path, &["go"])
        };
        let is_launcher = |path: &PathBuf| self.code.launcher.as_ref() == Some(path);
        self.code
            .items
            .iter()
            .any(|(path, item)| *item == Item::Code && is_of_project(path) && !is_launcher(path))
    }

    fn is_whole_build(&self, folder: &Path) -> bool {
        let whole = [self.code.roots.home(), self.entry.here.as_deref(), self.entry.server.as_deref()];
        resolved(folder).is_some_and(|folder| {
            whole.into_iter().flatten().any(|path| path.starts_with(&folder) && path.is_dir())
        })
    }

    /// An existing path as a node sees it.
    fn absolute(&self, path: &Path) -> Option<PathBuf> {
        let path =
            if path.is_absolute() { path.to_owned() } else { self.entry.directory.as_ref()?.join(path) };
        path.exists().then_some(path)
    }

    /// The folders in a variable of the node.
    fn searched(&self, variable: &str) -> Vec<PathBuf> {
        let folders = self.entry.environment.get(variable).into_iter().flat_map(std::env::split_paths);
        folders.filter_map(|folder| resolved(&self.absolute(&folder)?)).collect()
    }

    fn located(&self, program: &str) -> Option<PathBuf> {
        if program.contains('/') {
            return Some(program.into());
        }
        let mut of_node = self.searched("PATH").into_iter().map(|folder| folder.join(program));
        of_node.find(|path| path.is_file()).or_else(|| find_in_path(program))
    }
}

fn resolved(path: &Path) -> Option<PathBuf> {
    path.canonicalize().ok()
}

fn is_python(program: &Path) -> bool {
    files::name(program).trim_end_matches(|c: char| c.is_ascii_digit() || c == '.') == "python"
        && program.is_file()
}

/// Whether a path is in a virtual environment or in `node_modules`.
fn is_installed(path: &Path) -> bool {
    path.ancestors().any(|folder| folder.ends_with("node_modules") || folder.join("pyvenv.cfg").is_file())
}
