//! Correct servers whose responses the table of their client misunderstands.

use crate::common::assert_has;
use crate::machine::{CLIENT, Machine};

const RUN: &str = "run store.toml --time-limit 3s --extend 60s --rate 200 --seed 1";
const LINE: &str = r#"fail = "not leader""#;

#[test]
fn refusal_in_unknown_words_is_a_doubt_until_the_table_has_the_proposed_line() {
    let machine = Machine::with_journal("refuses-in-words", "faults = ['kill']");
    machine.run(3, RUN);
    assert_has(&machine.dir.verdict().reason, &[&format!("add `{LINE}` to `write`")]);

    let client = CLIENT.replace("fail = [307, 503]", LINE);
    Machine::with_journal("refuses-in-words", &format!("faults = ['kill']{client}")).run(0, RUN);
}

#[test]
fn error_for_a_key_that_was_never_written_is_an_answer() {
    // A pause leaves no write with an unknown outcome, whose key might be absent or damaged.
    let machine = Machine::with_journal("absent-is-error", "faults = ['pause']\nrequest_timeout = '60s'");
    machine.run(0, &format!("{RUN} --concurrency 20"));
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn refusal_in_unknown_words_is_no_violation_of_a_crash_test() {
        let machine = Machine::with_journal("refuses-in-words", "");
        assert_has(&machine.run(3, "crashes store.toml --budget 15s --seed 1"), &["not leader"]);
    }
}
