//! What differs between two checkouts, for the usual layouts of a project.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

use campaign::{Differences, RoleChange};
use tempfile::TempDir;

use crate::files;
use crate::plan::arguments::tests::{description, plan_of};
use crate::plan::code::BUILT_MARK;
use crate::plan::upgrade::TwoBuilds;

const OLD: &str = "shakedown-out/v1";
const SITE: &str = ".venv/lib/python3.11/site-packages";

/// Two checkouts, the old one inside the new one, and a folder `shared` beside them.
struct Checkouts {
    _dir: TempDir,
    new: PathBuf,
    shared: PathBuf,
}

impl Checkouts {
    /// `{root}` in a file stands for its checkout, and `{shared}` in the keys for that folder.
    fn with(keys: &str, files: &[(&str, &str)]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let top = dir.path().canonicalize().unwrap();
        let both = Self { _dir: dir, new: top.join("repository"), shared: top.join("shared") };

        for root in both.roots() {
            fs::create_dir_all(&root).unwrap();
            description(&root, &keys.replace("{shared}", both.shared.to_str().unwrap()));
            for (name, text) in files {
                files::write(&root.join(name), &text.replace("{root}", root.to_str().unwrap())).unwrap();
            }
        }
        both
    }

    fn roots(&self) -> [PathBuf; 2] {
        [self.new.join(OLD), self.new.clone()]
    }

    fn change(&self, name: &str) {
        let text = fs::read_to_string(self.new.join(name)).unwrap_or_default();
        files::write(&self.new.join(name), &format!("{text}\n\n")).unwrap();
    }

    fn builds(&self, baseline: &str) -> TwoBuilds {
        let plan = plan_of(&format!("{}/kv.toml --net=links --faults=none", self.new.display())).unwrap();
        TwoBuilds::with_baseline(&plan, &self.new.join(OLD).join(baseline)).unwrap()
    }

    fn differences(&self) -> Differences {
        self.builds("kv.toml").differences
    }

    fn changed(&self) -> Vec<String> {
        let roles = self.differences().roles.into_iter();
        roles.filter(|(_, change)| *change == RoleChange::Changed).map(|(role, _)| role).collect()
    }
}

const ROLES: &str = "role.api = { command = ['python3', 'api.py'], port = 1 }\n\
                     role.worker = { command = ['python3', 'worker.py'] }\n\
                     role.migrate = { command = ['python3', 'migrate.py'], once = true }\n\
                     role.db = { command = ['sleep', '9'] }";
const SOURCES: [(&str, &str); 6] = [
    ("api.py", "import os, shop.web"),
    ("shop/__init__.py", ""),
    ("shop/web.py", ""),
    ("worker.py", "from jobs import run"),
    ("migrate.py", "apply('migrations')"),
    ("jobs.py", ""),
];

#[test]
fn role_has_changed_if_a_file_that_it_loads_has() {
    for (file, expected) in [("shop/web.py", "api"), ("jobs.py", "worker"), ("migrations/2.sql", "migrate")] {
        let both = Checkouts::with(ROLES, &SOURCES);
        both.change(file);
        assert_eq!(both.changed(), [expected]);
        assert_eq!(both.differences().obstacle(), None);

        let upgraded = Vec::from_iter(both.builds("kv.toml").upgraded.into_iter().map(|node| node.0));
        assert_eq!(upgraded, ["api1", "worker1", "migrate1"]);
    }
}

#[test]
fn what_builds_and_runs_leave_behind_is_no_difference() {
    let tool = "command = ['env', 'npm', 'start']\nworkdir = '{here}'\nport = 1";
    for keys in [ROLES, tool] {
        let both =
            Checkouts::with(keys, &[&SOURCES[..], &[("bin/tool.py", "#!{root}/.venv/bin/python")]].concat());
        let produced =
            ["shop/__pycache__/web.pyc", ".git/hooks/a.sh", "store/a/run.json", "README.md", "output"];
        produced.iter().for_each(|file| both.change(file));
        assert_eq!(both.differences().obstacle().unwrap(), "both builds run the same code");

        both.change("jobs.py");
        assert_eq!(both.differences().obstacle(), None);
    }
}

