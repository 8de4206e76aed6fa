package main

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

const (
	oldValue = `{"value":"old"}`
	newValue = `{"value":"new"}`
	noValue  = `{"value":null}`
	oldToNew = `{"value":"new","expected":"old"}`
)

// cases has a scenario for each mistake, and what a client sees without and with the mistake.
var cases = map[mistake]struct {
	scenario     func(*cluster) string
	right, wrong string
}{
	skipsOwnEntry:     {commitAfterLostLeadership, "500 " + newValue + newValue, "500 " + newValue + oldValue},
	clockInApply:      {catchUpLate, newValue, oldValue},
	comparesBeforeLog: {askBeforeReplay("PUT /kv/k", oldToNew), `{"previous":"old"}`, `{"previous":null}`},
	restoreMerges:     {catchUpBySnapshot(noValue), noValue, oldValue},
	restoreKeepsCache: {catchUpBySnapshot(newValue), newValue, oldValue},
	snapshotInPlace:   {crashDuringSnapshot, oldValue, "the snapshot is damaged"},
	voteNotSynced:     {returnLateAfterPowerFailure, newValue, oldValue},
	keepsTornTail:     {restartTwiceAfterTornWrite, newValue, oldValue},
	staleEntryCache:   {discardUncommittedWrite(), oldValue + oldValue, oldValue + newValue},
	readsBeforeReplay: {askBeforeReplay("GET /kv/k", ""), oldValue, noValue},
	readsUnverified:   {readAtDeposedLeader, "503", oldValue},
	unknownAsRefused:  {commitAfterLostLeadership, "500 " + newValue + newValue, "421 " + newValue + newValue},
	retriesUnknown:    {commitAfterLostLeadership, "500 " + newValue + newValue, `{"previous":"new"} ` + newValue + newValue},
	seedBootstraps:    {replaceFirstNode, "421", noValue},
	recoversAtStart:   {discardUncommittedWrite("n1"), oldValue + oldValue, oldValue + newValue},
	scannerLimit:      {restartAfterLargeValue, newValue, oldValue},
	keyLengthInByte:   {restoreEntry(strings.Repeat("k", 300), "v"), "intact", "absent"},
	firstPageOnly:     {restoreManyKeys, oldValue, noValue},
	decodesEachChunk:  {restoreEntry("k", strings.Repeat("€", chunkBytes)), "intact", "changed"},
	omitsEmptyValues:  {restoreEntry("k", ""), "intact", "absent"},
	leaksSlots:        {loseLeadershipRepeatedly, `{"previous":"old"}`, "503"},

	awaitsLostReply:     {cutSnapshotTransfer, "caught up", "behind"},
	receivedNotSynced:   {losePowerAfterReceivedSnapshot, oldValue, "the snapshot is damaged"},
	oldLogAfterSnapshot: {crashBetweenSnapshotAndEntries, newValue, oldValue},
	truncatesInMemory:   {crashAfterTruncation, oldValue + oldValue, oldValue + newValue},
	repairsInPlace:      {crashDuringStart, newValue, oldValue},
	forgetsVote:         {crashAfterVote, "different terms", "same term"},
}

func TestResponsesAreWrongOnlyWithTheMistake(t *testing.T) {
	for m := none + 1; m <= lastMistake; m++ {
		directed, exists := cases[m]
		if !exists {
			t.Fatalf("mistake %d has no scenario", m)
		}

		t.Run(fmt.Sprintf("m%02d/without", m), expect(directed.scenario, none, directed.right))
		t.Run(fmt.Sprintf("m%02d/with", m), expect(directed.scenario, m, directed.wrong))
	}
}

func expect(scenario func(*cluster) string, m mistake, want string) func(*testing.T) {
	return func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			if got := scenario(newCluster(t, m)); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		})
	}
}

// readAtSecondAndFirst reads at the leader n2, and again when n1 leads.
func readAtSecondAndFirst(c *cluster) string {
	before := c.read("n2")
	c.transfer("n2", "n1")
	return before + c.read("n1")
}

func commitAfterLostLeadership(c *cluster) string {
	c.setRules(rules{losesReplies: true})
	response := c.askLater("n1", "PUT /kv/k", oldToNew)
	time.Sleep(3 * electionTimeout)

	c.settleWith(rules{candidate: "n2"})
	return <-response + " " + readAtSecondAndFirst(c)
}

func discardUncommittedWrite(restarted ...string) func(*cluster) string {
	return func(c *cluster) string {
		c.setRules(rules{candidate: "n2", isolated: "n1"})
		c.ask("n1", "PUT /kv/k", newValue)

		c.stop(restarted...)
		c.start(restarted...)
		settle()
		return readAtSecondAndFirst(c)
	}
}

