//! Faults that wait for the answer to a client's write.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use history::FaultPhase::*;
use history::{NodeId, Process, RunEvent};
use machine::links::ANY_PORT;
use machine::operations::OpenOperations;
use nemesis::Kind;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::ASK;
use crate::common::{n, within};
use crate::scene::*;

/// A client of one node, through the links.
struct Client {
    home: NodeId,
    node: SocketAddr,
    operations: OpenOperations,
}

impl Client {
    async fn of(scene: &Scene, node: usize) -> Self {
        let upstream = scene.upstreams[&n(node)];
        let address = scene.links.listen_clients(ANY_PORT, &n(node), upstream).await.unwrap();
        Self { home: n(node), node: address, operations: scene.links.operations().clone() }
    }

    /// Performs an operation; returns whether it was answered.
    async fn perform(&self, process: u32, writes: bool) -> bool {
        let operation = self.operations.begin(Process(process), &self.home, writes);
        let asked = async {
            let mut stream = TcpStream::connect(self.node).await?;
            stream.write_all(&[ASK]).await?;
            stream.read_exact(&mut [0]).await
        };
        let answered = within(asked).await.is_ok();
        operation.end(answered);
        answered
    }

    /// Performs operations until a run is over. All must be answered.
    async fn perform_during(&self, run: &Run, process: u32, writes: bool) {
        while !run.is_finished() {
            assert!(self.perform(process, writes).await);
        }
    }
}

/// Ends a run when its fault has ended nodes and their connections; returns its events.
async fn end_after_exits(scene: &mut Scene, run: Run) -> Vec<RunEvent> {
    scene.has_reached(0, Verified).await;
    scene.meets(Kind::Kill, &BTreeMap::new()).await;
    scene.end_whole_life(run).await
}

/// The event that was held, with its node, its number and the processes whose writes it acknowledged.
fn held(events: &[RunEvent]) -> Vec<(String, u32, Vec<Process>)> {
    let held = |event: &RunEvent| match event {
        RunEvent::Held { time, since, node, number, acknowledged, .. } => {
            assert!(since < time);
            Some((node.to_string(), *number, acknowledged.clone()))
        }
        _ => None,
    };
    events.iter().filter_map(held).collect()
}

#[tokio::test]
async fn answer_arrives_after_its_node_was_killed() {
    let mut scene = Scene::new().await;
    let client = Client::of(&scene, 1).await;
    let run = scene.run(&[for_ever("kill@acked:2", "leader")]);
    let before = scene.processes.identity(&n(1));
    let mut answered = 0;
    within(async {
        while scene.processes.identity(&n(1)) == before {
            answered += u32::from(client.perform(7, true).await);
        }
    })
    .await;
    // The first shows that the node accepts writes, and the third was held and arrived.
    assert!(answered >= 3, "{answered}");
    let events = end_after_exits(&mut scene, run).await;
    assert_eq!(details(&events, Injected), ["leader: nodes n1"]);
    assert_eq!(held(&events), [("n1".to_owned(), 2, vec![Process(7)])]);
    let effect = details(&events, Effect).remove(0);
    assert!(effect.starts_with("1 write ended ok after it; "), "{effect}");
}

#[tokio::test]
async fn reads_are_no_acknowledgements() {
    let mut scene = Scene::new().await;
    let client = Client::of(&scene, 1).await;
    let run = scene.run(&[for_long("kill@acked", "all")]);
    client.perform_during(&run, 1, false).await;
    assert_eq!(scene.phase(0, Skipped).await, "kill@acked all: the event did not come in time");
}

#[tokio::test]
async fn control_only_holds_the_answer() {
    let mut scene = Scene::new().await;
    let client = Client::of(&scene, 2).await;
    let before = scene.processes.identity(&n(2));
    let run = scene.run(&[for_ever("hold@acked", "all")]);
    within(async {
        while !phases(scene.host.all_events(), 0).contains(&Verified) {
            assert!(client.perform(3, true).await);
        }
    })
    .await;
    let events = scene.end_whole_life(run).await;
    assert_eq!(scene.processes.identity(&n(2)), before);
    assert_eq!(held(&events), [("n2".to_owned(), 1, vec![Process(3)])]);
}

#[tokio::test]
async fn majority_loses_power_before_the_answer_arrives() {
    let Some(mut scene) = Scene::with_disks().await else { return };
    let client = Client::of(&scene, 3).await;
    // Two writes must be answered within the search, which lasts half an election timeout.
    scene.system().election_timeout = Some(3 * A_LONG_WHILE);
    let run = scene.run(&[for_ever("power@acked", "all")]);
    let has_power = |scene: &Scene| (1..=NODES).all(|i| scene.processes.identity(&n(i)).is_some());
    within(async {
        while has_power(&scene) {
            client.perform(5, true).await;
        }
    })
    .await;
    scene.system().election_timeout = None;
    let events = end_after_exits(&mut scene, run).await;
    assert_eq!(held(&events), [("n3".to_owned(), 1, vec![Process(5)])]);
}

#[tokio::test]
async fn power_fails_after_the_only_write_that_succeeds_without_fsyncs() {
    let Some(mut scene) = Scene::with_disks().await else { return };
    let client = Client::of(&scene, 3).await;
    // The search begins as soon as the leader is known, and lasts half an election timeout.
    scene.system().election_timeout = Some(3 * A_LONG_WHILE);
    let election = scene.election.lock().await;
    let run = scene.run(&[for_ever("power@acked", "all")]);
    while scene.system().asked == 0 {
        assert!(client.perform(5, true).await);
    }
    drop(election);
    drop(scene.election.lock().await);
    assert!(client.perform(5, true).await);
    scene.system().election_timeout = None;
    let events = end_after_exits(&mut scene, run).await;
    assert_eq!(held(&events), [("n3".to_owned(), 1, Vec::new())]);
    let effect = details(&events, Effect).remove(0);
    assert!(effect.starts_with("1 write ended ok while fsyncs were held"), "{effect}");
}

#[tokio::test]
async fn quorum_option_applies_to_faults_at_events() {
    let mut scene = Scene::new().await;
    let client = Client::of(&scene, 1).await;
    let run = scene.run_with(&[for_long("kill@acked", "majority")], KEEP_QUORUM);
    client.perform_during(&run, 1, true).await;
    scene.reports(0, Skipped, "no majority would be left beside majority: nodes n").await;
}

#[tokio::test]
async fn step_of_a_scenario_tells_what_was_held() {
    let mut scene = Scene::new().await;
    let client = Client::of(&scene, 1).await;
    let run = scene.run(&[scenario("wait leader as L; isolate L; wait acked as M; isolate M", FOR_EVER)]);
    client.perform_during(&run, 1, true).await;
    let step = details(&scene.host.unread(), Acted).remove(1);
    assert!(step.contains("; the answer of n1 to a client was held for "), "{step}");
}
