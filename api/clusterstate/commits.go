package clusterstate

import (
	"crypto/sha256"
	"encoding/binary"
	"math"
	"net/http"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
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

// HashFormat is the format of commit hashes once every node has been upgraded.
const HashFormat = 2

// HashInput builds the input of a hash. docs/security/hash-format.md specifies the encoding.
type HashInput []byte

// Number appends an integer as eight big-endian bytes.
func (h *HashInput) Number(n uint64) { *h = binary.BigEndian.AppendUint64(*h, n) }

// Text appends a string after its length.
func (h *HashInput) Text(s string) {
	h.Number(uint64(len(s)))
	*h = append(*h, s...)
}

// Bytes appends bytes after their length.
func (h *HashInput) Bytes(b []byte) { h.Text(string(b)) }

// Sum returns the SHA-256 of the input.
func (h *HashInput) Sum() []byte {
	sum := sha256.Sum256(*h)
	return sum[:]
}

// CommitHash returns the SHA-256 of c chained to the previous commit's hash, which is nil for the
// first commit. The latest hash therefore authenticates the whole history. A chain can mix the two
// formats that docs/security/hash-format.md specifies.
func CommitHash(before []byte, c *pb.Commit) []byte {
	// The original hash format (1) ignores the fields Definitions and Remainders. Use the extended
	// format whenever either field is set, regardless of HashFormat. Otherwise the fields could be
	// added to an old commit without changing its hash.
	extended := c.GetHashFormat() != 0 || len(c.GetDefinitions()) > 0 ||
		slices.ContainsFunc(c.GetTables(), func(t *pb.TableCommit) bool { return len(t.GetRemoval().GetRemainders()) > 0 })
	var h HashInput
	if extended {
		h.Text("alluvium commit")
		h.Number(uint64(c.HashFormat))
	}
	h.Bytes(before)
	h.Number(c.GetNumber())
	h.Number(uint64(c.GetTimeMicros()))
	h.Number(c.GetIndex())
	h.Text(c.GetAuthor())
	h.Text(c.GetMessage())
	h.Text(c.GetToken())
	if extended {
		h.Number(flag(c.Streamed))
		h.Number(uint64(len(c.Definitions)))
		for _, d := range c.Definitions {
			h.Number(d.Commit)
			h.Number(uint64(d.Id))
			h.Text(d.Kind)
			h.Text(d.Name)
			h.Bytes(d.Body)
			h.Number(flag(d.Dropped))
		}
		h.Number(uint64(len(c.Tables)))
	}
	for _, t := range c.GetTables() {
		h.rowRange(t, extended)
	}
	return h.Sum()
}

func (h *HashInput) rowRange(t *pb.TableCommit, extended bool) {
	h.Number(uint64(t.GetTableId()))
	if extended {
		h.Number(uint64(schema.BucketOfSeq(t.GetFirstSeq())))
	}
	h.Number(t.GetFirstSeq())
	h.Number(t.GetEndSeq())
	h.Number(uint64(t.GetSchemaVersion()))
	h.Number(t.GetRollback())
	h.Number(uint64(len(t.GetBlocks())))
	for _, block := range t.GetBlocks() {
		h.Number(block.GetRows())
		h.Bytes(block.GetDigest())
	}
	r := t.GetRemoval()
	if extended {
		h.Number(flag(r != nil))
	}
	if r == nil {
		return
	}
	h.Number(r.Commit)
	h.Number(flag(r.HasValid)<<1 | flag(r.Erased))
	h.Number(uint64(r.Valid))
	h.Number(r.Rows)
	h.Bytes(r.Digest)
	h.Bytes(r.Rest)
	h.Number(r.End)
	if extended {
		h.Number(uint64(len(r.Remainders)))
		for _, x := range r.Remainders {
			h.Number(x.First)
			h.Number(x.Last)
			h.Bytes(x.Digest)
		}
	}
}

func flag(on bool) uint64 {
	if on {
		return 1
	}
	return 0
}
