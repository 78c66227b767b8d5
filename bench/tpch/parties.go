package tpch

import (
	"fmt"

	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Each kind of row has its own seed, so a row's values depend only on its kind and index.
const (
	seedSupplier = iota + 1
	seedCustomer
	seedPart
	seedPartsupp
	seedOrder
	seedOrderText
	seedLineText
)

// random returns a random number generator that is seeded by the kind of row and the row index i.
func random(kind, i int) data.Rand { return data.Rand(data.Hash(uint64(kind)<<48 | uint64(i))) }

func regionFields(s *schema.Schema) {
	data.Fields(s, schema.Int32, schema.Dimension, "r_regionkey")
	data.Fields(s, schema.Text, schema.Dimension, "r_name", "r_comment")
}

func writeRegion(w *data.Writer, i int) {
	w.Int(int32(i))
	w.Text(regions[i])
	r := data.Rand(i)
	w.Bytes(comment(&r, 31, 115))
}

func nationFields(s *schema.Schema) {
	data.Fields(s, schema.Int32, schema.Dimension, "n_nationkey")
	data.Fields(s, schema.Text, schema.Dimension, "n_name")
	data.Fields(s, schema.Int32, schema.Dimension, "n_regionkey")
	data.Fields(s, schema.Text, schema.Dimension, "n_comment")
}

func writeNation(w *data.Writer, i int) {
	w.Int(int32(i))
	w.Text(nations[i].name)
	w.Int(int32(nations[i].region))
	r := data.Rand(100 + i)
	w.Bytes(comment(&r, 31, 114))
}

// partyFields appends the columns that the supplier and customer tables have in common.
func partyFields(s *schema.Schema, prefix, key string) {
	data.Fields(s, schema.Int32, schema.Dimension, prefix+key)
	data.Fields(s, schema.Text, schema.Dimension, prefix+"name", prefix+"address")
	data.Fields(s, schema.Int32, schema.Dimension, prefix+"nationkey")
	data.Fields(s, schema.Text, schema.Dimension, prefix+"phone")
	data.Fields(s, money, schema.Metric, prefix+"acctbal")
}

func writeParty(w *data.Writer, r *data.Rand, kind string, i int) {
	w.Int(int32(i + 1))
	w.Text(fmt.Sprintf("%s#%09d", kind, i+1))
	w.Text(address(r))
	n := r.Below(len(nations))
	w.Int(int32(n))
	w.Text(fmt.Sprintf("%d-%03d-%03d-%04d", n+10, r.Between(100, 999), r.Between(100, 999), r.Between(1000, 9999)))
	w.Long(int64(r.Between(-99999, 999999)))
}

func supplierFields(s *schema.Schema) {
	partyFields(s, "s_", "suppkey")
	data.Fields(s, schema.Text, schema.Dimension, "s_comment")
}

func (s *scale) writeSupplier(w *data.Writer, i int) {
	r := random(seedSupplier, i)
	writeParty(w, &r, "Supplier", i)
	text := comment(&r, 25, 100)
	// One supplier in 2,000 has a customer complaint in its comment, and one has a recommendation.
	switch i % min(2000, s.suppliers) {
	case 13:
		text = fmt.Appendf(nil, "Customer %s Complaints", text[:len(text)/2])
	case 77:
		text = fmt.Appendf(nil, "Customer %s Recommends", text[:len(text)/2])
	}
	w.Bytes(text)
}

func customerFields(s *schema.Schema) {
	partyFields(s, "c_", "custkey")
	data.Fields(s, schema.Text, schema.Dimension, "c_mktsegment", "c_comment")
}

func writeCustomer(w *data.Writer, i int) {
	r := random(seedCustomer, i)
	writeParty(w, &r, "Customer", i)
	w.Text(segments[r.Below(len(segments))])
	w.Bytes(comment(&r, 29, 116))
}
