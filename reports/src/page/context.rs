//! The facts of a page: the tested build and its CI job, and the configuration, availability, environment and files of a run.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use checker::availability::longest_gap_with_majority;
use checker::{Counts, RunOutcome};
use history::{Nanos, RunInfo, RunPaths};
use judge::campaign_link::CampaignLink;
use judge::crash_test::Sweep;
use judge::run::DATA_FOLDERS;

use super::tables;
use crate::commands;
use crate::faults::active;
use crate::latency::millis;
use crate::latency::outages::Outage;
use crate::load::{Run, meets};
use crate::logs::names;
use crate::metrics::Metrics;
use crate::summary::nemesis_words;
use crate::text::{
    by_outcome, bytes, clip, commit, grouped, plural, prefixed, span, span_ms, versioned, wall,
};

const MAX_FILES: usize = 300;
/// A share of failed operations that needs an explanation: more than one in so many.
const STRIKING: u64 = 20;
/// How long a value may be, in characters.
const VALUE_CHARACTERS: usize = 400;

pub(super) struct Fact {
    pub(super) name: String,
    pub(super) value: String,
    pub(super) url: Option<String>,
}

impl Fact {
    /// Shortens the value if it is too long.
    pub(super) fn new(name: &str, value: impl AsRef<str>) -> Self {
        Self { name: name.to_owned(), value: clip(value.as_ref(), VALUE_CHARACTERS), url: None }
    }

    pub(super) fn link(name: &str, value: impl AsRef<str>, url: &str) -> Self {
        Self { url: Some(url.to_owned()), ..Self::new(name, value) }
    }
}

/// The line of the first screen that says what was tested.
pub(super) fn system(run: &Run) -> Vec<Fact> {
    let info = &run.info;

    let mut facts = vec![Fact::new("Target", target(info))];
    facts.extend(run.setting.as_ref().map(|setting| Fact::new("Setting", setting)));
    facts.extend(info.mutant.as_ref().map(|mutant| Fact::new("Mutant", mutant)));
    facts.extend([
        Fact::new("Nodes", info.nodes.len().to_string()),
        Fact::new("Workload", workload(info)),
        Fact::new("Seed", info.seed.to_string()),
    ]);
    facts.extend(about(&run.origin.about, run.origin.campaign.as_ref()));
    facts
}

/// What else a run was asked to do, and did.
pub(super) fn options(run: &Run, metrics: &Metrics) -> Vec<Fact> {
    let info = &run.info;
    let claim = if run.has_commands() { "no consistency level; the commands judge" } else { &info.claim };

    let mut facts = vec![
        Fact::new("Claim", claim),
        Fact::new("Nemesis", nemesis_words(&info.nemesis)),
        match run.has_commands() {
            true => Fact::new("Commands", commands::by_result(metrics.operations)),
            false => Fact::new("Operations", operations(run, metrics.operations)),
        },
        Fact::new("Load", load(run, metrics)),
    ];
    facts.extend(info.net.as_ref().map(|net| Fact::new("Network", net)));
    facts.extend(judge::run::excused_exits(&run.entries).map(|exits| Fact::new("Excused by restart", exits)));
    facts
}

/// The tested system. `maelstrom` is only the protocol that a program speaks.
fn target(info: &RunInfo) -> String {
    match info.target_binary.rsplit('/').next() {
        Some(program) if info.target == "maelstrom" => format!("{program} (Maelstrom protocol)"),
        _ => versioned(&info.target, &info.target_version),
    }
}

/// The workload, and how it reads unless it has a promise of its own.
fn workload(info: &RunInfo) -> String {
    match info.claim == info.workload || commands::are_run(info) {
        true => info.workload.clone(),
        false => format!("{}, {} reads", info.workload, info.read_consistency),
    }
}

/// The operations by outcome. Many that failed look like a failure of the run, so they are explained if it passed.
fn operations(run: &Run, counts: Counts) -> String {
    let all = by_outcome(counts);
    let is_striking = run.verdict.outcome == RunOutcome::Valid && counts.fail > counts.all() / STRIKING;
    let meaning = "fail: refused, without effect; normal during faults and where followers refuse requests";
    if is_striking { format!("{all}. {meaning}") } else { all }
}

fn load(run: &Run, metrics: &Metrics) -> String {
    let info = &run.info;
    let rate = if info.rate > 0.0 { format!("{}/s requested", info.rate) } else { "unthrottled".to_owned() };
    let length = span(run.load.1.saturating_sub(run.load.0));
    if run.has_commands() {
        return format!("{length}, up to {} at once", plural(info.concurrency as usize, "command"));
    }

    format!(
        "{length}, {}, {:.0} ok/s ({rate})",
        plural(info.concurrency as usize, "client"),
        metrics.ok_per_s
    )
}

