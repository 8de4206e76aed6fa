//! The figures of a benchmark, and what is made of them: a page, a JSON file, and the verdict on the goals.
//!
//! A figure has a name, a value and a unit. The name is a table of the page, a row and a column. A figure that is measured again
//! gets a further value: pages and goals take the median, the JSON file has all of them. Times are in `s` and memory is in `B`;
//! the page finds the prefix.

use std::path::Path;
use std::{env, fs};

use anyhow::Context;
use internal::text::grouped;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{index, node, system};

/// What a unit is shown as from which size on.
const PREFIXES: [(&str, f64, &str); 7] = [
    ("s", 1.0, "s"),
    ("s", 1e-3, "ms"),
    ("s", 1e-6, "µs"),
    ("s", 1e-9, "ns"),
    ("B", (1 << 20) as f64, "MiB"),
    ("B", (1 << 10) as f64, "KiB"),
    ("B", 1.0, "B"),
];

/// Everything that one run of a benchmark measured.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Report {
    /// That of its files in `bench/`.
    name: String,
    title: String,
    command: String,
    machine: String,
    /// What was measured, for the page.
    pub(crate) method: String,
    goals: Vec<Goal>,
    figures: Vec<Figure>,
}

/// What was measured under one name, once in each round.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Figure {
    table: String,
    row: String,
    column: String,
    unit: String,
    values: Vec<f64>,
}

impl Figure {
    fn name(&self) -> [&str; 3] {
        [&self.table, &self.row, &self.column]
    }
}

/// How a figure is meant to be.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Goal {
    name: String,
    what: String,
    /// `None` when it was not measured, which misses the goal.
    value: Option<f64>,
    unit: String,
    bound: Bound,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Bound {
    AtLeast(f64),
    AtMost(f64),
}

impl Report {
    /// A report of the command that this process was called with.
    pub(crate) fn new(name: &str, title: &str, method: &str) -> Self {
        let words: Vec<String> = env::args().skip(1).collect();
        let machine = system::machine(xtask::files::root());
        println!("{machine}\n{method}");
        let command = format!("cargo xtask bench {}", words.join(" ").replace(node::SESSION, "node"));
        let [name, title, method] = [name, title, method].map(str::to_owned);
        Self { name, title, command, machine, method, goals: Vec::new(), figures: Vec::new() }
    }

    /// Adds figures to a row, and prints them: column, value, unit. What is not a number was not measured.
    pub(crate) fn add(
        &mut self,
        table: &str,
        row: &str,
        figures: &[(impl AsRef<str>, f64, impl AsRef<str>)],
    ) {
        let mut printed = Vec::new();
        for (column, value, unit) in figures.iter().filter(|(_, value, _)| value.is_finite()) {
            let (column, unit) = (column.as_ref(), unit.as_ref());
            printed.push(format!("{column} {}", shown(*value, unit)));
            match self.figures.iter_mut().find(|figure| figure.name() == [table, row, column]) {
                Some(figure) => figure.values.push(*value),
                None => {
                    let [table, row, column, unit] = [table, row, column, unit].map(str::to_owned);
                    self.figures.push(Figure { table, row, column, unit, values: vec![*value] });
                }
            }
        }
        if !printed.is_empty() {
            println!("{row}: {}", printed.join(", "));
        }
    }

    /// Adds what a program printed: lines of row, column, value and unit, with tabs between them.
    pub(crate) fn add_lines(&mut self, table: &str, lines: &str) -> anyhow::Result<()> {
        for line in lines.lines() {
            let fields: Vec<&str> = line.split('\t').collect();
            let [row, column, value, unit] = fields[..] else { anyhow::bail!("not a figure: {line}") };
            self.add(table, row, &[(column, value.parse().with_context(|| line.to_owned())?, unit)]);
        }
        Ok(())
    }

    /// The median of a figure. Not a number if it was not measured.
    pub(crate) fn median(&self, table: &str, row: &str, column: &str) -> f64 {
        median(self.values(table, row, column))
    }

    /// All values of a figure, in the order of measuring.
    pub(crate) fn values(&self, table: &str, row: &str, column: &str) -> &[f64] {
        self.figure([table, row, column]).map_or(&[], |figure| &figure.values)
    }

    fn figure(&self, name: [&str; 3]) -> Option<&Figure> {
        self.figures.iter().find(|figure| figure.name() == name)
    }

