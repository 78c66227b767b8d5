package attestation

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/internal/schema"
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
	// Head and HeadHash identify the latest commit when the receipt was issued.
	Head     uint64    `json:"head"`
	HeadHash string    `json:"headHash"`
	IssuedAt time.Time `json:"issuedAt"`
}

func (*Receipt) documentType() string { return "alluvium receipt 1" }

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

// tolerances holds the relative error that the order of summation may cause, by SQL type.
var tolerances = map[string]float64{schema.Float64.String(): 1e-10, schema.Float32.String(): 1e-5}

// Equivalent reports whether two results have the same rows, apart from floating-point rounding.
func (r *Result) Equivalent(other *Result) bool {
	return slices.Equal(r.Columns, other.Columns) && slices.EqualFunc(r.splitRows(), other.splitRows(), func(a, b splitRow) bool {
		if a.exact != b.exact {
			return false
		}
		for i, x := range a.floats {
			if math.Abs(x-b.floats[i]) > tolerances[r.Columns[i].Type]*math.Abs(x) {
				return false
			}
		}
		return true
	})
}

// splitRow is a result row prepared for approximate comparison. Finite floating-point values are
// compared with a tolerance. All other values are encoded in exact and must be identical.
type splitRow struct {
	exact  string
	floats []float64 // the value of each column, or 0 if it is not a finite float
}

// splitRows returns the rows in a canonical order.
func (r *Result) splitRows() []splitRow {
	rows := make([]splitRow, len(r.Rows))
	for i, row := range r.Rows {
		var exact clusterstate.HashInput
		floats := make([]float64, len(row))
		for k, v := range row {
			if v == nil {
				exact.Number(0)
				continue
			}
			if tolerances[r.Columns[k].Type] > 0 {
				if f, err := strconv.ParseFloat(*v, 64); err == nil && !math.IsNaN(f) && !math.IsInf(f, 0) {
					floats[k] = f
					exact.Number(1)
					continue
				}
			}
			exact.Number(2)
			exact.Text(*v)
		}
		rows[i] = splitRow{string(exact), floats}
	}
	slices.SortFunc(rows, func(a, b splitRow) int {
		return cmp.Or(cmp.Compare(a.exact, b.exact), slices.Compare(a.floats, b.floats))
	})
	return rows
}