func catchUpLate(c *cluster) string {
	c.setRules(rules{isolated: "n3"})
	c.write("n1", "new")
	time.Sleep(2 * requestLifetime)

	c.transfer("n1", "n3")
	return c.read("n3")
}

func catchUpBySnapshot(missedWrite string) func(*cluster) string {
	return func(c *cluster) string {
		c.require("n1", "GET /kv/k", "")
		c.settleWith(rules{candidate: "n2", isolated: "n1"})

		c.require("n2", "PUT /kv/k", missedWrite)
		c.compact("n2")

		c.transfer("n2", "n1")
		return c.read("n1")
	}
}

func askBeforeReplay(line, body string) func(*cluster) string {
	return func(c *cluster) string {
		c.stop(allNodes...)
		c.start(allNodes...)
		c.settleWith(rules{candidate: "n1", losesEntries: true})

		response := c.askLater("n1", line, body)
		c.settleWith(rules{})
		return <-response
	}
}

func crashDuringSnapshot(c *cluster) string {
	c.require("n3", "POST /snapshot", "")
	c.require("n3", "POST /snapshot", "")
	c.stop("n3")
	c.disks["n3"] = c.disks["n3"].midWrite

	if err := c.tryStart("n3", false); err != nil {
		return err.Error()
	}
	c.transfer("n1", "n3")
	return c.read("n3")
}

func returnLateAfterPowerFailure(c *cluster) string {
	c.stop(allNodes...)
	c.disks["n1"].losePower()
	c.disks["n2"].losePower()

	c.start("n1", "n2")
	settle()
	c.write("n1", "new")

	// n3 lacks that write, and can win only if it was made in a lower term than the one before it.
	c.stop("n1")
	c.start("n3")
	c.settleWith(rules{candidate: "n3"})
	if c.stores["n3"].node.State() == raft.Leader {
		return c.read("n3")
	}

	c.settleWith(rules{candidate: "n2"})
	return c.read("n2")
}

func restartTwiceAfterTornWrite(c *cluster) string {
	// The torn entry is the barrier of this read, so no acknowledged write is lost with it.
	c.require("n1", "GET /kv/k", "")
	c.stop(allNodes...)
	for id, disk := range c.disks {
		c.disks[id] = disk.midWrite
	}

	c.start(allNodes...)
	settle()
	c.write("n1", "new")

	c.restartAll()
	return c.read("n1")
}

func readAtDeposedLeader(c *cluster) string {
	c.require("n1", "GET /kv/k", "")
	c.setRules(rules{candidate: "n2", isolated: "n1"})
	c.askLater("n1", "PUT /leader/n2/n2:7000", "")

	c.write("n2", "new")
	return c.read("n1")
}

func replaceFirstNode(c *cluster) string {
	c.transfer("n1", "n2")
	c.require("n2", "DELETE /members/n1", "")
	c.stop("n1")
	settle()

	c.disks["n1"] = newMemoryDisk()
	c.start("n1")
	settle()
	return c.read("n1")
}

func restartAfterLargeValue(c *cluster) string {
	c.require("n1", "PUT /kv/large", valueOf(strings.Repeat("v", 64<<10)))
	c.write("n1", "new")
	c.restartAll()
	return c.read("n1")
}

// restoreEntry says what has become of an entry after a restart from a snapshot.
func restoreEntry(key, value string) func(*cluster) string {
	return func(c *cluster) string {
		path := "/kv/" + url.PathEscape(key)
		c.require("n1", "PUT "+path, valueOf(value))
		c.require("n1", "POST /snapshot", "")
		c.restartAll()

		switch c.ask("n1", "GET "+path, "") {
		case valueOf(value):
			return "intact"
		case noValue:
			return "absent"
		default:
			return "changed"
		}
	}
}

func restoreManyKeys(c *cluster) string {
	for i := range keysPerPage {
		c.require("n1", fmt.Sprintf("PUT /kv/%d", i), newValue)
	}
	c.require("n1", "POST /snapshot", "")
	c.restartAll()
	return c.read("n1")
}

func loseLeadershipRepeatedly(c *cluster) string {
	const clients = 10
	for range maxPendingWrites / clients {
		c.setRules(rules{isolated: "n1"})
		for range clients {
			c.askLater("n1", "PUT /kv/other", newValue)
		}
		settle()
		c.settleWith(rules{candidate: "n1"})
	}
	return c.ask("n1", "PUT /kv/k", newValue)
}