/// Versions, digests, limits, and the recorded properties of the machine.
pub(super) fn environment(run: &Run) -> Vec<Fact> {
    let info = &run.info;
    let mut facts = vec![
        Fact::new("Nodes", Vec::from_iter(info.nodes.iter().map(|node| node.0.as_str())).join(", ")),
        Fact::new("Started", wall(info.started_wall_ms)),
        Fact::new("Run", &info.run_id),
        Fact::new("Plan", &info.plan_id),
        Fact::new("Target binary", &info.target_binary),
        Fact::new("Target SHA-256", &info.target_digest),
        Fact::new("Suite", &info.suite_version),
        Fact::new("Suite SHA-256", &info.suite_digest),
        Fact::new("Planned duration of the load", span_ms(info.time_limit_ms)),
    ];
    facts.extend(
        run.origin
            .build_digest
            .iter()
            .map(|digest| Fact::new("Digest of the build, with its scripts and version", digest)),
    );
    if let Some(upgrade) = &info.upgrade {
        facts.push(Fact::new("Upgraded to", &upgrade.binary));
        facts.push(Fact::new("Upgrade SHA-256", &upgrade.digest));
    }
    if let Some(header) = &run.history.header {
        facts.push(Fact::new("Clock of the timestamps", &header.clock));
        facts.push(Fact::new("History format", header.shakedown_history.to_string()));
    }
    facts.extend(info.environment.iter().map(|(name, value)| Fact::new(&clip(name, 80), value)));
    facts
}

/// The files of the run directory by their relative paths, with their sizes. The generated files have no sizes, because they
/// are written after the page is rendered.
pub(super) fn files(dir: &RunPaths) -> BTreeMap<String, String> {
    let mut files = BTreeMap::new();
    files.extend(["junit.xml", "report.html"].map(|name| (name.into(), "generated".into())));
    if !Sweep::path(dir).exists() {
        files.insert("plots".into(), "directory, generated".into());
        files.insert("metrics.json".into(), "generated".into());
    }

    let recorded =
        ["run.json", "verdict.json", "nemesis.jsonl", "messages.jsonl", "history.jsonl", "history.jsonl.gz"];
    let mut paths = recorded.map(str::to_owned).to_vec();
    paths.extend(["assertions.jsonl", "crashes.json", "findings"].map(str::to_owned));
    paths.extend(names(&dir.dir.join("target")).iter().map(|name| format!("target/{name}")));
    for node in names(&dir.nodes()) {
        paths.extend(names(&dir.nodes().join(&node)).iter().map(|name| format!("nodes/{node}/{name}")));
    }
    let found = paths.into_iter().filter_map(|path| Some((fs::metadata(dir.dir.join(&path)).ok()?, path)));
    for (metadata, path) in found.take(MAX_FILES - files.len()) {
        files.insert(path, if metadata.is_dir() { "directory".to_owned() } else { bytes(metadata.len()) });
    }
    files
}

/// Whether one of [`files`] is the data of a node. A published copy lacks it, so a link would be dead there.
pub(super) fn is_data(path: &str) -> bool {
    path.starts_with("nodes/") && DATA_FOLDERS.iter().any(|name| Path::new(path).ends_with(name))
}

/// The facts above the plots.
pub(super) fn availability(metrics: &Metrics, run: &Run) -> Vec<Fact> {
    let mut facts = if run.has_commands() { of_commands(metrics) } else { of_requests(metrics, run) };
    facts.extend(metrics.traffic.as_ref().map(|traffic| Fact::new("Messages", traffic.words())));
    facts.extend(metrics.leader_changes.map(|changes| Fact::new("Leader changes", grouped(changes))));

    let long_fault = long_fault(metrics, run).filter(|_| !run.has_commands());
    facts.extend(long_fault.map(|words| Fact::new("Longest fault that left a majority", words)));

    let stalls = checker::events::stalls(&run.events);
    let total = span(checker::events::stalled(&stalls, Nanos(0), run.end));
    let stalled = (!stalls.is_empty()).then(|| format!("{total} in {}", plural(stalls.len(), "stall")));
    facts.extend(stalled.map(|words| Fact::new("Stalls of the test harness", words)));
    facts
}

fn of_commands(metrics: &Metrics) -> Vec<Fact> {
    let durations = metrics.response_time.quantiles();
    let mut facts = Vec::from_iter(durations.map(|words| Fact::new("Duration of commands", words)));
    facts.push(Fact::new("Successful commands per second", format!("{:.1}", metrics.ok_per_s)));
    facts
}