#[test]
fn equal_script_proves_a_build_whose_own_packages_differ() {
    let node = Checkouts::with(
        "command = ['env', '{here}/worker.js']\nport = 1",
        &[("worker.js", "require('bull')"), ("node_modules/bull/a.js", ""), ("node_modules/io/a.js", "")],
    );
    let python = Checkouts::with(
        "command = ['{here}/.venv/bin/python', '-m', 'app']\nport = 1",
        &[(".venv/pyvenv.cfg", "{root}"), (&format!("{SITE}/app.py"), ""), (".venv/bin/activate", "{root}")],
    );
    for root in python.roots() {
        symlink("/bin/true", root.join(".venv/bin/python")).unwrap();
    }

    for (both, package, proof) in
        [(node, "node_modules/io/a.js", "worker.js"), (python, &format!("{SITE}/app.py"), ".venv/bin/python")]
    {
        assert!(both.differences().are_none(), "{package}");
        both.change(package);

        let builds = both.builds("kv.toml");
        assert_eq!(builds.differences.obstacle(), None);
        let started = builds.code[""].clone().map(|code| code.started.unwrap());
        assert_eq!(started, both.roots().map(|root| root.join(proof)));
    }
}

#[test]
fn installed_copy_of_one_build_leaves_the_upgrade_undecided() {
    let keys = "command = ['python3', 'bin/kv.py']\nenv.PYTHONPATH = '{shared}'\nport = 1";
    let both = Checkouts::with(keys, &[("bin/kv.py", "import kv_store, driver"), ("src/kv_store.py", "a")]);
    both.change("bin/kv.py");
    files::write(&both.shared.join("driver.py"), "b").unwrap();
    files::write(&both.shared.join("kv_store.py"), "a").unwrap();

    let shared = format!("both builds load driver, kv_store from {}", both.shared.display());
    assert_eq!((both.differences().notes(), both.differences().obstacle()), (vec![shared], None));

    both.change("src/kv_store.py");
    assert_eq!(
        both.differences().misplaced_code.unwrap(),
        both.shared.join("kv_store.py").display().to_string()
    );
}

#[test]
fn baseline_that_names_only_a_script_loads_the_package_of_the_new_build() {
    let keys = "server = '{here}/bin/kv.py'\ncommand = ['python3', '{server}']\nenv.PYTHONPATH = '{here}/src'\nport = 1";
    let both = Checkouts::with(keys, &[("bin/kv.py", "import store"), ("src/store.py", "")]);
    both.change("src/store.py");

    let misplaced = both.builds("bin/kv.py").differences.misplaced_code;
    assert_eq!(misplaced.unwrap(), both.new.join("src/store.py").display().to_string());
    assert_eq!(both.differences().obstacle(), None);
}

#[test]
fn job_that_the_baseline_does_not_reach_prevents_the_upgrade() {
    let keys = ROLES.replace(
        "command = ['python3', 'api.py']",
        "server = '{here}/api.py', command = ['python3', '{server}']",
    );
    let both = Checkouts::with(&keys, &SOURCES);
    both.change("api.py");

    let builds = both.builds("api.py");
    assert!(builds.upgraded.is_empty());
    assert!(builds.differences.obstacle().unwrap().contains("does not reach `migrate`"));
    assert_eq!(builds.differences.notes(), ["not reached by the baseline: `db`, `worker`"]);
}

#[test]
fn library_of_the_new_build_is_not_that_of_the_baseline() {
    let keys = "server = '{here}'\ncommand = ['{server}/kv']\nenv.LD_LIBRARY_PATH = '{here}/lib'\nport = 1";
    let both = Checkouts::with(keys, &[("lib/empty", "")]);
    let library = crate::plan::code::linked("/bin/true".as_ref(), "".as_ref()).remove(0);
    let copy = std::path::Path::new("lib").join(library.file_name().unwrap());

    for (root, end) in both.roots().iter().zip([b"1", b"2"]) {
        fs::copy("/bin/true", root.join("kv")).unwrap();
        fs::write(root.join(&copy), [&fs::read(&library).unwrap()[..], end].concat()).unwrap();
    }
    assert_eq!(
        both.builds("").differences.misplaced_code.unwrap(),
        both.new.join(copy).display().to_string()
    );
    assert_eq!(both.differences().obstacle(), None);
}

