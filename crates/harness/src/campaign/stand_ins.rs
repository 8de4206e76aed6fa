//! Hides private values in the plan, the results and the summary of a campaign, which other machines and the next night read.
//!
//! These compare symptoms and options. So there a value becomes a *stand-in* with its digest, such as `[removed-1a2b3c4d]`: different
//! texts stay different, and a machine that has the value puts it back. In all other texts it becomes `[removed]`.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::sync::LazyLock;

use anyhow::ensure;
use campaign::{Bug, Past, PlanHeader, PlannedRun, RunResult, Summary};
use internal::lists::distinct;
use internal::text::REMOVED;
use regex_lite::{Captures, Regex};
use reports::published;
use serde::Serialize;
use serde::de::DeserializeOwned;
use targets::passwords;

use super::plan::CampaignPlan;
use crate::digest;
use crate::exit::usage;
use crate::perform::private_values::environment::{Environment, Passed};
use crate::perform::private_values::{self, PrivateValues};

const BEGINNING: &str = "[removed-";
const DIGITS: usize = 8;
static STAND_IN: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(&format!(r"\{BEGINNING}[0-9a-f]{{{DIGITS}}}\]")).expect("invariant: the pattern is a constant")
});

/// The fields whose texts are compared.
const COMPARED: [&str; 7] = ["arguments", "id", "kind", "kinds", "name", "options", "title"];

/// The file of the generated job, which each of its machines has.
const CONFIGURATION: &str = "campaign.toml";
/// A longer part of a text is not tried as a value.
const PART_BYTES: usize = 512;

fn stand_in(value: &str) -> String {
    format!("{BEGINNING}{}]", &digest::of_texts([value])[..DIGITS])
}

/// `NAME=VALUE` of `--value` as the name of a cell has it. Folders and the keys of records have that name, so it never has a secret.
pub(super) fn in_name(chosen: &str) -> String {
    let is_secret = !passwords::in_typed(&[format!("--value={chosen}")]).is_empty();
    match chosen.split_once('=') {
        Some((name, value)) if is_secret => format!("{name}=hidden-{}", &digest::of_texts([value])[..DIGITS]),
        _ => chosen.to_owned(),
    }
}

/// A record in which all names of cells are as [`in_name`] makes them. The record of bugs keeps a name for many nights.
fn with_public_names<'a, T: Serialize + DeserializeOwned>(
    record: T,
    runs: impl Iterator<Item = &'a PlannedRun>,
) -> T {
    let chosen =
        distinct(runs.flat_map(|run| &run.arguments).filter_map(|word| word.strip_prefix("--value=")));
    let secret = Vec::from_iter(chosen.into_iter().filter(|chosen| in_name(chosen) != *chosen));
    if secret.is_empty() { record } else { renamed(&record, &secret) }
}

/// The keys of a record are names too, so this changes its whole text.
fn renamed<T: Serialize + DeserializeOwned>(record: &T, secret: &[&str]) -> T {
    let in_json = |text: String| {
        let quoted = serde_json::Value::from(text).to_string();
        quoted[1..quoted.len() - 1].to_owned()
    };
    let mut json = serde_json::to_string(record).expect("invariant: records are plain values");
    for &chosen in secret {
        for separator in ['/', '+'] {
            let [typed, public] =
                [chosen, &in_name(chosen)].map(|word| in_json(format!("{separator}{word}")));
            json = json.replace(&typed, &public);
        }
    }
    serde_json::from_str(&json).expect("invariant: only names have changed")
}

/// The runs of a plan, and those that its record of bugs keeps.
fn all_runs<'a>(
    header: &'a PlanHeader,
    runs: impl Iterator<Item = &'a PlannedRun>,
) -> impl Iterator<Item = &'a PlannedRun> {
    runs.chain(header.past.parts().flat_map(|bug| &bug.run))
}

fn has_any(text: &str) -> bool {
    text.contains(BEGINNING)
}

