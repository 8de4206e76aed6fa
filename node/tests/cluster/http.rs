//! Requests to a node and its responses: `tests/http/*.txt`.
//!
//! A line at the left margin is a request: method, path, body. The indented lines below are the expected
//! response: status and body, then all headers that say more. Each file has its own node. `«x»9` stands for
//! nine times `x`, and comments start with `#`. `UPDATE_EXPECT=1 cargo test --release -p node` rewrites the
//! responses.

use std::fmt::Write;
use std::path::Path;

use expect_test::expect_file;

use super::harness::{Cluster, Response};

/// Longer bodies are cut.
const MAX_BODY_CHARS: usize = 250;

fn expand(line: &str) -> String {
    let mut parts = line.split('«');
    let mut expanded = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (repeated, rest) = part.split_once('»').expect("the end of the repeated text");
        let end = rest.find(|character: char| !character.is_ascii_digit()).unwrap_or(rest.len());
        let (count, rest) = rest.split_at(end);
        expanded += &repeated.repeat(count.parse().expect("a number"));
        expanded += rest;
    }
    expanded
}

/// The first election may take several terms, so `term` is shown as 1.
fn describe(Response { status, head, body }: &Response, term: &str) -> String {
    let shown = String::from_utf8_lossy(body).replace(term, r#""term":1"#);
    let shown: String = shown.chars().take(MAX_BODY_CHARS).collect();
    let mut text = format!("  {status} {shown}").trim_end().to_owned() + "\n";
    let length = format!("content-length: {}", body.len());
    let usual = ["connection: close", "content-type: application/json", &length];
    for header in head.lines().skip(1).filter(|line| !usual.contains(line) && !line.starts_with("date")) {
        writeln!(text, "    {header}").expect("writing to a string cannot fail");
    }
    text
}

#[tokio::test]
async fn responses_are_as_written() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/http");
    for file in std::fs::read_dir(folder).expect("the dialogues are there") {
        let path = file.expect("a readable directory").path();
        let cluster = Cluster::start(1).await;
        cluster.leader().await;
        let term = format!(r#""term":{}"#, cluster.status(0).await["term"]);
        let mut replayed = String::new();
        let text = std::fs::read_to_string(&path).expect("a readable dialogue");
        for line in text.lines().filter(|line| !line.starts_with("  ")) {
            writeln!(replayed, "{line}").expect("writing to a string cannot fail");
            if !line.is_empty() && !line.starts_with('#') {
                let request = expand(line);
                let mut parts = request.splitn(3, ' ');
                let [method, address, body] = std::array::from_fn(|_| parts.next().unwrap_or_default());
                let response = cluster.request(0, method, address, body.as_bytes()).await;
                replayed += &describe(&response, &term);
            }
        }
        expect_file![path].assert_eq(&replayed);
    }
}
