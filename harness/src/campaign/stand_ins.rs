//! Hides private values in the plan, the results and the summary of a campaign, which other machines and the next night read.
//!
//! These compare symptoms and options. So there a value becomes a *stand-in* with its digest, such as `[removed-1a2b3c4d]`: different
//! texts stay different, and a machine that has the value puts it back. In all other texts it becomes `[removed]`.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::sync::LazyLock;

use anyhow::ensure;
use formats::campaign::{Bug, Past, PlanHeader, PlannedRun, RunResult, Summary};
use internal::lists::distinct;
use internal::text::REMOVED;
use regex_lite::{Captures, Regex};
use reports::published;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::plan::CampaignPlan;
use crate::digest;
use crate::exit::usage;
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

pub(super) fn has_any(text: &str) -> bool {
    text.contains(BEGINNING)
}

fn are_in(record: &impl Serialize) -> bool {
    serde_json::to_string(record).is_ok_and(|json| has_any(&json))
}

fn hidden<T: Serialize + DeserializeOwned>(record: &T, private: &PrivateValues) -> T {
    published::changed(record, &|field, text| {
        let is_compared = COMPARED.contains(&field.rsplit('/').next().unwrap_or_default());
        private.replace(field, text, &|value| if is_compared { stand_in(value) } else { REMOVED.to_owned() });
    })
}

pub(super) fn hidden_result(result: &RunResult, private: &PrivateValues) -> RunResult {
    RunResult { private_values: Vec::new(), ..hidden(result, private) }
}

pub(super) fn hidden_summary(summary: &Summary, private: &PrivateValues) -> Summary {
    let mut summary = hidden(summary, private);
    let compared = summary.comparison.iter_mut().flat_map(|comparison| &mut comparison.runs);
    for result in summary.runs.iter_mut().chain(compared).flat_map(|row| &mut row.result) {
        result.private_values.clear();
    }
    each_bug(&mut summary.plan.past, |bug| bug.private_values.clear());
    summary
}

/// It keeps its digest, by which the shards of a campaign are known.
pub(super) fn hidden_plan(plan: &CampaignPlan, private: &PrivateValues) -> CampaignPlan {
    // Each change has a stand-in, which tells that the digest is that of the original.
    let hide = |field: &str, text: &mut String| private.replace(field, text, &stand_in);
    let header = published::changed(&plan.header, &hide);
    let runs = Vec::from_iter(plan.runs.iter().map(|run| published::changed(run, &hide)));

    // Without a stand-in, the digest has to be that of the text.
    if header == plan.header && runs == plan.runs {
        plan.clone()
    } else {
        CampaignPlan::of_parts(header, runs)
    }
}

fn each_bug(past: &mut Past, mut change: impl FnMut(&mut Bug)) {
    for bug in &mut past.bugs {
        change(bug);
        bug.parts.iter_mut().for_each(&mut change);
    }
}

/// A summary for people, with `[removed]` for each stand-in.
pub(super) fn readable(summary: &Summary) -> Cow<'_, Summary> {
    if !are_in(summary) {
        return Cow::Borrowed(summary);
    }
    Cow::Owned(published::changed(summary, &|_, text| {
        *text = STAND_IN.replace_all(text, REMOVED).into_owned()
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
        values.extend(private_values::inherited().flat_map(|(_, values)| values));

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

/// A published plan with the values that its runs need.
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
    Ok(CampaignPlan::of_parts(plan.header, plan.runs))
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

    use checker::RunOutcome;
    use formats::campaign::{IncidentSummary, Known, Status, Symptom, summarize};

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
            let (mut plan, mut results) = (plan.clone(), vec![result]);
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
    fn plan_is_not_run_without_its_hidden_values() {
        let plan = night(1, None);
        let copy = hidden_plan(&plan, &PrivateValues::of_records(&plan.header, &plan.runs, []));

        assert_eq!(Originals::new(parts("X=Typed-one Y")).restored(&copy.runs), plan.runs);
        assert!(runnable(copy).unwrap_err().to_string().contains("DB_PASSWORD=[removed-"));
    }
}
