//! `shakedown check` on several files, on the standard input, and on a set that is read late.

use crate::common::{Folder, assert_has};

#[test]
fn each_file_has_a_line_and_the_exit_code_is_that_of_the_most_serious_outcome() {
    let dir = Folder::new();
    dir.save("good.edn", &["~write 1 -> 1", "~read nil -> 1"]);
    dir.save("strange.edn", &["~dance 1 -> 1"]);
    dir.save("bad.edn", &["~write 1 -> 1", "~read nil -> 2"]);
    for (files, code) in [(&["good.edn", "strange.edn", "bad.edn"][..], 1), (&["good.edn", "strange.edn"], 2)]
    {
        let text = dir.run(code, &format!("check --consistency sequential {}", files.join(" ")));
        let lines = text.lines().filter(|line| !line.starts_with(' ') && !line.starts_with("2>"));
        let found: Vec<Vec<&str>> = lines.map(|line| line.split_whitespace().take(3).collect()).collect();
        let expected = [
            ["valid", "register", "sequential"],
            ["unreadable", "strange.edn:", "no"],
            ["violation", "register", "sequential"],
        ];
        assert_eq!(found, expected[..files.len()], "{text}");
    }
}

#[test]
fn standard_input_is_a_file() {
    let dir = Folder::new();
    for (read, code, words) in [("~read nil -> 4", 0, "VALID"), ("~read nil -> 5", 1, "3-4")] {
        dir.save("h.edn", &["~write 4 -> 4", read]);
        // A pipe can be read only once.
        assert_has(&dir.bash(code, r#"cat h.edn | "$0" check -"#), &[words]);
        assert_has(&dir.bash(code, r#""$0" check - < h.edn"#), &[words]);
    }
}

#[test]
fn set_with_reads_only_at_the_end_is_detected() {
    let dir = Folder::new();
    let mut lines: Vec<String> = (0..10_001).map(|i| format!("~0 add {i} -> {i}")).collect();
    let elements: Vec<String> = (0..10_001).map(|i| i.to_string()).collect();
    lines.push(format!("~0 read nil -> [{}]", elements.join(" ")));
    dir.save("h.edn", &lines.iter().map(String::as_str).collect::<Vec<_>>());
    dir.run(0, "check h.edn");
}
