//! The page of faults, events, shipped scenarios and generated scenarios.

use nemesis::scripts::{SHIPPED, Shipped};
use nemesis::situations::{self, Situation};
use nemesis::{Event, Kind};
use strum::VariantArray;

use super::markdown::{Page, code, codes, escaped, sentence};

pub(super) fn page() -> Page {
    let mut page = Page::new("Faults, events and scenarios");
    page.paragraph(
        "This page lists what `--faults` accepts, as `shakedown list faults` does. [Faults](../faults.md) explains how to \
         choose and time them, and `shakedown doctor` shows which work on your machine.",
    );

    add_faults(&mut page);
    add_events(&mut page);
    add_scenarios(&mut page);
    add_generated_scenarios(&mut page);
    page
}

fn add_faults(page: &mut Page) {
    page.heading(2, "Faults");
    page.paragraph(&Kind::ALL.map(|kind| format!("[`{kind}`](#{kind})")).join(", "));
    page.paragraph(
        "Unless you name a node, a role or a link, the seed picks one of the fault's *selectors*: the affected nodes or \
         links, and the variant of the fault. A run uses only the selectors that fit its cluster. You cannot type them.",
    );

    for kind in Kind::ALL {
        page.heading(3, kind.name());
        page.paragraph(&format!("{} {}.", code(kind.usage()), escaped(kind.summary())));
        page.paragraph(&escaped(kind.details()));

        let mut facts = vec![format!("Needs: {}", escaped(&kind.needs()))];
        if kind.fewest_nodes() > 1 {
            facts.push(format!("Nodes: at least {}", kind.fewest_nodes()));
        }
        facts.extend(kind.size().map(|size| format!("Size: {size}")));
        if !kind.selectors().is_empty() {
            facts.push(format!("Selectors: {}", codes(kind.selectors())));
        }
        page.list(facts);
    }
}

fn add_events(page: &mut Page) {
    let waiting = codes(Kind::ALL.into_iter().filter(|kind| kind.may_wait_for_event()));
    let rare = codes(Event::VARIANTS.iter().filter(|event| event.is_rare()));

    page.heading(2, "Events");
    page.paragraph(&format!(
        "`FAULT@EVENT` waits for an event, which shakedown holds until the fault is active. `FAULT@EVENT:3` waits for the \
         third such event. These faults can wait: {waiting}."
    ));

    let row = |event: &Event| {
        let needs = [
            (event.needs_disks(), "simulated disks"),
            (event.needs_links(), "proxies or a switch between the nodes"),
            (*event == Event::Code, "a server with [sites](../sites.md)"),
        ];
        let needs =
            Vec::from_iter(needs.into_iter().filter_map(|(is_needed, need)| is_needed.then_some(need)));
        [code(event), escaped(event.summary()), escaped(event.held()), needs.join(", ")]
    };
    page.table(["event", "happens when", "what is held", "needs"], Event::VARIANTS.iter().map(row));

    page.paragraph(&format!(
        "Some events happen rarely, or only after other faults: {rare}. Combine them with a fault that causes them."
    ));
}

fn add_scenarios(page: &mut Page) {
    page.heading(2, "Scenarios");
    page.paragraph(
        "These scenarios ship with shakedown, for `--faults scenario:NAME`. Each name links to a commented script. \
         [Scenarios](../scenarios.md) explains how to write your own.",
    );

    let row = |scenario: &Shipped| {
        let name = scenario.name;
        let link = format!("[`{name}`](../../nemesis/scenarios/{name}.scenario)");
        [link, sentence(scenario.summary()), scenario.needs().join(", ")]
    };
    page.table(["scenario", "what happens", "needs"], SHIPPED.iter().map(row));
}

fn add_generated_scenarios(page: &mut Page) {
    page.heading(2, "Generated scenarios");
    page.paragraph(&format!(
        "A run generates scenarios of these kinds from its own faults, and `--dry-run` prints their scripts. They can use \
         these faults: {}.",
        codes(situations::FAULTS)
    ));

    let row = |kind: &Situation| [code(kind.name), sentence(kind.summary), escaped(kind.needs)];
    page.table(["kind", "what happens", "needs"], situations::ALL.iter().map(row));
}