pub(super) fn are_in(record: &impl Serialize) -> bool {
    serde_json::to_string(record).is_ok_and(|json| has_any(&json))
}

fn hidden<T: Serialize + DeserializeOwned>(record: &T, private: &PrivateValues) -> T {
    published::changed(record, &|field, text| {
        let is_compared = COMPARED.contains(&field.rsplit('/').next().unwrap_or_default());
        private.replace(field, text, &|value| if is_compared { stand_in(value) } else { REMOVED.to_owned() });
    })
}

/// The name or the kind of a symptom as a published record has it.
pub(super) fn in_symptom(text: &str, private: &PrivateValues) -> String {
    let mut text = text.to_owned();
    private.replace("/symptoms/name", &mut text, &stand_in);
    text
}

pub(super) fn hidden_result(result: &RunResult, private: &PrivateValues) -> RunResult {
    RunResult { private_values: Vec::new(), ..hidden(result, private) }
}

pub(super) fn hidden_summary(summary: &Summary, private: &PrivateValues) -> Summary {
    let runs = all_runs(&summary.plan, summary.runs.iter().map(|row| &row.planned));
    let mut summary = hidden(&with_public_names(summary.clone(), runs), private);
    let compared = summary.comparison.iter_mut().flat_map(|comparison| &mut comparison.runs);
    for result in summary.runs.iter_mut().chain(compared).flat_map(|row| &mut row.result) {
        result.private_values.clear();
    }
    each_bug(&mut summary.plan.past, |bug| bug.private_values.clear());
    summary
}

/// It keeps its digest, by which the shards of a campaign are known.
pub(super) fn hidden_plan(plan: &CampaignPlan, private: &PrivateValues) -> CampaignPlan {
    let both = (plan.header.clone(), plan.runs.clone());
    let (header, runs) = with_public_names(both, all_runs(&plan.header, plan.runs.iter()));

    let hide = |field: &str, text: &mut String| private.replace(field, text, &stand_in);
    let header = published::changed(&header, &hide);
    let runs = Vec::from_iter(runs.iter().map(|run| published::changed(run, &hide)));

    if header == plan.header && runs == plan.runs {
        plan.clone()
    } else {
        CampaignPlan::copy_of(header, runs)
    }
}

fn each_bug(past: &mut Past, mut change: impl FnMut(&mut Bug)) {
    for bug in &mut past.bugs {
        change(bug);
        bug.parts.iter_mut().for_each(&mut change);
    }
}

/// Whether a known entry has the text of a field. It is copied from the page, and matches only with the digest.
fn is_of_entry(field: &str) -> bool {
    field.ends_with("/name") || field.ends_with("/kind") || field.ends_with("/kinds")
}

/// A summary for people. Apart from the texts of known entries, it has `[removed]` for each stand-in.
pub(super) fn readable(summary: &Summary) -> Cow<'_, Summary> {
    if !are_in(summary) {
        return Cow::Borrowed(summary);
    }
    Cow::Owned(published::changed(summary, &|field, text| {
        if !is_of_entry(field) {
            *text = STAND_IN.replace_all(text, REMOVED).into_owned();
        }
    }))
}

/// The same for the texts that others read of any campaign: its output, the job summary, annotations, and the texts of bugs.
pub(super) fn public(summary: &Summary) -> Cow<'_, Summary> {
    let private = PrivateValues::of_campaign(summary);
    if private.is_empty() {
        return Cow::Borrowed(summary);
    }
    Cow::Owned(published::changed(summary, &|field, text| {
        private.replace(field, text, &|value| {
            if is_of_entry(field) { stand_in(value) } else { REMOVED.to_owned() }
        });
    }))
}

/// Values by their stand-ins.
pub struct Originals(BTreeMap<String, String>);

impl Originals {
    fn new(values: impl IntoIterator<Item = String>) -> Self {
        Self(distinct(values).into_iter().map(|value| (stand_in(&value), value)).collect())
    }

