//! Finds a failed test among the passed ones. A runner and its JUnit file write one name with different separators.

use std::collections::BTreeSet;

/// unittest reports their failures as those of tests, with the class or the module.
const FIXTURES: [&str; 4] = ["setUpClass", "tearDownClass", "setUpModule", "tearDownModule"];

pub(super) struct PassedTests {
    paths: BTreeSet<String>,
    /// The last parts of the ids of pytest. Its plugins for retries give no more.
    functions: BTreeSet<String>,
}

impl PassedTests {
    pub(super) fn new(names: impl Iterator<Item = String>) -> Self {
        let mut all = Self { paths: BTreeSet::new(), functions: BTreeSet::new() };
        for name in names {
            let function = name.split_once(".py::").and_then(|(_, test)| test.rsplit("::").next());
            all.functions.extend(function.map(str::to_owned));
            all.paths.insert(path(&name));
        }
        all
    }

    /// A file, a class or a suite can fail as a whole. It has run if one of its tests has.
    pub(super) fn has(&self, name: &str) -> bool {
        let path = path(name);
        let parent = format!("{path}.");
        let has_child =
            self.paths.range(parent.clone()..).next().is_some_and(|next| next.starts_with(&parent));

        self.paths.contains(&path) || has_child || self.functions.contains(name)
    }
}

/// `tests.bank.Transfers.test_total`.
fn path(name: &str) -> String {
    let name = path_of_unittest(name).unwrap_or_else(|| name.to_owned());
    let name = name.strip_suffix(".py").unwrap_or(&name);
    [".py::", "::", "/", " › "].iter().fold(name.to_owned(), |name, separator| name.replace(separator, "."))
}

/// `METHOD (PATH)`, which a subtest follows with its parameters. Only the whole method is reported as passed.
fn path_of_unittest(name: &str) -> Option<String> {
    let (method, rest) = name.split_once(" (")?;
    let (path, _) = rest.split_once(')')?;

    let is_identifier =
        |word: &str| !word.is_empty() && word.chars().all(|c| c.is_alphanumeric() || c == '_');
    let is_whole = FIXTURES.contains(&method) || path.ends_with(&format!(".{method}"));
    (is_identifier(method) && path.split('.').all(is_identifier))
        .then(|| if is_whole { path.to_owned() } else { format!("{path}.{method}") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_test_is_found_under_its_own_name_and_no_other() {
        for (failed, passed, is_found) in [
            ("t/test_a.py::A::test_sum[1]", "t.test_a.A.test_sum[1]", true),
            ("t/test_a.py::test_sum[1]", "t/test_a.py::test_sum[2]", false),
            ("t/test_a.py::test_sum", "t/test_a.py::test_sum_again", false),
            ("t/test_a.py::test_sum", "t/test_b.py::test_sum", false),
            ("t/test_a.py", "t/test_a.py::test_sum", true),
            ("test_sum", "t/test_a.py::test_sum", true),
            ("test_sub (bank.B.test_sub) (i=1)", "test_sub (bank.B.test_sub)", true),
            ("test_sub (bank.B)", "bank.B.test_sub", true),
            ("test_sub (bank.B)", "test_sum (bank.B)", false),
            ("setUpClass (bank.B)", "test_sum (bank.B.test_sum)", true),
            ("shop/a.TestSub/x", "shop/a.TestSub", false),
            ("orders › are kept", "orders › are kept twice", false),
        ] {
            let tests = PassedTests::new([passed.to_owned()].into_iter());
            assert_eq!(tests.has(failed), is_found, "{failed} and {passed}");
        }
    }
}
