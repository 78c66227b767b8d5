package clusterstate

import (
	"math"
	"net/http"
)

// Values of Error.Code that map to their own SQLSTATE.
const (
	// CodeKeyReferenced means that a foreign key references the key being dropped.
	CodeKeyReferenced = http.StatusFailedDependency
	// CodeNoUniqueKey means that the referenced columns are not a unique key.
	CodeNoUniqueKey = http.StatusExpectationFailed
	// CodeHeadMoved means that a conditional commit (IF HEAD) failed because a table that it writes
	// was changed after the commit that the client named.
	CodeHeadMoved = http.StatusPreconditionRequired
	// CodeKeysMayConflict means that a transaction on a temporal table may conflict with a
	// concurrent commit. The controller compares only hashes of the row keys, so it cannot be sure.
	// The caller can compare the actual keys and, if there is no conflict, retry based on the newer
	// commit.
	CodeKeysMayConflict = http.StatusTooEarly
	// CodeLockHeld means that another session holds a table lock that excludes writers. The caller
	// can wait for the lock and send the same commit again.
	CodeLockHeld = http.StatusNotAcceptable
	// CodeLayoutSwitching means that a table accepts no rows because a rewrite is about to switch it to
	// a new layout. See WritesBlockedUntil.
	CodeLayoutSwitching = http.StatusUpgradeRequired
	// CodeSumsDrifted means that concurrent commits have exceeded a pb.DriftLimit. The caller can check
	// its sums again and resend the commit.
	CodeSumsDrifted = http.StatusRequestedRangeNotSatisfiable
	// CodeTokenReused means that the commit's idempotency token was already used for a commit with
	// different changes.
	CodeTokenReused = http.StatusLocked
	// CodeDuplicateRequest means that a request with the same pb.RequestKey is already committed.
	CodeDuplicateRequest = http.StatusAlreadyReported
)

// MaxCommitKeys limits the number of row key hashes in a pb.CommitKeys, which are used to detect
// conflicts between transactions.
const MaxCommitKeys = 4096

// RollbackToEmpty is a special commit number: rolling a table back to it restores the empty state
// before the table's first commit.
const RollbackToEmpty = math.MaxUint64