    pub fn of_results<'a>(results: impl IntoIterator<Item = &'a RunResult>) -> Self {
        Self::new(results.into_iter().flat_map(|result| &result.private_values).cloned())
    }

    /// What the environment, the file of the campaign and the descriptions of its runs have.
    fn of_machine<'a>(runs: impl IntoIterator<Item = &'a PlannedRun>) -> Self {
        let mut values = Vec::from_iter(std::env::vars_os().flat_map(|(_, value)| value.into_string()));
        values.extend(Environment::of_process().private_values(&Passed::Any));

        let targets = runs.into_iter().flat_map(|run| run.arguments.first()).map(String::as_str);
        for file in BTreeSet::from_iter(targets.chain([CONFIGURATION])) {
            let table: toml::Table = fs::read_to_string(file).unwrap_or_default().parse().unwrap_or_default();
            values.extend(published::texts(&table).iter().flat_map(|text| parts(text)));
            values.extend(private_values::in_description(file.as_ref()));
        }
        Self::new(values)
    }

    pub fn restored<T: Serialize + DeserializeOwned + Clone>(&self, record: &T) -> T {
        if !are_in(record) {
            return record.clone();
        }
        let original =
            |found: &Captures<'_>| self.0.get(&found[0]).map_or(&found[0], String::as_str).to_owned();
        published::changed(record, &|_, text| *text = STAND_IN.replace_all(text, original).into_owned())
    }

    /// The values that [`Self::restored`] puts back.
    fn of_record(&self, record: &impl Serialize) -> Vec<String> {
        let json = serde_json::to_string(record).unwrap_or_default();
        distinct(STAND_IN.find_iter(&json).filter_map(|found| self.0.get(found.as_str())).cloned())
    }
}

/// The parts of a text that begin and end with a word, or with any other character.
fn parts(text: &str) -> Vec<String> {
    let is_in_word = |at: &usize| {
        text[..*at].ends_with(char::is_alphanumeric) && text[*at..].starts_with(char::is_alphanumeric)
    };
    let borders = Vec::from_iter((0..=text.len()).filter(|at| text.is_char_boundary(*at) && !is_in_word(at)));

    let mut all = Vec::new();
    for (position, start) in borders.iter().enumerate() {
        let ends = borders[position + 1..].iter().take_while(|end| *end - start <= PART_BYTES);
        all.extend(ends.map(|end| text[*start..*end].to_owned()));
    }
    all
}

/// Puts back each value that another part of the same campaign has, so that equal symptoms and options are equal texts.
pub(super) fn reconcile(plan: &mut CampaignPlan, results: &mut [RunResult]) {
    if !are_in(&(&plan.header, &plan.runs, &*results)) {
        return;
    }

    let private = PrivateValues::of_records(&plan.header, &plan.runs, &*results);
    let mut texts = published::texts(&(&plan.header, &*results));
    texts.extend(plan.runs.iter().flat_map(|run| &run.arguments).cloned());
    let mut values = Vec::from_iter(distinct(texts).iter().flat_map(|text| private.parts_of(text)));

    // Only the shard may have known that the name in an entry has a secret.
    values.extend(published::texts(&plan.header.known).iter().flat_map(|text| parts(text)));
    let originals = Originals::new(values);

    // A value that is put back has to be hidden again.
    each_bug(&mut plan.header.past, |bug| {
        bug.private_values = distinct([originals.of_record(bug), bug.private_values.clone()].concat());
    });
    for result in results {
        result.private_values.extend(originals.of_record(result));
        *result = originals.restored(result);
    }
    plan.header = originals.restored(&plan.header);
    plan.runs.iter_mut().for_each(|run| *run = originals.restored(run));
}

