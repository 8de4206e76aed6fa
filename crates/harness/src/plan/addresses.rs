//! A cluster that runs already may serve others: a run says which addresses it loads and how much, and needs the consent of the
//! user for those of other machines.

use internal::text::count;
use targets::Node;

use super::Plan;
use crate::exit::usage;
use crate::store::redact;

/// Rejects a plan that loads other machines. The caller has asked the user for `--yes`, and has no connection yet.
pub fn check(plan: &Plan, has_consent: bool) -> anyhow::Result<()> {
    let listed = plan.nodes.iter().filter_map(Node::fixed_address);
    let remote: Vec<&str> = listed.filter(|address| !is_local(address)).collect();
    if let Some(addresses) = joined(plan).filter(|_| plan.commands.is_some() && !has_consent) {
        let why = "shakedown cannot keep commands to the keys of their run";
        return Err(usage(format!("{why}: add --yes if they may change any data at {addresses}")));
    }
    if has_consent || remote.is_empty() {
        return Ok(());
    }
    Err(usage(format!(
        "{} {} outside of this machine: add --yes if you may test there",
        shown(plan, &remote),
        if remote.len() == 1 { "is" } else { "are" }
    )))
}

/// Whether an address `HOST:PORT` is certainly that of this machine. Names are not looked up.
fn is_local(address: &str) -> bool {
    address.rsplit_once(':').is_some_and(|(host, _)| targets::access::is_local(host))
}

/// The addresses of the nodes that the run does not start, if there are any.
pub(crate) fn joined(plan: &Plan) -> Option<String> {
    let addresses: Vec<&str> = plan.nodes.iter().filter_map(Node::fixed_address).collect();
    (!addresses.is_empty()).then(|| shown(plan, &addresses))
}

/// Without those from the environment, because campaigns and CI systems store what a run prints.
fn shown(plan: &Plan, addresses: &[&str]) -> String {
    let secrets = plan.target.configuration().secrets();
    let nodes = plan.nodes.iter().filter_map(|node| Some((&node.id, node.fixed_address()?)));

    let shown = nodes.filter(|(_, address)| addresses.contains(address)).map(|(node, address)| {
        let is_secret = redact::text(address, &secrets) != address;
        if is_secret { format!("{node} (from the environment)") } else { address.to_owned() }
    });
    shown.collect::<Vec<_>>().join(", ")
}

/// The addresses that a run loads, and how much; `None` for a cluster that the run starts.
pub fn load(plan: &Plan) -> Option<String> {
    let addresses = joined(plan)?;
    let rate = match plan.rate {
        0.0 => "as many operations as possible".to_owned(),
        rate => format!("{rate} operations per second"),
    };
    let (load, extension) = (plan.load_time().as_secs_f64(), plan.extension().as_secs_f64());
    let longer = if extension > 0.0 { format!(", or up to {} s", load + extension) } else { String::new() };
    Some(format!(
        "{addresses} with {rate} by {} for {load} s{longer}",
        count(plan.concurrency as usize, "client")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::arguments::tests::{description, planned};

    /// The plan of a run with nodes at these addresses, or why there is none. Nothing is connected.
    fn plan_of(nodes: &str, options: &[&str]) -> Result<Plan, String> {
        let dir = tempfile::tempdir().unwrap();
        let file = description(dir.path(), &format!("nodes = [{nodes}]\n[fault.restart]\nstart = ['true']"));
        let words = [&[file.to_str().unwrap()], options].concat();
        let words: Vec<String> = words.into_iter().map(str::to_owned).collect();
        planned(&words).map_err(|error| error.to_string())
    }

    #[test]
    fn other_machines_need_consent() {
        let nodes = "'127.0.0.1:80', '192.0.2.1:80'";
        let refused = plan_of(nodes, &[]).unwrap_err();
        assert_eq!(refused, "192.0.2.1:80 is outside of this machine: add --yes if you may test there");
        let planned = plan_of(nodes, &["--yes", "--quorum=at-most", "--rate", "5", "--extend", "0"]).unwrap();
        let expected = "127.0.0.1:80, 192.0.2.1:80 with 5 operations per second by 6 clients for 30 s";
        assert_eq!(load(&planned).as_deref(), Some(expected));
        assert!(planned.schedule.iter().all(|fault| fault.kind == "custom:restart"));
    }

    #[test]
    fn faults_that_need_processes_of_the_run_are_rejected_with_the_reason() {
        for (options, reason) in [
            (["--faults", "kill"], "does not control its processes"),
            (["--faults", "partition n1"], "does not control its network"),
            (["--faults", "power"], "does not control its disks"),
            (["--faults", "clock"], "does not control its clocks"),
            (["--faults", "custom:reboot"], "has no [fault.reboot]; there are restart"),
            (["--net", "switch"], "it has no effect, because `kv` is an existing cluster"),
        ] {
            let error = plan_of("'127.0.0.1:80', '127.0.0.1:81'", &options).unwrap_err();
            assert!(error.contains(reason), "{error}");
        }
        assert_eq!(plan_of("'127.0.0.1:80'", &["--faults", "none"]).unwrap().schedule, []);
    }

    #[test]
    fn only_loopback_is_this_machine() {
        for local in ["127.0.0.1:80", "127.9.9.9:80", "[::1]:80", "[::ffff:127.0.0.1]:80", "localhost:80"] {
            assert!(is_local(local), "{local}");
        }
        for remote in
            ["192.0.2.1:80", "0.0.0.0:80", "[2001:db8::1]:80", "db.example:80", "localhost.example:80"]
        {
            assert!(!is_local(remote), "{remote}");
        }
    }
}
