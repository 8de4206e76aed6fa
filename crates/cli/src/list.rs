//! `shakedown list`: the names that the command line accepts.

use checker::{Claim, Spec};
use harness::exit::{self, usage};
use harness::judge::{Model, models_of};
use harness::plan::{self, Named};
use harness::print;
use internal::lists::distinct;
use nemesis::scripts::SHIPPED;
use nemesis::{Event, Kind};
use strum::VariantArray;
use targets::Target;
use targets::program::Functions;
use targets::shipped::Shipped;
use workloads::{Feature, Workload};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// What to list
    what: Category,
    /// With `workloads`: only those that this target supports, which can be the path of a file that describes your own system.
    /// With `settings`: the system that has them
    target: Option<Named<dyn Target>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Category {
    Targets,
    Workloads,
    #[value(name = "faults")]
    Nemeses,
    Models,
    #[value(name = "consistency")]
    Claims,
    /// The settings of a system, such as those that lose writes
    Settings,
}

pub(super) fn main(args: &Args) -> anyhow::Result<u8> {
    let rows = match (args.what, args.target.as_deref()) {
        (Category::Settings, target) => settings(target)?,
        (Category::Workloads, Some(target)) => {
            if let Some(missing) = target.missing_for_client() {
                return Err(plan::not_installed(target, &missing));
            }
            supported(target)
        }
        (_, Some(_)) => return Err(usage("only `list workloads` and `list settings` take a target")),
        (Category::Targets, _) => targets(),
        (Category::Workloads, _) => workloads(),
        (Category::Models, _) => models(),
        (Category::Claims, _) => claims(),
        (Category::Nemeses, _) => nemeses(),
    };
    let width = rows.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    let terminal = print::width(std::io::stdout());
    // Long names leave no room for a second column on a narrow terminal.
    let is_narrow = terminal.is_some_and(|terminal| terminal < 2 * width);
    for (name, description) in rows {
        let (first, next) = match is_narrow {
            true => (format!("{name}\n    "), "    ".to_owned()),
            false => (format!("{name:width$}  "), " ".repeat(width + 2)),
        };
        print!("{}", reports::wrapped(&first, &next, &description, terminal));
    }
    Ok(exit::VALID)
}

/// Names, and what they mean.
pub(super) type Rows = Vec<(String, String)>;

pub(super) fn targets() -> Rows {
    let own = targets::all().into_iter().map(|t| (t.name().into(), t.properties().description.into()));
    own.chain(Shipped::all().iter().map(|s| (s.name.into(), s.description()))).collect()
}

pub(super) fn workloads() -> Rows {
    let row = |workload: &dyn Workload| {
        (workload.name().into(), format!("{} (needs: {})", workload.description(), needs(workload)))
    };
    workloads::all().iter().map(|workload| row(&**workload)).collect()
}

/// What a client has to offer for a workload.
pub(super) fn needs(workload: &dyn Workload) -> String {
    // A single part is a workload of its own, so the features that it lists are not enough.
    if workload.has_parts() && !workload.lacks(workload.needs()).is_empty() {
        return "two families of functions, such as a set beside read and write".to_owned();
    }

    let features = Vec::from_iter(workload.needs().iter().map(|feature| feature.name())).join(", ");
    match workload.native() {
        Some(native) => format!("{features}; or the system's own {native}"),
        None => features,
    }
}

pub(super) fn models() -> Rows {
    Model::all().map(|(name, functions)| (name.into(), functions.into())).collect()
}

pub(super) fn claims() -> Rows {
    let text = |claim: Claim| match models_of(claim) {
        models if models.len() == Spec::ALL.len() => format!("{} (every model)", claim.promise()),
        models => format!("{} ({})", claim.promise(), models.join(", ")),
    };
    Claim::ALL.iter().map(|claim| (claim.to_string(), text(*claim))).collect()
}

/// Faults, the events that they can wait for, and scenarios.
fn nemeses() -> Rows {
    let kinds = Kind::ALL.map(|kind| (kind.usage(), format!("{} (needs: {})", kind.summary(), kind.needs())));
    let faults = Kind::ALL.into_iter().filter(|kind| kind.may_wait_for_event());
    let faults: Vec<&str> = faults.map(Kind::name).collect();
    let text = |event: Event| format!("when {} ({})", event.summary(), faults.join(", "));
    let events = Event::VARIANTS.iter().copied().map(|event| (format!("FAULT@{event}[:N]"), text(event)));
    let aims = [
        ("FAULT NODE", "only this node, role or leader: `kill n3`, `pause api|worker`, `kill db.leader`"),
        (
            "FAULT A -> B",
            "only these links: `partition api -> db`, `latency n1 <-> n2`, `lost-reply clients`",
        ),
        (
            "FAULT SIZE",
            "the length of an outage, a latency, or the largest jump of a clock: `kill db 8s`, `latency 200ms`, `clock 500ms`",
        ),
    ];
    let aims = aims.map(|(form, text)| (form.to_owned(), text.to_owned()));
    kinds.into_iter().chain(aims).chain(events).chain(scenarios()).collect()
}

/// The scenarios that come with shakedown, as faults.
pub(super) fn scenarios() -> impl Iterator<Item = (String, String)> {
    SHIPPED
        .iter()
        .map(|scenario| (format!("{}:{}", Kind::Scenario, scenario.name), scenario.summary().to_owned()))
}

pub(super) fn settings(target: Option<&dyn Target>) -> anyhow::Result<Rows> {
    let settings = target
        .and_then(|target| target.configuration().settings())
        .ok_or_else(|| usage("name a system that a file describes, as in `list settings redis-sentinel`"))?;
    Ok(settings.into_iter().map(|(name, about)| (name.to_owned(), about.to_owned())).collect())
}

/// The workloads that a target supports, and what it lacks for the others.
fn supported(target: &dyn Target) -> Rows {
    let row = |workload: &dyn Workload| {
        let missing = target.lacks(workload);
        let meant = target.workload_name(workload.name());
        let text = if meant != workload.name() {
            format!("for this system the same as {meant}")
        } else if missing.is_empty() {
            workload.description().to_owned()
        } else if target.properties().clients.declares_functions {
            needed_functions(workload, &missing)
        } else {
            let missing: Vec<&str> = missing.into_iter().map(Feature::name).collect();
            format!("not supported: {} offers no {}", target.name(), missing.join(" and no "))
        };
        (workload.name().to_owned(), text)
    };
    plan::own_workloads(target).iter().map(|workload| row(&**workload)).collect()
}

/// The functions that the client of a described system has to offer for a workload.
fn needed_functions(workload: &dyn Workload, missing: &[Feature]) -> String {
    let quoted = |features: &[Feature]| {
        let names = distinct(features.iter().flat_map(|feature| Functions::of(*feature)));
        names.into_iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
    };
    let compares_replicas = workload.requirements(0.0).replicas;
    if compares_replicas || missing.iter().any(|feature| Functions::of(*feature).is_empty()) {
        return match workload.native() {
            Some(native) => format!("the client would have to offer {}", quoted(&[native])),
            None => "only for targets that are part of shakedown".to_owned(),
        };
    }
    let native = workload.native().map(|native| format!("{}, or ", quoted(&[native])));
    format!("the client would have to offer {}{}", native.unwrap_or_default(), quoted(missing))
}
