//! The search for private values, and where they are taken from.

use proptest::prelude::*;

use super::*;

fn hidden(values: Vec<String>, text: &str) -> String {
    let mut text = text.to_owned();
    PrivateValues::named(values).hide(&mut text);
    text
}

#[test]
fn ordinary_word_is_hidden_only_where_it_stands_alone() {
    let text = "--test 'PASSWORD=test mysql -ptest' failed the latest tests";
    let expected = "--test 'PASSWORD=[removed] mysql -p[removed]' failed the latest tests";
    assert_eq!(hidden(vec!["test".into()], text), expected);
}

#[test]
fn keys_of_a_file_are_hidden_and_the_numbers_of_a_list_are_not() {
    let files: [&[u8]; 4] =
        [br#"{"keys":["f00dfeed1234"]}"#, b"open sesame\n", b"12345678\n23456789\n", b"\xff\xee\xdd\xcc"];
    let values = files.into_iter().flat_map(in_file).collect();
    assert_eq!(
        hidden(values, "f00dfeed1234, open sesame, ffeeddcc; lost 12345678"),
        "[removed], [removed], [removed]; lost 12345678"
    );
}

#[test]
fn typed_secrets_are_hidden_if_the_repeat_command_lacks_them() {
    let mut record = Record::default();
    record.info.repro = "shakedown rerun runs/1".into();
    record.info.node_args = vec!["--password".into(), "Argument1".into()];
    record.options.node_env = vec!["DB_PASSWORD=Open Sesame".into(), "MODE=quick".into()];
    record.options.chosen_values = vec!["password=Chosen22".into()];
    record.options.test = Some("API_TOKEN=Token333 ./test".into());

    assert_eq!(
        hidden(in_options(&record), "Argument1, Open Sesame, Chosen22, Token333, quick"),
        "[removed], [removed], [removed], [removed], quick"
    );
}

#[test]
fn secrets_of_a_description_are_found_however_it_is_laid_out() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("kv.toml");
    fs::write(folder.path().join("kv.conf"), "password = \"Template6\"").unwrap();

    let description = r#"
        files = { "node.conf" = "kv.conf" }
        command = ["kv","--password","Argument1",
            "--api-key",
            "Argument2", "--mode", "quick"]
        tls.key = "client.pem"
        [role.db.env]
        SIGNING_KEY = "Signing 3"
        BASIC_AUTH = 'Basic444'
        LEVEL = "debug"
        [client.http]
        headers = { X-Auth = "Header55" }"#;
    fs::write(&file, description).unwrap();

    assert_eq!(
        hidden(
            in_description(&file),
            "Argument1 Argument2 Signing 3 Basic444 Header55 Template6 quick client.pem debug"
        ),
        "[removed] [removed] [removed] [removed] [removed] [removed] quick client.pem debug"
    );
}

#[test]
fn short_rest_of_a_value_is_not_hidden_elsewhere() {
    let parts = PrivateValues::named(vec!["https://example.org/Sesame".into()]).parts_of("at https://…");
    assert_eq!(hidden(parts, "at https://… or https://a"), "at [removed] or https://a");
    assert_eq!(hidden(vec!["4815".into()], "4815 at 1481516"), "[removed] at 1481516");
}

#[test]
fn data_has_a_value_also_between_letters_and_encoded() {
    let private = PrivateValues::named(vec!["sesame".into()]);
    for data in [&b"\xffadminsesamerole"[..], b"736573616d65", b"YTpzZXNhbWU="] {
        assert!(private.occurs_in(data), "{data:?}");
    }
    assert!(!private.occurs_in(b"sesam e"));
}

#[test]
fn only_a_file_of_variables_has_values_by_their_names() {
    let folder = tempfile::tempdir().unwrap();
    let values = |text: &str| {
        fs::write(folder.path().join("file"), text).unwrap();
        in_variables(&folder.path().join("file"))
    };
    assert_eq!(values("# Keys\nexport API_KEY='Sesame'\nMODE=quick\n"), ["Sesame"]);
    assert!(values("KEY=order\ncurl $KEY\n").is_empty());
}

#[test]
fn every_line_of_a_long_list_is_hidden() {
    let private = PrivateValues::new(
        Vec::new(),
        (0..200_000).map(|number| format!("order {number}.")).collect(),
        Vec::new(),
    );
    for number in (0..200_000).step_by(997) {
        assert_eq!(private.parts_of(&format!("lost order {number}. again")), [format!("order {number}.")]);
    }
}

proptest! {
    #[test]
    fn search_finds_each_value_at_the_beginning(values in prop::collection::vec("[Aé]{4,7}", 0..9), text in "[Aé]{0,9}") {
        let private = PrivateValues::named(values);
        let found = private.values.iter().filter(|value| text.starts_with(*value));
        prop_assert_eq!(lengths_at(&private.values, text.as_bytes()), Vec::from_iter(found.map(String::len)));
    }

    #[test]
    fn cut_value_is_hidden_here_and_by_its_stored_parts(value in "[A-Z]{12,30}", kept in 4..6_usize) {
        let text = format!("é {}…{} é {value}.", &value[..kept], &value[value.len() - kept..]);
        let parts = PrivateValues::named(vec![value.clone()]).parts_of(&text);

        prop_assert_eq!(hidden(vec![value], &text), "é [removed]…[removed] é [removed].");
        prop_assert_eq!(hidden(parts, &text), "é [removed] é [removed].");
    }
}
