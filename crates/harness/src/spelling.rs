//! Messages about misspelled names: they suggest the closest known name instead of listing all.

use checker::Claim;
use history::Format;
pub(crate) use internal::spelling::instead;
pub use internal::spelling::unknown;
use workloads::Workload;

/// Faults, and what other tools call them. By spelling alone, `crash` would be closest to `crash-loop`.
const FAULT_SYNONYMS: [(&str, &[&str]); 7] = [
    ("kill", &["crash", "sigkill", "kill-9", "pod-kill"]),
    ("pause", &["freeze", "hang", "suspend", "sigstop"]),
    ("term", &["shutdown", "sigterm"]),
    ("partition", &["network", "split", "netsplit", "split-brain", "isolate", "isolation", "disconnect"]),
    ("latency", &["delay", "lag", "slow-network"]),
    ("power", &["power-loss", "power-off", "poweroff", "power-failure"]),
    ("clock", &["skew", "drift", "time", "clock-skew", "clock-drift"]),
];

/// The message about an unknown fault.
pub(crate) fn unknown_fault(name: &str, known: &[&str]) -> String {
    let lower = name.to_lowercase();
    let meant =
        FAULT_SYNONYMS.iter().find(|(fault, names)| known.contains(fault) && names.contains(&&*lower));
    match meant {
        Some((fault, _)) => format!("unknown fault `{name}`; did you mean `{fault}`?"),
        None => unknown("fault", name, known, Some("faults")),
    }
}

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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::parse_nemeses;

    #[test]
    fn other_name_of_a_fault_suggests_ours() {
        for (fault, names) in FAULT_SYNONYMS {
            for name in names {
                let error = parse_nemeses(&[(*name).to_owned()]).unwrap_err().to_string();
                assert_eq!(error, format!("unknown fault `{name}`; did you mean `{fault}`?"));
            }
        }
    }
}