#[test]
fn version_tells_builds_apart_whose_files_seem_equal() {
    let keys = "command = ['true']\nversion = ['cat', '{here}/VERSION']\nport = 1";
    let both = Checkouts::with(keys, &[("VERSION", "1.0")]);
    assert!(both.differences().are_none());

    files::write(&both.new.join("VERSION"), "1.1").unwrap();
    let builds = both.builds("kv.toml");
    assert_eq!(builds.differences.obstacle(), None);
    assert!(builds.code[""].iter().all(|code| code.needs_proof));
}

#[test]
fn tool_of_the_machine_migrates_with_the_files_of_the_new_checkout() {
    let with = |keys: &str| {
        let roles =
            format!("command = ['true']\nrole.api.port = 1\nrole.migrate = {{ once = true, {keys} }}");
        let both = Checkouts::with(&roles, &[("tool.ini", "scripts = {here}/sql"), ("sql/1.sql", "")]);
        both.change("sql/1.sql");
        both
    };

    let [configured, in_checkout] = ["files = { 'tool.ini' = 'tool.ini' }", "workdir = '{here}'"].map(with);
    assert_eq!(configured.changed(), ["migrate"]);
    assert_eq!(in_checkout.builds("kv.toml").upgraded, [history::NodeId("migrate1".to_owned())]);
}

#[test]
fn other_command_is_a_change_that_needs_no_proof() {
    let both = Checkouts::with(ROLES, &SOURCES);
    description(&both.new, &ROLES.replace("'9'", "'10'").replace("role.worker", "role.mailer"));

    let builds = both.builds("kv.toml");
    assert_eq!(both.changed(), ["db"]);
    assert!(builds.code["db"].iter().all(|code| !code.needs_proof));
    assert_eq!(
        builds.differences.notes(),
        ["unchanged: `api`, `migrate`", "only in the new build: `mailer`", "only in the baseline: `worker`"]
    );
}

/// The roles `api` and `x`, of which the second has these keys.
fn beside_api(keys: &str, files: &[(&str, &str)]) -> Checkouts {
    let roles = format!("role.api = {{ command = ['env', '{{here}}/api'], port = 1 }}\n[role.x]\n{keys}");
    Checkouts::with(&roles, &[files, &[("api", "")]].concat())
}

fn upgrades_x(both: &Checkouts) -> bool {
    both.builds("kv.toml").upgraded.iter().any(|node| node.0 == "x1")
}

#[test]
fn files_that_a_program_finds_by_itself_are_a_change() {
    let job = "once = true\nworkdir = '{here}'\ncommand = ['true', 'up']";
    let java = "workdir = '{here}'\ncommand = ['true', 'shop.Main']";
    let go = "workdir = '{here}'\ncommand = ['env', 'go', 'run', './cmd/x']";
    let node = "workdir = '{here}'\ncommand = ['{here}/node', 'dist/main']";
    let template = "command = ['true']\nfiles.conf = 'template'";
    let files = [
        ("shop/Main.class", ""),
        ("cmd/x/main.go", ""),
        ("dist/main.js", ""),
        ("template", "include {here}/more.conf;"),
        ("more.conf", ""),
    ];

    for (keys, file) in [
        (job, "db/migrations/2.sql"),
        (java, "shop/Store.class"),
        (go, "internal/store.go"),
        (go, "go.mod"),
        (node, "dist/main.js"),
        (template, "more.conf"),
    ] {
        let both = beside_api(keys, &files);
        both.roots().iter().for_each(|root| _ = fs::copy("/bin/true", root.join("node")).unwrap());
        assert!(both.differences().are_none(), "{file}");

        both.change(file);
        assert_eq!(both.changed(), ["x"], "{file}");
    }
}

#[test]
fn role_that_is_given_its_checkout_gets_the_new_one_unless_it_is_spared() {
    for (keys, expected) in [
        ("once = true\nworkdir = '{here}'\ncommand = ['true']", true),
        ("workdir = '{here}'\ncommand = ['true']", true),
        ("command = ['true', '-c{here}/x.conf']", true),
        ("command = ['true', 'x.conf']", true),
        ("command = ['true', 'x.conf']\nspared = true", false),
        ("command = ['true']", false),
    ] {
        let both = beside_api(keys, &[("x.conf", "")]);
        both.change("api");
        assert_eq!(upgrades_x(&both), expected, "{keys}");
    }

    let both = beside_api("command = ['true', 'x.conf']\nspared = true", &[("x.conf", "")]);
    both.change("x.conf");
    assert!(upgrades_x(&both));
}