fn of_requests(metrics: &Metrics, run: &Run) -> Vec<Fact> {
    let mut facts = Vec::from_iter(metrics.response_time.words().map(|words| Fact::new("Latency", words)));
    if let Some(Outage { window: (from, to), access }) = metrics.availability.longest {
        let mut words = format!("no {} served for {}, from {from} to {to}", access.name(), span(to - from));
        words += &prefixed(", during ", &faults_between(run, from, to));
        if let Some(wait) = run.caveats.iter().find_map(|caveat| caveat.retransmission_wait(from, to)) {
            words += &format!("; for {} of that after a heal, TCP waited to retransmit", span(wait));
        }
        let name = if run.own_pauses().is_empty() {
            ""
        } else {
            ", without times in which clients rested or were held"
        };
        facts.push(Fact::new(&format!("Longest outage{name}"), words));
    }
    facts.extend(
        tables::costliest(metrics)
            .map(|words| Fact::new("Costliest fault, from its injection to the recovery", words)),
    );
    facts.extend(silence(metrics, run).map(|words| Fact::new("Outage although a majority was up", words)));
    facts.push(Fact::new("Acknowledged operations per second", format!("{:.1}", metrics.ok_per_s)));
    facts.extend(metrics.load_rate.warning().map(|warning| Fact::new("Load", warning)));
    facts
}

/// The first faults that were active in a period.
fn faults_between(run: &Run, from: Nanos, to: Nanos) -> String {
    const MAX_NAMED: usize = 3;
    let faults = active(&run.faults, from, to);
    Vec::from_iter(faults.iter().take(MAX_NAMED).map(|(fault, _)| clip(&fault.in_words(), 60))).join(" and ")
}

/// A silence is shown if it lasts longer than this number of election timeouts.
const SILENT_ELECTIONS: u64 = 3;
/// The time in which a system notices a failed leader, if the run did not record it.
const ELECTION_TIMEOUT_MS: u64 = 1000;

/// The longest time in which no read or no write succeeded although faults left a majority, if it lasted longer than elections do.
fn silence(metrics: &Metrics, run: &Run) -> Option<String> {
    // The top of the page says it already, for each kind of fault.
    if run.verdict.outcome == checker::RunOutcome::Valid
        && run.notes_on(history::Topic::Outage).next().is_some()
    {
        return None;
    }

    let serving = run.origin.roles.main().map_or(&run.info.nodes, |role| &role.nodes);
    let gap =
        longest_gap_with_majority(&metrics.service, serving.len(), &run.history.operations, &run.events)?;
    let election_ms = run.origin.election_timeout_ms.unwrap_or(ELECTION_TIMEOUT_MS);
    let is_long = gap.length() > Nanos(election_ms.saturating_mul(SILENT_ELECTIONS * 1_000_000));
    let is_own = meets(&run.own_pauses(), gap.from, gap.to);
    (is_long && !is_own)
        .then(|| format!("no {} served for {}, from {} on", gap.access.name(), span(gap.length()), gap.from))
}

/// A fault is shown if it lasts this number of election timeouts, so that the system had time to adapt.
const LONG_FAULT_ELECTIONS: u64 = 25;

/// How the system worked during its longest fault. Repeated elections are no violation, because some protocols have them.
fn long_fault(metrics: &Metrics, run: &Run) -> Option<String> {
    let rows = run.faults.iter().zip(&metrics.faults).filter(|(fault, _)| fault.leaves_quorum == Some(true));
    let windows = rows.filter_map(|(fault, row)| Some((fault.window?, fault, row)));
    let ((from, to), fault, row) = windows.max_by_key(|((from, to), ..)| *to - *from)?;

    let election_ms = run.origin.election_timeout_ms.unwrap_or(ELECTION_TIMEOUT_MS);
    if to - from < Nanos(election_ms.saturating_mul(LONG_FAULT_ELECTIONS * 1_000_000)) {
        return None;
    }

    let mut words = format!("#{} {}, {}: ", fault.id, clip(&fault.label(), 80), span(to - from));
    words.extend(row.leader_changes.map(|changes| format!("{}; ", plural(changes, "leader change"))));
    words += &match row.response_time.and(row.with_timeouts) {
        Some(time) => format!("response time median {}, 99 % {}", millis(time.p50_ms), millis(time.p99_ms)),
        None => "no operation succeeded".to_owned(),
    };
    Some(words)
}

/// The keys that every CI system has, with their names on the page.
const KNOWN: [(&str, &str); 3] = [("commit", "Commit"), ("branch", "Branch"), ("job", "CI job")];

/// Commit, branch and CI job, then everything else, then the campaign. Addresses of the web are links.
pub(super) fn about(about: &BTreeMap<String, String>, campaign: Option<&CampaignLink>) -> Vec<Fact> {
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
        let campaign = CampaignLink {
            has_chosen_data: false,
            measures_speed: false,
            time_left_ms: None,
            share_left_ms: None,
            site_hits: Default::default(),
            site_aims: Default::default(),
            name: "nightly".into(),
            page: "../index.html".into(),
            started: None,
            known: Vec::new(),
            partly_known: Vec::new(),
            explores: false,
        };
        let found = super::about(&about, Some(&campaign));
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
