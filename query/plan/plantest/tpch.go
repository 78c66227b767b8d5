package plantest

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
)

// TableStats implements plan.Statistics with fixed numbers.
type TableStats struct {
	RowCount float64
	cols     map[uint32]plan.ColumnStatistics
}

// Rows implements plan.Statistics.
func (s *TableStats) Rows() float64 { return s.RowCount }

// Column implements plan.Statistics.
func (s *TableStats) Column(id uint32) plan.ColumnStatistics { return s.cols[id] }

// TPCH returns the TPC-H catalog, with approximate statistics for scale factor 1.
func TPCH() (*Catalog, plan.StatisticsOf) {
	c := &Catalog{rels: map[string]*plan.Relation{}}
	stats := map[uint32]*TableStats{}
	id := uint32(0)
	add := func(name string, rows float64, cols ...any) {
		id++
		n := &TableStats{RowCount: rows, cols: map[uint32]plan.ColumnStatistics{}}
		var defs []string
		for i := 0; i < len(cols); i += 2 {
			defs = append(defs, cols[i].(string))
			s := plan.ColumnStatistics{Distinct: float64(cols[i+1].(int))}
			t, _ := pgtype.ParseTypeName(defs[len(defs)-1][len(firstWord(defs[len(defs)-1]))+1:])
			if t.IsInteger() {
				s.HasRange, s.Min, s.Max = true, column.IntValue(t, 0), column.IntValue(t, int64(math.Abs(s.Distinct)))
			}
			s.Distinct = max(s.Distinct, 0) // -n in cols means the range [0, n] with an unknown distinct count
			if t.ID == dateType.ID {
				s.HasRange, s.Min, s.Max = true, column.IntValue(t, 8035), column.IntValue(t, 10561) // 1992 to 1998
			}
			n.cols[uint32(i/2+1)] = s
		}
		r := storedTable(id, name, "", defs...)
		r.Table.Type = schema.Offline
		c.rels["public."+name] = r
		stats[id] = n
	}
	add("region", 5, "r_regionkey integer", 5, "r_name text", 5, "r_comment text", 5)
	add("nation", 25, "n_nationkey integer", 25, "n_name text", 25, "n_regionkey integer", 5, "n_comment text", 25)
	add("supplier", 10_000, "s_suppkey integer", 10_000, "s_name text", 10_000, "s_address text", 10_000, "s_nationkey integer", 25,
		"s_phone text", 10_000, "s_acctbal numeric(15,2)", 9_900, "s_comment text", 10_000)
	add("customer", 150_000, "c_custkey integer", 150_000, "c_name text", 150_000, "c_address text", 150_000, "c_nationkey integer", 25,
		"c_phone text", 150_000, "c_acctbal numeric(15,2)", 140_000, "c_mktsegment text", 5, "c_comment text", 150_000)
	add("part", 200_000, "p_partkey integer", 200_000, "p_name text", 199_000, "p_mfgr text", 5, "p_brand text", 25, "p_type text", 150,
		"p_size integer", 50, "p_container text", 40, "p_retailprice numeric(15,2)", 20_000, "p_comment text", 130_000)
	add("partsupp", 800_000, "ps_partkey integer", 200_000, "ps_suppkey integer", 10_000, "ps_availqty integer", 10_000,
		"ps_supplycost numeric(15,2)", 100_000, "ps_comment text", 799_000)
	add("orders", 1_500_000, "o_orderkey integer", -6_000_000, "o_custkey integer", 100_000, "o_orderstatus text", 3, "o_totalprice numeric(15,2)", 1_460_000,
		"o_orderdate date", 2_406, "o_orderpriority text", 5, "o_clerk text", 1_000, "o_shippriority integer", 1, "o_comment text", 1_480_000)
	add("lineitem", 6_000_000, "l_orderkey integer", -6_000_000, "l_partkey integer", 200_000, "l_suppkey integer", 10_000, "l_linenumber integer", 7,
		"l_quantity numeric(15,2)", 50, "l_extendedprice numeric(15,2)", 930_000, "l_discount numeric(15,2)", 11, "l_tax numeric(15,2)", 9,
		"l_returnflag text", 3, "l_linestatus text", 2, "l_shipdate date", 2_526, "l_commitdate date", 2_466, "l_receiptdate date", 2_554,
		"l_shipinstruct text", 4, "l_shipmode text", 7, "l_comment text", 4_500_000)
	// These tables are not part of TPC-H.
	add("documents", 1_000_000, "id integer", 1_000_000, "doc jsonb", 0)
	add("visits", 10_000_000, "country text", 15, "session text", 200_000)
	return c, func(table uint32) plan.Statistics {
		if s := stats[table]; s != nil {
			return s
		}
		return nil
	}
}

func firstWord(s string) string {
	for i := range len(s) {
		if s[i] == ' ' {
			return s[:i]
		}
	}
	return s
}

var dateType, _ = pgtype.ParseTypeName("date")