#[test]
fn installed_program_is_named_if_only_its_configuration_differs() {
    let both = Checkouts::with("command = ['{shared}/kv', 'kv.conf']\nport = 1", &[("kv.conf", "")]);
    fs::create_dir(&both.shared).unwrap();
    fs::copy("/bin/true", both.shared.join("kv")).unwrap();

    both.change("kv.conf");
    assert_eq!(both.differences().notes(), [format!("both builds load kv from {}", both.shared.display())]);
}

#[test]
fn installed_copy_is_found_behind_a_launch_script_and_under_another_name() {
    let keys =
        "command = ['env', '{here}/run.sh']\nenv = { PYTHONPATH = '{shared}', PATH = '{shared}' }\nport = 1";
    for (line, copy) in [
        ("exec python3 -m kv", "kv.py"),
        ("exec gunicorn 'kv:app' --bind db:80", "kv.py"),
        ("python3 SHARED/server.py", "server.py"),
        ("exec server.py", "server.py"),
    ] {
        let both = Checkouts::with(keys, &[("src/kv.py", "a")]);
        for root in both.roots() {
            files::write(&root.join("run.sh"), &line.replace("SHARED", both.shared.to_str().unwrap()))
                .unwrap();
        }
        files::write(&both.shared.join(copy), "a").unwrap();
        both.change("run.sh");
        assert_eq!(both.differences().obstacle(), None, "{line}");

        both.change("src/kv.py");
        assert_eq!(
            both.differences().misplaced_code,
            Some(both.shared.join(copy).display().to_string()),
            "{line}"
        );
    }
}

const API: &str = "role.api = { command = ['python3', 'api.py'], port = 1 }";
const INIT: &str = "role.db = { command = ['sleep', '9'], init = ['python3', 'init.py', '{here}'] }";
const SET_UP_FILES: [(&str, &str); 7] = [
    ("api.py", "import shop, views"),
    ("views.py", "# views"),
    ("shop.py", "# shop"),
    ("init.py", "import shop; load('schema.sql')"),
    ("schema.sql", "-- schema"),
    ("migrate.py", "import shop; apply('migrations')"),
    ("migrations/1.sql", "-- first"),
];

fn changed_set_ups(keys: &str, changed: &[&str]) -> Vec<String> {
    let both = Checkouts::with(keys, &SET_UP_FILES);
    changed.iter().for_each(|file| both.change(file));

    let builds = both.builds("kv.toml");
    assert_eq!(builds.upgraded.is_empty(), builds.differences.obstacle().is_some(), "{keys} {changed:?}");
    builds.differences.changed_set_ups.into_iter().collect()
}

#[test]
fn changed_set_up_without_a_job_prevents_the_upgrade() {
    let first_start =
        "role.db = { command = ['sleep', '9'], first_start = ['--init-file={here}/schema.sql'] }";
    let beside_from = "role.db = { from = 'raft', init = ['cat', 'schema.sql'] }";
    for (db, file) in [
        (INIT, "init.py"),
        (INIT, "schema.sql"),
        (INIT, "shop.py"),
        (first_start, "schema.sql"),
        (beside_from, "schema.sql"),
    ] {
        let keys = format!("{API}\n{db}");
        assert_eq!(changed_set_ups(&keys, &[file]), ["db"], "{db} {file}");
        assert_eq!(changed_set_ups(&keys, &["views.py"]), [""; 0], "{db}");
    }
}

#[test]
fn new_or_other_init_is_a_change_but_a_removed_one_is_not() {
    let without = "role.db = { command = ['sleep', '9'] }";
    let other = INIT.replace("'{here}'", "'--drop'");
    for (old, new, expected) in [(without, INIT, true), (INIT, &other, true), (INIT, without, false)] {
        let both = Checkouts::with(&format!("{API}\n{old}"), &SET_UP_FILES);
        description(&both.new, &format!("{API}\n{new}"));
        both.change("views.py");

        let advice = "the `init` or another set-up script of `db` has changed, and an upgrade does not run it, so let a role \
                      with `once = true` make that change to the old data";
        assert_eq!(both.differences().obstacle().as_deref(), expected.then_some(advice), "{new}");
    }
}