/// A published plan with the values that its runs need. Its text stays as it is, because a shard stores and publishes that.
pub fn runnable(mut plan: CampaignPlan) -> anyhow::Result<CampaignPlan> {
    if !are_in(&(&plan.header.known, &plan.header.baselines, &plan.runs)) {
        return Ok(plan);
    }

    let originals = Originals::of_machine(&plan.runs);
    let PlanHeader { known, baselines, .. } = &mut plan.header;
    *known = originals.restored(known);
    *baselines = originals.restored(baselines);

    for run in &mut plan.runs {
        *run = originals.restored(run);
        require_values(&run.arguments)?;
    }
    Ok(plan)
}

/// The arguments of a published run with the values that this machine has.
pub fn restored_run(run: &PlannedRun) -> PlannedRun {
    if are_in(run) { Originals::of_machine([run]).restored(run) } else { run.clone() }
}

/// Refuses arguments in which a value is still hidden: the run would test something else.
pub fn require_values(arguments: &[String]) -> anyhow::Result<()> {
    let hidden = arguments.iter().find(|word| has_any(word));
    ensure!(
        hidden.is_none(),
        usage(format!(
            "`{}` hides a secret that is neither in the environment nor in {CONFIGURATION}; put it into a variable of any name",
            hidden.map_or("", String::as_str)
        ))
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use campaign::{IncidentSummary, Known, Status, Symptom, summarize};
    use checker::RunOutcome;

    use super::*;
    use crate::campaign::collect;
    use crate::campaign::plan::add_previous;
    use crate::campaign::plan::tests::inputs;

    fn night(day: i8, previous: Option<&Summary>) -> CampaignPlan {
        let mut inputs = inputs(1, &[(1, 1)], &[]);
        inputs.header.date = jiff::civil::date(2027, 1, day);
        inputs.cells[0].arguments.options.node_env = vec!["DB_PASSWORD=Typed-one".parse().unwrap()];
        previous.into_iter().for_each(|summary| add_previous(&mut inputs, summary));
        CampaignPlan::new(&inputs)
    }

    fn refused(run: &PlannedRun, value: &str) -> RunResult {
        let symptom = Symptom { name: format!("refused {value}"), ..Symptom::of_kind("crash") };
        RunResult {
            outcome: RunOutcome::Violation,
            code: 1,
            kinds: vec!["crash".into()],
            anomalies: vec![IncidentSummary { symptom, ..IncidentSummary::default() }],
            private_values: vec![value.to_owned()],
            ..collect::broken("".as_ref(), run, Duration::ZERO, "")
        }
    }

    fn published_summary(mut plan: CampaignPlan, mut results: Vec<RunResult>) -> Summary {
        reconcile(&mut plan, &mut results);
        let summary = summarize(&plan.header, &plan.runs, results);
        let summary = hidden_summary(&summary, &PrivateValues::of_campaign(&summary));

        let json = serde_json::to_string(&summary).unwrap();
        assert!(["Sesame", "Typed", "private_values"].iter().all(|part| !json.contains(part)), "{json}");
        summary
    }

    #[test]
    fn bug_with_a_hidden_symptom_keeps_its_id_and_hides_no_other() {
        let summary = |day, previous, value| {
            let plan = night(day, previous);
            let results = Vec::from_iter(plan.runs.iter().map(|run| refused(run, value)));
            published_summary(plan, results)
        };
        let first = summary(1, None, "Sesame");
        let second = summary(2, Some(&first), "Sesame");
        let other = summary(2, Some(&first), "Sesame Street");

        let [bug] = &second.plan.past.bugs[..] else { panic!("{:?}", second.plan.past) };
        assert_eq!((&bug.id, bug.nights), (&first.plan.past.bugs[0].id, 2));
        assert_eq!(bug.build.options, first.plan.past.bugs[0].build.options);
        assert_eq!(other.plan.past.bugs.len(), 2);
    }

    #[test]
    fn known_entry_covers_a_symptom_that_only_the_shard_has_hidden() {
        let mut plan = night(1, None);
        let name = Some("refused Sesame".to_owned());
        let until = plan.header.date;
        plan.header.known =
            vec![Known { cell: "raft".into(), kind: "crash".into(), name, until, ..Known::default() }];

        let status = |value: &str| {
            let result =
                hidden_result(&refused(&plan.runs[0], value), &PrivateValues::named(vec![value.into()]));
            let mut plan = plan.clone();
            let mut results = vec![result];
            reconcile(&mut plan, &mut results);
            summarize(&plan.header, &plan.runs, results).outcome
        };
        assert_eq!([status("Sesame"), status("Another")], [Status::Known, Status::Failed]);
    }

    #[test]
    fn ordinary_values_change_no_keyword_and_no_id() {
        let plan = night(1, None);
        let summary = summarize(&plan.header, &plan.runs, [refused(&plan.runs[0], "x")]);
        let id = &summary.plan.past.bugs[0].id;

        let values = ["crash", "violation", "failed", "2027", "kill", "valid", &id[..6]].map(str::to_owned);
        let copy = hidden_summary(&summary, &PrivateValues::named(values.into()));
        assert_eq!((&copy.plan.past.bugs[0].id, &copy.plan.digest), (id, &summary.plan.digest));
        assert_eq!(copy.runs[0].planned.cell, summary.runs[0].planned.cell);
        assert_eq!(copy.runs[0].result.as_ref().unwrap().kinds, ["crash"]);
    }

    #[test]
    fn copy_of_a_plan_keeps_the_digest_of_its_original() {
        let plan = night(1, None);
        let header = PlanHeader { known: vec![Known::default()], ..plan.header.clone() };
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("plan.jsonl");

        CampaignPlan::copy_of(header, plan.runs).write(&file).unwrap();
        assert_eq!(CampaignPlan::read(&file).unwrap().header.digest, plan.header.digest);
    }

    #[test]
    fn recorded_name_of_a_cell_loses_its_secret() {
        let mut run = night(1, None).runs.remove(0);
        run.arguments.extend(["--value=db_password=Se\"same", "--value=entries=10"].map(str::to_owned));

        let recorded = BTreeMap::from([("kv/set/kill/1/entries=10+db_password=Se\"same".to_owned(), 1)]);
        let expected = format!("kv/set/kill/1/entries=10+{}", in_name("db_password=Se\"same"));
        assert!(!expected.contains("same"));
        assert_eq!(with_public_names(recorded, [&run].into_iter()), BTreeMap::from([(expected, 1)]));
    }

    #[test]
    fn secret_is_hidden_in_the_kind_of_an_assertion() {
        let private = PrivateValues::named(vec!["Kqzvw_Horse_Battery".into()]);
        for before in ["login with", "login of the administrator is possible with"] {
            let mut kind = checker::assertions::anomaly_kind(&format!("{before} Kqzvw_Horse_Battery works"));
            private.replace("/kind", &mut kind, &stand_in);
            assert!(kind.contains(BEGINNING) && !kind.contains("kqzvw"), "{kind}");
        }
    }

    #[test]
    fn shard_stores_no_value_that_it_has_put_back() {
        let CampaignPlan { header, runs, .. } = night(1, None);
        let value = std::env::var("PATH").unwrap();
        let known = vec![Known { name: Some(stand_in(&value)), ..Known::default() }];
        let published = CampaignPlan::copy_of(PlanHeader { known, ..header }, runs);

        let restored = runnable(published.clone()).unwrap();
        assert_eq!(restored.header.known[0].name, Some(value));
        assert_eq!(restored.text(), published.text());
    }

    #[test]
    fn plan_is_not_run_without_its_hidden_values() {
        let plan = night(1, None);
        let copy = hidden_plan(&plan, &PrivateValues::of_records(&plan.header, &plan.runs, []));

        assert_eq!(Originals::new(parts("X=Typed-one Y")).restored(&copy.runs), plan.runs);
        assert!(runnable(copy).unwrap_err().to_string().contains("DB_PASSWORD=[removed-"));
    }
}