    /// Compares a value with what it is meant to be.
    pub(crate) fn goal(&mut self, name: &str, what: &str, value: f64, unit: &str, bound: Bound) {
        let [name, what, unit] = [name, what, unit].map(str::to_owned);
        self.goals.push(Goal { name, what, value: value.is_finite().then_some(value), unit, bound });
    }

    /// Prints the goals, and writes `bench/NAME.md`, `bench/NAME.json` and the list of all benchmarks.
    pub(crate) fn publish(&self, root: &Path) -> anyhow::Result<()> {
        print!("{}", self.goals());
        for (extension, text) in [("md", self.page()), ("json", self.json()?)] {
            let path = root.join("bench").join(&self.name).with_extension(extension);
            fs::write(&path, text).with_context(|| path.display().to_string())?;
            println!("written: {}", path.display());
        }
        index::write(root)
    }

    fn page(&self) -> String {
        let Self { title, command, machine, method, figures, .. } = self;
        let mut page = format!(
            "# {title}\n\nBy `{command}`, on {machine}. [README.md](README.md) says how to repeat it and how to read it.\n\n\
             {method}\n{}",
            self.summary()
        );
        for table in distinct(figures.iter().map(|figure| &figure.table)) {
            let figures = || figures.iter().filter(|figure| figure.table == *table);
            let columns = distinct(figures().map(|figure| &figure.column));
            let titles = [String::new()].into_iter().chain(columns.iter().copied().cloned());
            page += &format!("\n## {table}\n\n{}|---|{}\n", line(titles), "--:|".repeat(columns.len()));
            for row in distinct(figures().map(|figure| &figure.row)) {
                let cell = |column: &&String| {
                    let figure = self.figure([table, row, column]);
                    figure.map_or("–".to_owned(), |figure| shown(median(&figure.values), &figure.unit))
                };
                page += &line([row.clone()].into_iter().chain(columns.iter().map(cell)));
            }
        }
        page
    }

    /// The values that have a goal. Readers of the page need the figure, not what it was meant to be.
    fn summary(&self) -> String {
        let head = if self.goals.is_empty() { "" } else { "\n| summary | |\n|---|--:|\n" };
        let rows = self.goals.iter().map(|Goal { name, what, value, unit, .. }| {
            line([format!("`{name}` {what}"), shown(value.unwrap_or(f64::NAN), unit)])
        });
        [head.to_owned()].into_iter().chain(rows).collect()
    }

    /// The table of the goals for the terminal, if there are any.
    pub(crate) fn goals(&self) -> String {
        let head = if self.goals.is_empty() { "" } else { "\n| | | goal | |\n|---|--:|--:|---|\n" };
        let rows = self.goals.iter().map(|Goal { name, what, value, unit, bound }| {
            let value = value.unwrap_or(f64::NAN);
            let (bound, is_met) = match *bound {
                Bound::AtLeast(least) => (format!("at least {}", shown(least, unit)), value >= least),
                Bound::AtMost(most) => (format!("at most {}", shown(most, unit)), value <= most),
            };
            let verdict = if is_met { "met" } else { "**missed**" };
            line([format!("`{name}` {what}"), shown(value, unit), bound, verdict.to_owned()])
        });
        [head.to_owned()].into_iter().chain(rows).collect()
    }

    /// The value of each goal is at the top, where programs find it. Each goal and each figure has a line, so that a new
    /// measurement can be compared with the last one.
    fn json(&self) -> serde_json::Result<String> {
        let mut json = serde_json::to_value(self)?;
        for Goal { name, value, .. } in &self.goals {
            json[name] = json!(value);
        }
        let fields = json.as_object().into_iter().flatten().map(|(name, value)| match value {
            Value::Array(items) => {
                let items: Vec<String> = items.iter().map(Value::to_string).collect();
                format!("{}: [\n{}\n]", json!(name), items.join(",\n"))
            }
            _ => format!("{}: {value}", json!(name)),
        });
        Ok(format!("{{\n{}\n}}\n", fields.collect::<Vec<_>>().join(",\n")))
    }
}

/// The middle one; of an even number, the greater of the two. Not a number without any.
pub(crate) fn median(values: &[f64]) -> f64 {
    let mut values = values.to_vec();
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
}

