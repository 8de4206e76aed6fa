//! Reads the first failed test from the JUnit files of a suite. They only explain a failure, so a damaged one is ignored.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use quick_xml::events::{BytesStart, Event};
use quick_xml::{Reader, XmlVersion};

use crate::files;
use crate::store::redact;

const FILE_LIMIT_MIB: u64 = 64;

/// A file or a folder of files, as it was before an execution.
pub(super) struct Results {
    path: PathBuf,
    before: BTreeMap<PathBuf, SystemTime>,
}

impl Results {
    pub(super) fn before_execution(path: PathBuf) -> Self {
        Self { before: modified(&path), path }
    }

    /// Only files that were written since count: a runner that dies early leaves those of an earlier execution.
    pub(super) fn first_failure(&self, secrets: &[&str]) -> Option<String> {
        let mut new =
            modified(&self.path).into_iter().filter(|(path, time)| self.before.get(path) != Some(time));
        let (name, message) = new.find_map(|(path, _)| {
            let bytes = internal::files::read(&path, FILE_LIMIT_MIB).ok()?;
            failed_case(&String::from_utf8_lossy(&bytes))
        })?;
        Some(checker::commands::failure(&redact::text(&name, secrets), &redact::text(&message, secrets)))
    }
}

fn modified(path: &Path) -> BTreeMap<PathBuf, SystemTime> {
    let inside =
        files::entries(path).into_iter().filter(|file| file.extension().is_some_and(|kind| kind == "xml"));
    let files = inside.chain([path.to_owned()]).filter(|file| file.is_file());
    files.filter_map(|file| Some((file.clone(), file.metadata().ok()?.modified().ok()?))).collect()
}

/// The name and the message of the first case with a failure or an error.
fn failed_case(xml: &str) -> Option<(String, String)> {
    let mut reader = Reader::from_str(xml);
    let mut name = String::new();
    loop {
        let (element, has_text) = match reader.read_event().ok()? {
            Event::Start(element) => (element, true),
            Event::Empty(element) => (element, false),
            Event::Eof => return None,
            _ => continue,
        };

        match element.local_name().as_ref() {
            b"testcase" => {
                let parts = ["classname", "name"].into_iter().filter_map(|key| attribute(&element, key));
                name = Vec::from_iter(parts).join(".");
            }
            b"failure" | b"error" => {
                // The converters for Go have the same message for every failure.
                let message = attribute(&element, "message").filter(|message| message != "Failed");
                let message = message.or_else(|| has_text.then(|| text(&mut reader))?);
                return Some((name, message.unwrap_or_default()));
            }
            _ => {}
        }
    }
}

fn attribute(element: &BytesStart<'_>, key: &str) -> Option<String> {
    let value = element.try_get_attribute(key).ok()??.normalized_value(XmlVersion::Implicit1_0).ok()?;
    Some(value.into_owned()).filter(|value| !value.is_empty())
}

/// Up to the next tag.
fn text(reader: &mut Reader<&[u8]>) -> Option<String> {
    let mut text = String::new();
    loop {
        match reader.read_event().ok()? {
            Event::Text(part) => text += &part.decode().ok()?,
            Event::CData(part) => text += &part.decode().ok()?,
            Event::GeneralRef(name) => {
                text += &quick_xml::escape::unescape(&format!("&{};", name.decode().ok()?)).ok()?
            }
            _ => return Some(text),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn suite(failure: &str) -> String {
        let passed = "<testcase name='opens'/><testcase name='later'><skipped message='no'/></testcase>";
        format!(
            "\u{feff}<testsuite>{passed}<testcase classname='bank' name='total'>{failure}</testcase></testsuite>"
        )
    }

    #[test]
    fn message_is_an_attribute_or_the_text() {
        for failure in [
            "<failure message='99 &lt; 100'>trace</failure>",
            "<error message='99 &#60; 100'/>",
            "<failure message='Failed'>99 &lt; <![CDATA[100]]></failure>",
        ] {
            let xml = suite(failure);
            assert_eq!(failed_case(&xml), Some(("bank.total".into(), "99 < 100".into())));

            let parts = xml.char_indices().filter_map(|(end, _)| failed_case(&xml[..end]));
            assert!(parts.into_iter().all(|(name, _)| name == "bank.total"));
        }
    }

    #[test]
    fn only_new_files_count_and_lose_their_secrets() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("a.xml"), suite("<failure message='old'/>")).unwrap();
        let results = Results::before_execution(dir.path().to_owned());
        assert_eq!(results.first_failure(&[]), None);

        std::fs::write(dir.path().join("b.xml"), suite("<failure message='new sword&amp;fish'/>")).unwrap();
        let found = results.first_failure(&["sword&fish"]).unwrap();
        assert!(found.starts_with("bank.total: new") && !found.contains("fish"), "{found}");
    }
}
