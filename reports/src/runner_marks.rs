//! Keeps the text of commands and nodes from becoming an order to a CI runner.
//!
//! GitHub's runner obeys `::` at the start of a line, also after blanks, and `##[` anywhere. Azure has `##vso[`, TeamCity
//! `##teamcity[`, and GitLab and Jenkins read `[[ATTACHMENT|` in JUnit files. GitLab's sections need control characters, which
//! are escaped anyway.

/// The text with one character of each mark escaped. The escapes are those of JSON, so JSON keeps its meaning.
pub fn defused(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for line in text.split_inclusive(['\n', '\r']) {
        let indent = line.len() - line.trim_start().len();
        for (at, character) in line.char_indices() {
            let rest = &line[at..];
            match character {
                ':' if at == indent && rest.starts_with("::") => out.push_str("\\u003a"),
                '#' if begins_service_message(rest) => out.push_str("\\u0023"),
                '[' if rest.starts_with("[[ATTACHMENT|") => out.push_str("\\u005b"),
                _ => out.push(character),
            }
        }
    }
    out
}

fn begins_service_message(text: &str) -> bool {
    let after_name =
        text.strip_prefix("##").map(|rest| rest.trim_start_matches(|c: char| c.is_ascii_alphabetic()));
    after_name.is_some_and(|rest| rest.starts_with('['))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn ordinary_text_stays() {
        let text = "## Heading [1]\ntest_a.py::test_b [[1]]\n";
        assert_eq!(defused(text), text);
    }

    proptest! {
        #[test]
        fn no_mark_is_left_and_json_keeps_its_meaning(text in r"(##|::|[#:\[ \n\\é]|vso\[|\[ATTACHMENT\|){0,12}") {
            let safe = defused(&text);
            prop_assert!(["##[", "##vso[", "[[ATTACHMENT|"].iter().all(|mark| !safe.contains(mark)));
            prop_assert!(safe.lines().all(|line| !line.trim_start().starts_with("::")));

            let json = defused(&serde_json::to_string(&text).unwrap());
            prop_assert_eq!(serde_json::from_str::<String>(&json).unwrap(), text);
        }
    }
}
