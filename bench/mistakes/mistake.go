package main

// mistake is the number of a setting in mistakes.toml, which describes it and names its source.
type mistake uint

const (
	none mistake = iota

	// State machine.
	skipsOwnEntry
	clockInApply
	comparesBeforeLog

	// Snapshots and restore.
	restoreMerges
	restoreKeepsCache
	snapshotInPlace

	// Log and vote stores.
	voteNotSynced
	keepsTornTail
	staleEntryCache

	// Reads.
	readsBeforeReplay
	readsUnverified

	// Retries and error mapping.
	unknownAsRefused
	retriesUnknown

	// Membership.
	seedBootstraps
	recoversAtStart

	// Sizes, counts, encodings and leaks.
	scannerLimit
	keyLengthInByte
	firstPageOnly
	decodesEachChunk
	omitsEmptyValues
	leaksSlots

	// Recovery.
	awaitsLostReply
	receivedNotSynced
	oldLogAfterSnapshot
	truncatesInMemory
	repairsInPlace
	forgetsVote

	lastMistake = forgetsVote
)