#[test]
fn job_stands_in_for_a_set_up_unless_only_that_has_a_change_of_its_own() {
    let keys =
        format!("{API}\n{INIT}\nrole.migrate = {{ command = ['python3', 'migrate.py'], once = true }}");
    for (changed, expected) in [
        (&["shop.py"][..], 0),
        (&["schema.sql", "migrations/2.sql"], 0),
        (&["schema.sql"], 1),
        (&["init.py", "shop.py"], 1),
    ] {
        assert_eq!(changed_set_ups(&keys, changed).len(), expected, "{changed:?}");
    }

    let both = Checkouts::with(&format!("{API}\n{INIT}"), &SET_UP_FILES);
    description(&both.new, &keys);
    both.change("init.py");
    assert_eq!(both.differences().obstacle(), None);
}

/// Two checkouts that load `storage` from one place. It needs `yaml`, which pip knows as `PyYAML`.
fn with_shared_packages(files: &[(&str, &str)]) -> Checkouts {
    let keys = "command = ['python3', 'kv.py']\nenv.PYTHONPATH = '{shared}'\nport = 1";
    let both = Checkouts::with(keys, &[files, &[("kv.py", "import storage")]].concat());
    both.change("kv.py");

    let installed = [
        ("storage/__init__.py", "import os, yaml"),
        ("yaml.py", ""),
        ("PyYAML-6.dist-info/RECORD", "yaml.py,,"),
        ("lint.py", ""),
    ];
    installed.iter().for_each(|(name, text)| files::write(&both.shared.join(name), text).unwrap());
    both
}

fn replaced_packages(both: &Checkouts) -> String {
    let differences = both.differences();
    assert_eq!(differences.obstacle().is_none(), differences.replaced_packages.is_empty());
    Vec::from_iter(differences.replaced_packages.into_values().flatten()).join(" ")
}

#[test]
fn shared_package_of_which_the_checkouts_require_other_versions_leaves_the_upgrade_undecided() {
    for (file, old, new, expected) in [
        ("requirements.txt", "storage==1", "storage==2", "storage"),
        ("requirements/base.txt", "storage\npyyaml<6", "storage", "yaml"),
        ("requirements.txt", "./wheels/a.whl", "./wheels/b.whl", "storage"),
        ("pyproject.toml", "dependencies = ['Storage>=1']", "dependencies = ['Storage>=2']", "storage"),
        ("requirements.txt", "storage==1\nlint==1", "# storage\nlint==2\nstorage==1  # pinned", ""),
        (
            "pyproject.toml",
            "version = '1'\ndependencies = ['storage']",
            "version = '2'\ndependencies = ['storage']",
            "",
        ),
    ] {
        let both = with_shared_packages(&[(file, old)]);
        files::write(&both.new.join(file), new).unwrap();
        assert_eq!(replaced_packages(&both), expected, "{new}");
    }
}

#[test]
fn shared_package_that_is_written_after_the_old_build_leaves_the_upgrade_undecided() {
    for (changed, written, expected) in [
        ("Makefile", "storage/__init__.py", "storage"),
        ("requirements.txt", "yaml.py", "yaml"),
        ("requirements.txt", "lint.py", ""),
        ("requirements.txt", "storage/__pycache__/__init__.pyc", ""),
        // The build has only copied the same files again.
        ("README.md", "storage/__init__.py", ""),
    ] {
        let both = with_shared_packages(&[(changed, "storage==1")]);
        files::write(&both.new.join(changed), "storage==2").unwrap();

        let mark = both.new.join(OLD).join(BUILT_MARK);
        files::write(&mark, "").unwrap();
        let written = both.shared.join(written);
        while files::modified(&written) <= files::modified(&mark) {
            files::write(&written, "# new").unwrap();
        }
        assert_eq!(replaced_packages(&both), expected, "{changed} {}", written.display());
    }
}
