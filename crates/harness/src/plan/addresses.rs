//! A run needs the consent of the user wherever it may reach another machine: at the addresses of an existing cluster, and at the
//! fixed addresses of a Compose file. An existing cluster may serve others, so a run also says which addresses it loads and how much.

use anyhow::Context;
use internal::cluster::HostAddress;
use internal::text::count;
use machine::links::vacant_subnets;
use nemesis::Kind;
use targets::Node;
use targets::system::is_description;

use super::Plan;
use crate::exit::usage;
use crate::store::redact;

/// Rejects a plan that loads other machines. The caller has asked the user for `--yes`, and has no connection yet.
pub fn check(plan: &Plan, has_consent: bool) -> anyhow::Result<()> {
    check_compose(plan, has_consent)?;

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

/// Rejects a plan in which a program on the machine could follow a fixed address to a real host.
pub(super) fn check_compose(plan: &Plan, has_consent: bool) -> anyhow::Result<()> {
    if has_consent || !may_have_fixed(plan) {
        return Ok(());
    }

    // The nodes keep the addresses of a baseline. What is wrong with that build is reported when it is needed.
    let baseline = plan.options.baseline.as_deref().filter(|build| is_description(build));
    let baseline = baseline.and_then(|build| plan.other_build(build, "--baseline").ok());
    let mut nodes = [plan.nodes.clone(), plan.target.jobs()].concat();
    let mut programs = plan.target.configuration().programs_on_machine();
    if let Some(baseline) = &baseline {
        nodes.extend(baseline.nodes_and_jobs());
        programs.extend(baseline.target.configuration().programs_on_machine());
    }
    programs.extend(plan.has_faults(|kind| kind == Kind::Command).then_some("the commands of faults"));

    let services = nodes.iter().filter_map(Node::container).map(|container| &container.service);
    let fixed = Vec::from_iter(services.flat_map(|service| &service.addresses).copied());
    if fixed.is_empty() || programs.is_empty() {
        return Ok(());
    }

    let vacant = vacant_subnets().context("cannot read the routes of this machine")?;
    refusal(&fixed, &vacant, &internal::lists::distinct(programs)).map_or(Ok(()), |text| Err(usage(text)))
}

/// All hosts of a run get addresses in the subnet of each fixed one, so that whole subnet has to be vacant.
fn refusal(fixed: &[HostAddress], vacant: &[HostAddress], programs: &[&str]) -> Option<String> {
    let exposed = fixed.iter().find(|address| !vacant.iter().any(|subnet| subnet.contains(**address)))?;
    let repair =
        vacant.first().map(|subnet| format!("move its subnet into {}/{}, or ", subnet.ip, subnet.prefix));

    Some(format!(
        "the Compose file has the fixed address {}. Outside the run it may be that of a real host, which {} could reach from this \
         machine: {}add --yes if no such program connects to an address that a node tells it",
        exposed.ip,
        programs.join(" and "),
        repair.unwrap_or_default()
    ))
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

/// Whether the Compose file of a plan or of its baseline may have fixed addresses.
pub(super) fn may_have_fixed(plan: &Plan) -> bool {
    let jobs = plan.target.jobs();
    let mut containers = plan.nodes.iter().chain(&jobs).filter_map(Node::container);
    containers.any(|container| !container.service.addresses.is_empty() || plan.options.baseline.is_some())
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
    fn fixed_addresses_need_consent_unless_their_whole_subnet_is_vacant() {
        let address = |ip: [u8; 4], prefix| HostAddress { ip: ip.into(), prefix };
        let vacant = [address([198, 51, 100, 0], 24)];
        let refusal =
            |fixed| refusal(&[address([198, 51, 100, 9], 28), fixed], &vacant, &["the client program"]);

        assert_eq!(refusal(address([198, 51, 100, 20], 24)), None);
        assert!(refusal(address([198, 51, 100, 20], 16)).is_some());
        expect_test::expect!["the Compose file has the fixed address 172.28.0.2. Outside the run it may be that of a real host, which the client program could reach from this machine: move its subnet into 198.51.100.0/24, or add --yes if no such program connects to an address that a node tells it"]
            .assert_eq(&refusal(address([172, 28, 0, 2], 24)).unwrap());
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
