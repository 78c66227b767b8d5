package clusterstate

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// commitHashTag starts the input of every commit hash. It names the version of the hash format.
const commitHashTag = "alluvium commit 2"

// importHashTag replaces commitHashTag in a commit that imports history.
const importHashTag = "alluvium imported commit 2"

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

// CommitHash returns the leaf hash of c in the Merkle tree of all commits (see CommitTree).
// docs/security/hash-format.md specifies the format.
func CommitHash(c *pb.Commit) []byte {
	h := make(HashInput, 0, 512) // enough for a typical commit
	if c.GetImportedMicros() == 0 {
		h.Text(commitHashTag)
	} else {
		h.Text(importHashTag)
		h.Number(uint64(c.ImportedMicros))
	}
	h.Number(c.GetNumber())
	h.Number(uint64(c.GetTimeMicros()))
	h.Number(c.GetIndex())
	h.Text(c.GetAuthor())
	h.Text(c.GetMessage())
	h.Text(c.GetToken())
	h.Number(flag(c.GetStreamed()))
	h.Number(uint64(len(c.GetDefinitions())))
	for _, d := range c.GetDefinitions() {
		h.definition(d)
	}
	h.Number(uint64(len(c.GetTables())))
	for _, t := range c.GetTables() {
		h.rowRange(t)
	}
	return hasher.HashLeaf(h)
}

func (h *HashInput) definition(d *pb.Definition) {
	h.Number(d.Commit)
	h.Number(uint64(d.Id))
	h.Text(d.Kind)
	h.Text(d.Name)
	h.Bytes(d.Body)
	h.Number(flag(d.Dropped))
	h.Text(d.Payer)
}

func (h *HashInput) rowRange(t *pb.TableCommit) {
	h.Number(uint64(t.GetTableId()))
	h.Number(uint64(schema.BucketOfSeq(t.GetFirstSeq())))
	h.Number(t.GetFirstSeq())
	h.Number(t.GetEndSeq())
	h.Number(uint64(t.GetSchemaVersion()))
	h.Number(t.GetRollback())
	h.Number(uint64(len(t.GetBlocks())))
	for _, block := range t.GetBlocks() {
		h.Number(block.GetRows())
		h.Number(uint64(block.GetSchemaVersion()))
		h.Bytes(block.GetDigest())
	}
	h.Number(flag(t.GetRewrite() != nil)<<1 | flag(t.GetRemoval() != nil))
	h.removal(t.GetRemoval())
	h.removal(t.GetRewrite())
}

func (h *HashInput) removal(r *pb.Removal) {
	if r == nil {
		return
	}
	h.Number(r.Commit)
	h.Number(flag(r.HasValid)<<1 | flag(r.Erased))
	h.Number(uint64(r.Valid))
	h.Bytes(r.Pins)
	h.Bytes(r.PartialPins)
	h.Number(r.Rows)
	h.Bytes(r.Digest)
	h.Bytes(r.Rest)
	h.Number(r.End)
	h.Number(uint64(len(r.Remainders)))
	for _, x := range r.Remainders {
		h.Number(x.First)
		h.Number(x.Last)
		h.Bytes(x.Digest)
	}
}

// DigestDefinitions extends the digest of all earlier changes to definitions, which is nil at first.
func DigestDefinitions(digest []byte, changes ...*pb.Definition) []byte {
	var h HashInput
	for _, d := range changes {
		h.Bytes(digest)
		h.definition(d)
		digest, h = h.Sum(), h[:0]
	}
	return digest
}

// PinDigests hashes the pins that retain all rows and, separately, those that retain only the rows of a
// legal hold. A clone inherits only the former. The digest of no pins is nil.
func PinDigests(pins []*pb.Pin) (whole, partial []byte) {
	for _, p := range pins {
		digest := &whole
		if p.Hold != 0 {
			digest = &partial
		}
		var h HashInput
		h.Bytes(*digest)
		h.Number(p.From)
		h.Number(p.To)
		h.Number(flag(p.HasValid))
		h.Number(uint64(p.Valid))
		h.Number(uint64(p.Hold))
		*digest = h.Sum()
	}
	return whole, partial
}

func flag(on bool) uint64 {
	if on {
		return 1
	}
	return 0
}
