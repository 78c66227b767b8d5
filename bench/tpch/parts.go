package tpch

import (
	"fmt"
	"strings"

	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// suppliersOfPart is the number of suppliers of each part.
const suppliersOfPart = 4

func partFields(s *schema.Schema) {
	data.Fields(s, schema.Int32, schema.Dimension, "p_partkey")
	data.Fields(s, schema.Text, schema.Dimension, "p_name", "p_mfgr", "p_brand", "p_type")
	data.Fields(s, schema.Int32, schema.Dimension, "p_size")
	data.Fields(s, schema.Text, schema.Dimension, "p_container")
	data.Fields(s, money, schema.Metric, "p_retailprice")
	data.Fields(s, schema.Text, schema.Dimension, "p_comment")
}

func writePart(w *data.Writer, i int) {
	r := random(seedPart, i)
	w.Int(int32(i + 1))
	w.Text(partName(&r))
	mfgr := r.Between(1, 5)
	w.Text(fmt.Sprintf("Manufacturer#%d", mfgr))
	w.Text(fmt.Sprintf("Brand#%d%d", mfgr, r.Between(1, 5)))
	w.Text(typeOne[r.Below(6)] + " " + typeTwo[r.Below(5)] + " " + typeThree[r.Below(5)])
	w.Int(int32(r.Between(1, 50)))
	w.Text(boxOne[r.Below(5)] + " " + boxTwo[r.Below(8)])
	w.Long(retailPrice(i + 1))
	w.Bytes(comment(&r, 5, 22))
}

// partName returns the name of a part, which consists of five different color names.
func partName(r *data.Rand) string {
	var words []string
	var used [2]uint64
	for len(words) < 5 {
		c := r.Below(len(colors))
		if used[c/64]>>(c%64)&1 == 0 {
			used[c/64] |= 1 << (c % 64)
			words = append(words, colors[c])
		}
	}
	return strings.Join(words, " ")
}

// retailPrice is the price of a part in cents.
func retailPrice(partkey int) int64 {
	return int64(90_000 + partkey/10%20_001 + 100*(partkey%1000))
}

// supplierOf returns the key of a part's kth supplier, for k from 0 to 3. Both lineitem and
// partsupp use it, so that their keys match.
func (s *scale) supplierOf(partkey, k int) int {
	n := s.suppliers
	return (partkey+k*(n/suppliersOfPart+(partkey-1)/n))%n + 1
}

func partsuppFields(s *schema.Schema) {
	data.Fields(s, schema.Int32, schema.Dimension, "ps_partkey", "ps_suppkey", "ps_availqty")
	data.Fields(s, money, schema.Metric, "ps_supplycost")
	data.Fields(s, schema.Text, schema.Dimension, "ps_comment")
}

func (s *scale) writePartsupp(w *data.Writer, i int) {
	r := random(seedPartsupp, i)
	partkey := i/suppliersOfPart + 1
	w.Int(int32(partkey))
	w.Int(int32(s.supplierOf(partkey, i%suppliersOfPart)))
	w.Int(int32(r.Between(1, 9999)))
	w.Long(int64(r.Between(100, 100_000)))
	w.Bytes(comment(&r, 49, 198))
}
