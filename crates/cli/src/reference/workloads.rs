//! The page of workloads.

use checker::{Budget, Claim, glossary};
use history::operation::Pairing;
use targets::Target;
use workloads::Workload;
use workloads::evidence::Evidence;

use super::markdown::{Page, code, codes, escaped, sentence};
use crate::list::needs;

pub(super) fn page() -> Page {
    let mut page = Page::new("Workloads");
    page.paragraph(
        "A workload decides what clients do, and what must hold for the responses. Select one with `--workload NAME`. \
         `shakedown list workloads TARGET` shows which a target supports. You can also \
         [define your own workload](../own-workloads.md), or use [your own test command](../commands.md).",
    );

    let all = workloads::all();
    page.paragraph(&Vec::from_iter(all.iter().map(|one| format!("[`{0}`](#{0})", one.name()))).join(", "));
    page.paragraph(
        "Key-value stores offer no counters, queues or locks, so workloads build them from *guarded transactions*: a client \
         reads some keys, decides, and writes in a transaction that fails if one of the keys has changed.",
    );
    page.paragraph(
        "A refused transfer or an empty dequeue ends `ok`, and a history of nothing else satisfies every check. So each \
         workload names the results that a run must see.",
    );

    for workload in &all {
        add_workload(&mut page, &**workload);
    }
    page
}

fn add_workload(page: &mut Page, workload: &dyn Workload) {
    let properties = workload.properties();
    page.heading(2, properties.name);
    page.paragraph(&sentence(properties.description));
    page.paragraph(&escaped(properties.details));

    let mut facts = rules(workload);
    facts.push(format!("Needs: {}", needs(workload)));

    let targets = targets::all();
    let supporting = targets.iter().filter(|target| supports(target.as_ref(), workload));
    let supporting = codes(supporting.map(|target| target.name()));
    facts.extend((!supporting.is_empty()).then(|| format!("Built-in targets: {supporting}")));
    facts.push(format!("Default rate: {} operations per second", properties.default_rate));

    facts.extend(properties.mistakes_stale_read_for.map(|mistake| {
        format!("A stale read would look like {mistake}, so `--read-consistency local` is rejected on several nodes.")
    }));
    facts.extend(properties.evidence.iter().map(Evidence::description));
    page.list(facts);
}

fn supports(target: &dyn Target, workload: &dyn Workload) -> bool {
    let lacks_digests = workload.properties().replicas && !target.control().reports().digest;
    target.lacks(workload).is_empty() && !lacks_digests
}

/// What must hold. The checks of a workload are functions, so only their findings show their names.
fn rules(workload: &dyn Workload) -> Vec<String> {
    let empty = Pairing::default().finish(None);
    let findings = workload.check(&empty, &Budget::default()).unwrap();

    let rule = |name: &str| match name.parse::<Claim>() {
        Ok(level) => sentence(level.promise()),
        Err(_) => escaped(glossary::check(name).expect(name).rule),
    };
    let names = findings.iter().map(|finding| finding.result.name.as_str());
    names.map(|name| format!("Check {}: {}", code(name), rule(name))).collect()
}
