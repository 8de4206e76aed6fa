//! What differs between two tests besides the build.

use std::collections::BTreeSet;

use campaign::Row;

/// Options that choose the build or label the report.
const OF_THE_BUILD: [&str; 2] = ["--mutant=", "--about="];

/// One sentence for the options and one for the machines, if they differ in cells that both sides have run.
pub(super) fn between(before: &[Row], after: &[Row]) -> Vec<String> {
    let shared = [shared(before, after), shared(after, before)];

    let [old, new] = shared.each_ref().map(|rows| options(rows));
    let only = |own: &Options<'_>, other: &Options<'_>| {
        listed(own.difference(other).map(|(_, option)| option.as_str()))
    };
    let options =
        (old != new).then(|| format!("options: {} before, {} after", only(&old, &new), only(&new, &old)));

    // A machine that is not known differs from none.
    let [old, new] = shared.each_ref().map(|rows| machines(rows));
    let differs = old != new && !old.is_empty() && !new.is_empty();
    let machines = differs.then(|| format!("machine: {} before, {} after", listed(old), listed(new)));

    options.into_iter().chain(machines).collect()
}

/// The runs with a result whose cells have one among the `others`, too.
fn shared<'a>(own: &'a [Row], others: &[Row]) -> Vec<&'a Row> {
    let cells = BTreeSet::from_iter(
        others.iter().filter(|row| row.result.is_some()).map(|row| &row.planned.cell.name),
    );
    own.iter().filter(|row| row.result.is_some() && cells.contains(&row.planned.cell.name)).collect()
}

/// Cells with their options.
type Options<'a> = BTreeSet<(&'a str, String)>;

fn options<'a>(rows: &[&'a Row]) -> Options<'a> {
    let all = rows
        .iter()
        .flat_map(|row| row.planned.options().into_iter().map(|option| (&*row.planned.cell.name, option)));
    all.filter(|(_, option)| !OF_THE_BUILD.iter().any(|name| option.starts_with(name))).collect()
}

fn machines<'a>(rows: &[&'a Row]) -> BTreeSet<&'a str> {
    let all = rows.iter().filter_map(|row| Some(row.result.as_ref()?.machine.as_str()));
    all.filter(|machine| !machine.is_empty()).collect()
}

fn listed<'a>(texts: impl IntoIterator<Item = &'a str>) -> String {
    let texts = internal::lists::distinct(texts);
    if texts.is_empty() { "the default".to_owned() } else { texts.join(" and ") }
}
