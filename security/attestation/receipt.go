package attestation

import (
	"bytes"
	"encoding/hex"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
)

// Receipt is a document, signed by the cluster, that attests that a query returned a particular
// result.
type Receipt struct {
	Cluster   string            `json:"cluster"`
	Statement string            `json:"statement"`
	Settings  map[string]string `json:"settings"`
	// Snapshot is the commit as of which the query ran. All names and tags in the query are
	// resolved as of this commit.
	Snapshot uint64 `json:"snapshot"`
	// Tables lists the IDs of the tables that the query reads.
	Tables     []uint32 `json:"tables"`
	ResultHash string   `json:"resultHash"`
	// Head is the latest commit when the receipt was issued, and Root the root of the tree of that size.
	Head uint64 `json:"head"`
	Root []byte `json:"root"`
	// Inclusion proves that commit Snapshot, whose hash is SnapshotHash, is in that tree.
	SnapshotHash []byte    `json:"snapshotHash"`
	Inclusion    [][]byte  `json:"inclusion"`
	IssuedAt     time.Time `json:"issuedAt"`
}

func (*Receipt) documentType() string { return "alluvium receipt 2" }

// Prove sets Root, SnapshotHash and Inclusion.
func (r *Receipt) Prove(tree *clusterstate.CommitTree) error {
	c, err := tree.Commit(r.Snapshot)
	if err != nil {
		return err
	}
	r.SnapshotHash = c.Hash
	if r.Inclusion, err = tree.ProveInclusion(r.Snapshot, r.Head); err == nil {
		r.Root, err = tree.Root(r.Head)
	}
	return err
}

// SignedReceipt is the document that the RECEIPT statement returns. The signature covers the result
// through its hash, so the holder can remove the result.
type SignedReceipt struct {
	Envelope
	Result *Result `json:"result,omitempty"`
	// ClampedTables holds the IDs of the tables whose retention horizon may have limited the
	// result. The signature does not cover this field. A verifier may therefore trust it only in a
	// receipt that it obtained by rerunning the query itself.
	ClampedTables []uint32 `json:"clampedTables,omitempty"`
}

// Result is the result of a query in PostgreSQL's text format. A nil value is NULL.
type Result struct {
	Columns []Column    `json:"columns"`
	Rows    [][]*string `json:"rows"`
}

// Column is the name and SQL type of a result column.
type Column struct {
	Name string `json:"name"`
	Type string `json:"type"`
}

// Hash returns the hash of the columns and the multiset of rows, in hexadecimal. It ignores the
// order of rows, which SQL does not define for ties.
func (r *Result) Hash() string {
	var h clusterstate.HashInput
	rows := make([][]byte, len(r.Rows))
	for i, row := range r.Rows {
		for _, v := range row {
			if v == nil {
				h.Number(0)
			} else {
				h.Number(1)
				h.Text(*v)
			}
		}
		rows[i], h = h.Sum(), h[:0]
	}
	slices.SortFunc(rows, bytes.Compare)
	h.Number(uint64(len(r.Columns)))
	for _, c := range r.Columns {
		h.Text(c.Name)
		h.Text(c.Type)
	}
	for _, row := range rows {
		h.Bytes(row)
	}
	return hex.EncodeToString(h.Sum())
}
