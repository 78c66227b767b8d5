// Package tpch generates the eight tables of the TPC-H benchmark with the
// distributions of its specification (revision 3), and holds its 22 queries. Row
// i of a table is the same on every machine for a scale factor.
package tpch

import (
	"fmt"
	"strings"

	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// money is the column type of monetary amounts. The generators write its values as integer cents.
var money = schema.NumericOf(15, 2)

// scale holds the sizes of the tables.
type scale struct{ suppliers, parts, customers, orders, clerks int }

// minScale is the minimum scale factor. With fewer suppliers, the suppliers of a part would not
// be distinct.
const minScale = 0.01

// scaled returns the sizes for a scale factor.
func scaled(sf float64) *scale {
	sf = max(sf, minScale)
	n := func(base float64) int { return int(base*sf + 0.5) }
	return &scale{suppliers: n(10_000), parts: n(200_000), customers: n(150_000), orders: n(1_500_000), clerks: n(1000)}
}

// writer writes row i of a table. It is called with increasing values of i.
type writer func(w *data.Writer, i int)

// table describes how Tables generates and indexes one TPC-H table.
type table struct {
	name   string
	rows   int
	files  int // number of input files to generate; 0 means the default of data.Table.Files
	fields func(*schema.Schema)
	write  func() writer
	// foreign lists the foreign keys, which get inverted indexes, and low the low-cardinality text
	// columns.
	foreign, low []string
}

// Tables returns the tables of a scale factor, the small ones first. Each is
// sorted by its key, the first column.
func Tables(sf float64) []data.Table {
	s := scaled(sf)
	same := func(w writer) func() writer { return func() writer { return w } }
	tables := []table{
		{name: "region", rows: len(regions), files: 1, fields: regionFields, write: same(writeRegion)},
		{name: "nation", rows: len(nations), files: 1, fields: nationFields, write: same(writeNation)},
		{name: "supplier", rows: s.suppliers, files: 1, fields: supplierFields, write: same(s.writeSupplier)},
		{name: "customer", rows: s.customers, files: 1, fields: customerFields, write: same(writeCustomer), low: []string{"c_mktsegment"}},
		{name: "part", rows: s.parts, files: 1, fields: partFields, write: same(writePart), low: []string{"p_mfgr", "p_brand", "p_type", "p_container"}},
		{name: "partsupp", rows: s.parts * suppliersOfPart, fields: partsuppFields, write: same(s.writePartsupp), foreign: []string{"ps_suppkey"}},
		{name: "orders", rows: s.orders, fields: ordersFields, write: same(s.writeOrder), foreign: []string{"o_custkey"},
			low: []string{"o_orderstatus", "o_orderpriority"}},
		{name: "lineitem", rows: s.lines(), fields: lineitemFields, write: func() writer { return (&lineWriter{scale: s}).write },
			foreign: []string{"l_partkey", "l_suppkey"}, low: []string{"l_returnflag", "l_linestatus", "l_shipinstruct", "l_shipmode"}},
	}
	out := make([]data.Table, len(tables))
	for i := range tables {
		out[i] = tables[i].described()
	}
	return out
}

func (t *table) described() data.Table {
	s := &schema.Schema{Name: t.name, Version: 1}
	t.fields(s)
	index := fmt.Sprintf("%q:[%q]", "sortedColumn", s.Fields[0].Name)
	if len(t.foreign) > 0 {
		index += fmt.Sprintf(",%q:[\"%s\"]", "invertedIndexColumns", strings.Join(t.foreign, `","`))
	}
	return data.Table{
		Schema: s, Set: "tpch", Rows: t.rows, Files: t.files, SortedBy: s.Fields[0].Name, LowCardinality: t.low, Config: data.Config(t.name, index),
		New: func(rows int) data.Source { return data.NewRows(s, rows, t.write()) },
	}
}
