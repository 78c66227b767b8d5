package clusterstate

import (
	"crypto/sha256"
	"encoding/binary"
	"math"
	"net/http"

	"github.com/alluviumdb/alluvium/api/pb"
)

// Values of Error.Code that map to their own SQLSTATE.
const (
	// CodeKeyReferenced means that a foreign key references the key being dropped.
	CodeKeyReferenced = http.StatusFailedDependency
	// CodeNoUniqueKey means that the referenced columns are not a unique key.
	CodeNoUniqueKey = http.StatusExpectationFailed
	// CodeHeadMoved means that an IF HEAD condition failed.
	CodeHeadMoved = http.StatusPreconditionRequired
	// CodeKeysMayConflict means that key hashes could not rule out a conflict on a temporal table.
	// The proposer can compare the keys themselves, and propose again with a later base commit.
	CodeKeysMayConflict = http.StatusTooEarly
	// CodeTokenReused means that a different commit has the same idempotency token.
	CodeTokenReused = http.StatusLocked
	// CodeDuplicateRequest means that a request with the same pb.RequestKey is already committed.
	CodeDuplicateRequest = http.StatusAlreadyReported
)

// MaxCommitKeys is the maximum number of hashes in a pb.CommitKeys.
const MaxCommitKeys = 4096

// RollbackToEmpty is the rollback target that precedes all commits.
const RollbackToEmpty = math.MaxUint64

// CommitHash returns the SHA-256 of c chained to the previous commit's hash, which is nil for the
// first commit. The latest hash therefore authenticates the whole history.
func CommitHash(before []byte, c *pb.Commit) []byte {
	var b []byte
	number := func(n uint64) { b = binary.BigEndian.AppendUint64(b, n) }
	text := func(s string) { number(uint64(len(s))); b = append(b, s...) }
	text(string(before))
	number(c.GetNumber())
	number(uint64(c.GetTimeMicros()))
	number(c.GetIndex())
	text(c.GetAuthor())
	text(c.GetMessage())
	text(c.GetToken())
	for _, t := range c.GetTables() {
		number(uint64(t.GetTableId()))
		number(t.GetFirstSeq())
		number(t.GetEndSeq())
		number(uint64(t.GetSchemaVersion()))
		number(t.GetRollback())
		number(uint64(len(t.GetBlocks())))
		for _, block := range t.GetBlocks() {
			number(block.GetRows())
			text(string(block.GetDigest()))
		}
		if r := t.GetRemoval(); r != nil {
			number(r.Commit)
			number(flag(r.HasValid)<<1 | flag(r.Erased))
			number(uint64(r.Valid))
			number(r.Rows)
			text(string(r.Digest))
			text(string(r.Rest))
			number(r.End)
		}
	}
	sum := sha256.Sum256(b)
	return sum[:]
}

func flag(on bool) uint64 {
	if on {
		return 1
	}
	return 0
}
