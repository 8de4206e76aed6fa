//! Messages about misspelled names: they suggest the closest known name instead of listing all.

use checker::Claim;
use history::Format;
pub(crate) use internal::spelling::instead;
pub use internal::spelling::unknown;
use workloads::Workload;

pub fn workload(name: &str) -> Result<Box<dyn Workload>, String> {
    let known: Vec<&str> = workloads::all().iter().map(|workload| workload.name()).collect();
    workloads::find(name).ok_or_else(|| unknown("workload", name, &known, Some("workloads")))
}

pub(crate) fn claim(name: &str) -> Result<Claim, String> {
    name.parse()
        .map_err(|_| unknown("consistency level", name, &Claim::ALL.map(Claim::name), Some("consistency")))
}

pub(crate) fn format(name: &str) -> Result<Format, String> {
    name.parse().map_err(|_| unknown("format", name, &Format::ALL.map(Format::name), None))
}
