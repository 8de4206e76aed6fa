//! The page of models and consistency levels.

use checker::{Claim, Isolation, Spec, glossary};
use harness::judge::models_of;

use super::markdown::{Page, code, codes, escaped, sentence};
use crate::list;

pub(super) fn page() -> Page {
    let mut page = Page::new("Models and consistency levels");
    page.paragraph(
        "A model says what the operations of a history mean, and a consistency level says what must hold for them. \
         [Checking histories](../checking.md) explains how to use both.",
    );

    add_models(&mut page);
    add_levels(&mut page);
    page
}

fn add_models(page: &mut Page) {
    page.heading(2, "Models");
    page.paragraph(
        "The functions in a history determine its model. If several models fit, `check` asks for `--model`. Each function is \
         followed by its argument and, after an arrow, by its result.",
    );

    let mut objects = Vec::new();
    let mut others = Vec::new();
    for (name, functions) in list::models() {
        match name.parse::<Spec>() {
            Ok(spec) => objects.push([code(&name), sentence(spec.summary()), escaped(&functions)]),
            Err(_) => {
                let check = glossary::check(&name).expect(&name);
                others.push([code(&name), escaped(check.rule), escaped(&functions)]);
            }
        }
    }

    page.paragraph("These models are checked for a [consistency level](#consistency-levels):");
    page.table(["model", "object", "functions"], objects);
    page.paragraph("These models define their own guarantee, and reject `--consistency`:");
    page.table(["model", "what must hold", "functions"], others);
}

fn add_levels(page: &mut Page) {
    page.heading(2, "Consistency levels");
    page.paragraph(
        "`--consistency LEVEL` selects a level. Without the option, the level in the file's header applies, and otherwise \
         `linearizable`. A *session* consists of the operations of one process.",
    );

    let general = Claim::ALL.into_iter().filter(|level| !matches!(level, Claim::Isolation(_)));
    let row = |level: Claim| [code(level), guarantee(level), models(level)];
    page.table(["level", "guarantee", "models"], general.map(row));

    page.paragraph(&format!(
        "The other levels apply to transactions ({}). [Anomalies](anomalies.md#forbidden-by-consistency-levels) shows what \
         each level forbids.",
        codes(Spec::ALL.into_iter().filter(|spec| spec.is_transactional()))
    ));
    let row = |level: Isolation| [code(level), guarantee(Claim::Isolation(level)), codes(next_weaker(level))];
    page.table(["level", "guarantee", "implies"], Isolation::ALL.map(row));
}

fn guarantee(level: Claim) -> String {
    format!("{} {}", sentence(level.promise()), escaped(level.details()))
}

fn models(level: Claim) -> String {
    let models = models_of(level);
    if models.len() == Spec::ALL.len() { "all".to_owned() } else { codes(models) }
}

/// The strongest of the levels that a level implies.
fn next_weaker(level: Isolation) -> Vec<Isolation> {
    let weaker =
        Vec::from_iter(Isolation::ALL.into_iter().filter(|other| *other != level && level.implies(*other)));
    let is_strongest = |one: &Isolation| !weaker.iter().any(|other| other != one && other.implies(*one));
    weaker.iter().copied().filter(is_strongest).collect()
}
