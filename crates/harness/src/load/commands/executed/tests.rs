//! The passed tests in the outputs of real runners.

use std::fmt::Write;

use super::*;
use crate::load::commands::cases::recorded;
use crate::load::commands::runners::RunnerOutput;

fn executed(output: &str) -> CommandTests {
    let mut runners = RunnerOutput::default();
    runners.read(output.as_bytes());
    let mut cases = runners.finish(false).unwrap_or_default();

    let mut passed = Passed::default();
    passed.take_from(&mut cases);

    let clean = |text: &mut String| *text = text.replace("hunter2", "*");
    let mut all = CommandTests::default();
    passed.add_to(&mut all, &recorded(cases, clean), true, clean);
    all
}

#[test]
fn each_runner_gives_the_names_or_the_number_of_its_tests() {
    let outputs = [include_str!("../runners/outputs.txt"), include_str!("outputs.txt")].concat();

    let mut all = String::new();
    for example in outputs.split(">>> ").skip(1) {
        let (command, output) = example.split_once('\n').unwrap();
        let CommandTests { count, names_all, passed, .. } = executed(output);

        let count = count.map(|TestCount { ran, skipped }| format!("{ran} ran, {skipped} skipped"));
        let names = if names_all { ", names all" } else { "" };
        writeln!(all, "{command}: {}{names}", count.as_deref().unwrap_or("no count")).unwrap();
        passed.iter().for_each(|test| writeln!(all, "  {test}").unwrap());
    }
    expect_test::expect_file!["results.txt"].assert_eq(&all);
}

#[test]
fn name_of_a_passed_test_has_no_secret() {
    let all = executed("a.py::test_login[hunter2] PASSED [100%]\n1 passed in 0.1s\n");
    assert_eq!(Vec::from_iter(all.passed), ["a.py::test_login[*]"]);
}
