//! Which build was tested, and where: commit, branch, CI job, and the campaign of a run.

use std::collections::BTreeMap;

use super::context::Fact;
use crate::campaign::CampaignLink;
use crate::text::commit;

/// The keys that every CI system has, with their names on the page.
const KNOWN: [(&str, &str); 3] = [("commit", "Commit"), ("branch", "Branch"), ("job", "CI job")];

/// Commit, branch and CI job, then everything else, then the campaign. Addresses of the web are links.
pub(super) fn facts(about: &BTreeMap<String, String>, campaign: Option<&CampaignLink>) -> Vec<Fact> {
    let known = KNOWN.iter().filter_map(|(key, name)| Some((*name, about.get(*key)?)));
    let others = about.iter().filter(|(key, _)| KNOWN.iter().all(|(known, _)| known != key));
    let all = known.chain(others.map(|(key, value)| (key.as_str(), value)));
    let mut facts: Vec<Fact> = all.map(|(name, value)| fact(name, value)).collect();
    facts.extend(campaign.map(|campaign| Fact::link("Campaign", &campaign.name, &campaign.page)));
    facts
}

fn fact(name: &str, value: &str) -> Fact {
    if is_web_address(value) { Fact::link(name, value, value) } else { Fact::new(name, commit(value)) }
}

/// Whether a text can be a link. Other schemes than those of the web could run code.
pub(super) fn is_web_address(text: &str) -> bool {
    text.split_once("://").is_some_and(|(scheme, _)| matches!(&*scheme.to_lowercase(), "http" | "https"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_keys_come_first_and_only_web_addresses_are_links() {
        let pairs = [
            ("branch", "main"),
            ("author", "javascript:alert(1)"),
            ("job", "https://ci.example/jobs/17"),
            ("commit", "4f1c22ab904f1c22ab904f1c22ab904f1c22ab90"),
        ];
        let about = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let campaign = CampaignLink { name: "nightly".into(), page: "../index.html".into(), started: None };
        let found = facts(&about, Some(&campaign));
        let shown: Vec<(&str, &str, Option<&str>)> =
            found.iter().map(|fact| (&*fact.name, &*fact.value, fact.url.as_deref())).collect();
        let expected = [
            ("Commit", "4f1c22ab904f", None),
            ("Branch", "main", None),
            ("CI job", "https://ci.example/jobs/17", Some("https://ci.example/jobs/17")),
            ("author", "javascript:alert(1)", None),
            ("Campaign", "nightly", Some("../index.html")),
        ];
        assert_eq!(shown, expected);
    }
}
