//! What the doctor says of faults.

use std::process::Command;

use machine::doctor::examine;
use nemesis::Kind;

use crate::common::within;

#[tokio::test]
async fn doctor_knows_which_mechanisms_a_fault_needs() {
    let probes = within(examine(&|| Command::new("/bin/true"))).await;
    for (kind, expected) in [
        (Kind::Kill, &[][..]),
        (Kind::Pause, &["pause"]),
        (Kind::Clock, &["clock"]),
        (Kind::ClockMonotonic, &["clock"]),
        (Kind::Hold, &["sites"]),
        (Kind::Power, &["disks (FUSE)"]),
        (Kind::BitFlip, &["disks (FUSE)"]),
        (Kind::Packet, &["network namespaces (switch)"]),
    ] {
        let needed = probes.iter().filter(|probe| kind.needs_mechanism(probe.purpose));
        assert_eq!(Vec::from_iter(needed.map(|probe| probe.mechanism)), expected, "{kind}");
    }
}