/// Three digits and the unit, with the prefix that fits.
fn shown(value: f64, unit: &str) -> String {
    if value.is_nan() {
        return "–".to_owned();
    }
    let fits = |(of, least, _): &&(&str, f64, &str)| *of == unit && value.abs() >= *least;
    let (value, unit) =
        PREFIXES.iter().find(fits).map_or((value, unit), |(_, least, prefixed)| (value / least, *prefixed));
    let (sign, size) = (if value < 0.0 { "-" } else { "" }, value.abs());
    let number = match size {
        _ if size.fract() == 0.0 => grouped(size.round_ties_even() as u64),
        _ if size < 1.0 => format!("{size:.3}"),
        _ if size < 10.0 => format!("{size:.2}"),
        _ if size < 100.0 => format!("{size:.1}"),
        _ => grouped(size.round_ties_even() as u64),
    };
    format!("{sign}{number} {unit}").trim_end().to_owned()
}

/// The different names, in the order of the figures.
fn distinct<'a>(names: impl Iterator<Item = &'a String>) -> Vec<&'a String> {
    let mut distinct = Vec::new();
    for name in names {
        if !distinct.contains(&name) {
            distinct.push(name);
        }
    }
    distinct
}

/// A row of a table. The names of files can have anything in them, but stay in their cell.
fn line(cells: impl IntoIterator<Item = String>) -> String {
    let cells = cells.into_iter().map(|cell| cell.replace('|', "\\|").replace(['\n', '\r'], " "));
    format!("| {} |\n", cells.collect::<Vec<_>>().join(" | "))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With `UPDATE_EXPECT=1` it writes the pages again.
    #[test]
    fn pages_show_the_figures_of_their_json_files() {
        let root = xtask::files::root();
        for (name, ..) in index::BENCHMARKS {
            if !root.join(format!("bench/{name}.json")).exists() {
                continue;
            }

            let file = |extension| {
                expect_test::expect_file![root.join("bench").join(name).with_extension(extension)]
            };
            let report: Report = serde_json::from_str(&file("json").data()).unwrap();
            file("md").assert_eq(&report.page());
            file("json").assert_eq(&report.json().unwrap());
        }
    }

    #[test]
    fn figures_of_several_rounds_come_to_their_median() {
        let mut report = Report::new("x", "X", "");
        report
            .add_lines("T", "a\trate\t3000\t\na\trate\t1000\t\na\trate\t2000000\t\nb|\ttime\t0.0125\ts")
            .unwrap();
        report.add("T", "a", &[("time", f64::NAN, "s")]);
        assert_eq!(report.median("T", "a", "rate"), 3000.0);
        assert!(report.median("T", "a", "time").is_nan());
        let table =
            "\n## T\n\n|  | rate | time |\n|---|--:|--:|\n| a | 3,000 | – |\n| b\\| | – | 12.5 ms |\n";
        assert!(report.page().ends_with(table), "{}", report.page());
        assert!(report.add_lines("T", "a\trate\tfast\t").is_err());
    }

    #[test]
    fn goal_that_was_not_measured_is_missed() {
        let mut report = Report::new("x", "X", "");
        report.goal("rate", "operations per second", 1_200_000.0, "", Bound::AtLeast(1e6));
        report.goal("latency", "median", f64::NAN, "s", Bound::AtMost(0.25));
        assert!(report.page().ends_with("| `latency` median | – |\n"));
        assert!(report.goals().ends_with(
            "| `rate` operations per second | 1,200,000 | at least 1,000,000 | met |\n\
             | `latency` median | – | at most 250 ms | **missed** |\n"
        ));
        let json: Value = serde_json::from_str(&report.json().unwrap()).unwrap();
        assert_eq!((&json["rate"], &json["latency"]), (&json!(1_200_000.0), &Value::Null));
    }

    #[test]
    fn published_report_can_be_read_again() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("bench")).unwrap();
        fs::create_dir(root.path().join("docs")).unwrap();
        let mut report = Report::new("x", "X", "\"Quoted\".");
        report.add("T", "a", &[("rate", 0.1, "")]);
        report.publish(root.path()).unwrap();
        let json = fs::read_to_string(root.path().join("bench/x.json")).unwrap();
        assert_eq!(serde_json::from_str::<Report>(&json).unwrap(), report);
    }

    #[test]
    fn numbers_have_three_digits_and_a_prefix() {
        let numbers =
            [(1.234e-8, "s"), (61.2, "s"), (-0.1, "s"), (266.4, "B"), ((8_u64 << 30) as f64, "B"), (0.5, "")];
        let shown = numbers.map(|(value, unit)| shown(value, unit));
        assert_eq!(shown, ["12.3 ns", "61.2 s", "-100 ms", "266 B", "8,192 MiB", "0.500"]);
    }
}
