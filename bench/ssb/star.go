package ssb

import (
	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// The five tables of the star schema. The flat table is their join.
var (
	lineorderSchema = makeSchema("lineorder", lineorderFields)
	customerSchema  = makeSchema("customer", func(s *schema.Schema) {
		data.Fields(s, schema.Int32, schema.Dimension, "c_custkey")
		partyFields(s, "c_")
		data.Fields(s, schema.Text, schema.Dimension, "c_mktsegment")
	})
	supplierSchema = makeSchema("supplier", func(s *schema.Schema) {
		data.Fields(s, schema.Int32, schema.Dimension, "s_suppkey")
		partyFields(s, "s_")
	})
	partSchema = makeSchema("part", func(s *schema.Schema) {
		data.Fields(s, schema.Int32, schema.Dimension, "p_partkey")
		partFields(s)
	})
	datesSchema = makeSchema("dates", func(s *schema.Schema) {
		data.Fields(s, schema.Date, schema.DateTime, "d_datekey")
		data.Fields(s, schema.Text, schema.Dimension, "d_dayofweek", "d_month")
		data.Fields(s, schema.Int32, schema.Dimension, "d_year", "d_yearmonthnum", "d_daynuminyear", "d_weeknuminyear")
	})
)

func makeSchema(name string, fill func(*schema.Schema)) *schema.Schema {
	s := &schema.Schema{Name: name, Version: 1}
	fill(s)
	return s
}

// Tables returns the fact table lineorder with the given number of rows, and its four dimension
// tables. Their join equals the flat table of the same size.
func Tables(rows int) []data.Table {
	g := New(rows)
	table := func(s *schema.Schema, rows int, write func(*data.Writer, int)) data.Table {
		return data.Table{
			Schema: s, Set: "ssb", Rows: rows, Files: 1, SortedBy: s.Fields[0].Name, Config: data.Config(s.Name, ""),
			New: func(rows int) data.Source { return data.NewRows(s, rows, write) },
		}
	}
	customer := table(customerSchema, len(g.customers), func(w *data.Writer, i int) {
		w.Int(int32(i + 1))
		g.customers[i].write(w)
		w.Text(g.customers[i].segment)
	})
	customer.LowCardinality = []string{"c_city", "c_nation", "c_region", "c_mktsegment"}
	supplier := table(supplierSchema, len(g.suppliers), func(w *data.Writer, i int) {
		w.Int(int32(i + 1))
		g.suppliers[i].write(w)
	})
	supplier.LowCardinality = []string{"s_city", "s_nation", "s_region"}
	part := table(partSchema, len(g.parts), func(w *data.Writer, i int) {
		w.Int(int32(i + 1))
		g.parts[i].write(w)
	})
	part.LowCardinality = []string{"p_mfgr", "p_category", "p_brand", "p_color", "p_type", "p_container"}
	dates := table(datesSchema, orderDays, writeDate)
	dates.LowCardinality = []string{"d_dayofweek", "d_month"}
	return []data.Table{lineorder(rows), customer, supplier, part, dates}
}

func lineorder(rows int) data.Table {
	return data.Table{
		Schema: lineorderSchema, Set: "ssb", Rows: rows, SortedBy: "lo_orderdate", LowCardinality: []string{"lo_orderpriority", "lo_shipmode"},
		Config: data.Config("lineorder", `"sortedColumn":["lo_orderdate"],
  "invertedIndexColumns":["lo_discount","lo_quantity","lo_custkey","lo_partkey","lo_suppkey"]`),
		New: func(rows int) data.Source {
			g := New(rows)
			g.star = true
			return g
		},
	}
}

// writeDate writes row i of the date dimension.
func writeDate(w *data.Writer, i int) {
	date := firstDay.AddDate(0, 0, i)
	_, week := date.ISOWeek()
	w.Int(days(date))
	w.Text(date.Weekday().String())
	w.Text(date.Month().String())
	w.Int(int32(date.Year()))
	w.Int(int32(date.Year()*100 + int(date.Month())))
	w.Int(int32(date.YearDay()))
	w.Int(int32(week))
}
