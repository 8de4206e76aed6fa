//! Leader and members of the cluster: all clients ask, and none writes.
//!
//! Made for the fault `membership`, which changes the members, together with faults that change the leader. A node reports the
//! leader that it believes in, right or wrong: two reports with different leaders of one term prove that the term had two.
//! Members are read linearizably: the answer must contain every change that was committed before the question.

use checker::{Budget, CheckError, Finding, membership, membership_under};

use crate::evidence::LEADER_NAMED;
use crate::old_data::Stored;
use crate::workload::Run;
use crate::{Feature, Properties, Request, Rng, Template, Workload};

/// The share of operations that ask for the leader, in percent. The others ask for the members.
const LEADER_PERCENT: u64 = 60;

pub(crate) struct Membership;

impl Workload for Membership {
    fn properties(&self) -> Properties {
        Properties {
            name: "membership",
            description: "ask every node for the leader and the members; one leader per term, one order of membership changes",
            details: "Clients do not write, so combine it with faults that change members and leaders, as \
                      in `--faults membership,kill`.",
            needs: &[Feature::Members],
            default_rate: 200.0,
            checks: &[membership],
            functions: &[("leader", 100), ("members", 30)],
            evidence: &[LEADER_NAMED],
            readers: &["leader", "members"],
            writers: &[],
            stored: Stored::Nothing,
            ..Properties::default()
        }
    }

    fn template(&self, seed: u64, worker: u32, _workers: u32, i: u64) -> Template {
        let asks_for_leader = Rng::of(seed, worker, i).below(100) < LEADER_PERCENT;
        if asks_for_leader { Request::Leader.into() } else { Request::Members.into() }
    }

    fn final_templates(&self, _used: u64) -> Vec<Template> {
        vec![Request::Leader.into(), Request::Members.into()]
    }

    fn check_run(&self, run: &Run<'_>, budget: &Budget) -> Result<Vec<Finding>, CheckError> {
        let mut findings = run.availability(&[], budget)?;
        findings.push(membership_under(run.events, run.history, budget)?);
        Ok(findings)
    }
}
