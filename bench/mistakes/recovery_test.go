package main

import (
	"fmt"
	"testing"
)

func TestUndisturbedRecoveryIsRightWithRecoveryMistakes(t *testing.T) {
	for m := awaitsLostReply; m <= forgetsVote; m++ {
		t.Run(fmt.Sprintf("m%02d/snapshot", m), expect(catchUpBySnapshot(newValue), m, newValue))
		t.Run(fmt.Sprintf("m%02d/conflict", m), expect(discardUncommittedWrite("n1"), m, oldValue+oldValue))
		t.Run(fmt.Sprintf("m%02d/start", m), expect(restartTwiceAfterTornWrite, m, newValue))
	}
}

// leaveThirdBehind isolates n3 until it needs a snapshot.
func leaveThirdBehind(c *cluster) {
	c.settleWith(rules{isolated: "n3"})
	c.compact("n1")
	settle()
}

func cutSnapshotTransfer(c *cluster) string {
	leaveThirdBehind(c)
	c.settleWith(rules{cutsSnapshots: true})
	settle()

	c.settleWith(rules{})
	if c.stores["n3"].node.AppliedIndex() < c.stores["n1"].node.AppliedIndex() {
		return "behind"
	}
	return "caught up"
}

func losePowerAfterReceivedSnapshot(c *cluster) string {
	leaveThirdBehind(c)
	c.write("n1", "old")
	c.settleWith(rules{})
	c.stop("n3")
	c.disks["n3"].losePower()

	if err := c.tryStart("n3", false); err != nil {
		return err.Error()
	}
	c.transfer("n1", "n3")
	return c.read("n3")
}

func crashBetweenSnapshotAndEntries(c *cluster) string {
	// The leader would replace entries of an earlier term, so they have to leave the log of n3.
	c.compact("n1")
	settle()

	leaveThirdBehind(c)
	c.write("n1", "new")
	c.settleWith(rules{losesEntries: true})
	c.stop("n3")
	c.start("n3")

	c.transfer("n1", "n3")
	return c.read("n3")
}

func crashAfterTruncation(c *cluster) string {
	c.setRules(rules{candidate: "n2", isolated: "n1"})
	c.ask("n1", "PUT /kv/k", newValue)
	settle()
	c.require("n2", "GET /kv/k", "")

	c.settleWith(rules{})
	c.stop("n1")
	c.start("n1")
	return readAtSecondAndFirst(c)
}

func crashDuringStart(c *cluster) string {
	// The first half of the log has to include the members.
	for range 10 {
		c.write("n1", "old")
	}
	c.settleWith(rules{})
	c.setRules(rules{isolated: "n3"})
	c.write("n1", "new")
	c.stop("n1", "n2")

	// This start of n2 ends in its first write.
	openLogStore(c.disks["n2"], c.mistake)
	c.disks["n2"] = c.disks["n2"].midWrite
	c.start("n2")

	// n3 can win only if n2 has lost the write.
	c.settleWith(rules{candidate: "n3", isolated: "n1"})
	if response := c.read("n3"); response != "421" {
		return response
	}
	c.settleWith(rules{candidate: "n2", isolated: "n1"})
	return c.read("n2")
}

func crashAfterVote(c *cluster) string {
	// With an entry of the new term, n3 would refuse n1 because of its log.
	c.settleWith(rules{candidate: "n2", isolated: "n1", losesEntries: true})
	firstTerm := c.leaderTerm("n2")

	c.stop("n3")
	c.setRules(rules{candidate: "n1", isolated: "n2"})
	c.start("n3")
	settle()

	if c.leaderTerm("n1") == firstTerm {
		return "same term"
	}
	return "different terms"
}
