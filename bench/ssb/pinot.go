package ssb

import (
	"cmp"
	_ "embed" // for go:embed
	"encoding/csv"
	"encoding/json"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// PinotConfig is the table config of lineorder_flat in Apache Pinot. Pinot's star-trees cannot
// aggregate expressions, so two derived columns hold the expressions that the queries sum.
//
//go:embed lineorder_flat.pinot.json
var PinotConfig string

// PinotSchema returns the schema for PinotConfig. Pinot has no DATE type, so dates are days since 1970.
func PinotSchema() ([]byte, error) {
	type spec = map[string]string
	types := map[schema.Type]string{schema.Int32: "INT", schema.Date: "INT", schema.Int64: "LONG", schema.Text: "STRING"}
	specs := map[schema.Role][]spec{schema.Metric: {{"name": "lo_discounted", "dataType": "LONG"}, {"name": "lo_profit", "dataType": "LONG"}}}
	for _, f := range tableSchema.Fields {
		s := spec{"name": f.Name, "dataType": types[f.Type]}
		if f.Role == schema.DateTime {
			s["format"], s["granularity"] = "1:DAYS:EPOCH", "1:DAYS"
		}
		specs[f.Role] = append(specs[f.Role], s)
	}
	return json.Marshal(map[string]any{"schemaName": tableSchema.Name,
		"dimensionFieldSpecs": specs[schema.Dimension], "metricFieldSpecs": specs[schema.Metric], "dateTimeFieldSpecs": specs[schema.DateTime]})
}

var pinotDialect = strings.NewReplacer(
	"lo_extendedprice * lo_discount", "lo_discounted",
	"lo_revenue - lo_supplycost", "lo_profit",
	"percentile_cont(0.95) WITHIN GROUP (ORDER BY lo_revenue)", "percentile(lo_revenue, 95)",
	"'1995-03-01'", "9190",
	"'1995-05-31'", "9281",
)

// PinotSQL translates a query of Queries or Dashboard to Pinot's dialect and to PinotSchema.
func PinotSQL(sql string) string {
	if !strings.Contains(sql, " LIMIT ") {
		sql += " LIMIT 3000" // above the largest result, whereas Pinot's default is 10
	}
	return pinotDialect.Replace(sql)
}

// WritePinotCSV writes the next rows with a header line. It sorts them by order date, because Pinot
// does not sort the input of an OFFLINE segment.
func (g *Generator) WritePinotCSV(w io.Writer, rows int) error {
	var b column.Batch
	g.Next(rows, &b)
	var record []string
	for _, f := range tableSchema.Fields {
		record = append(record, f.Name)
	}
	dates, order := b.Cols[slices.Index(record, "lo_orderdate")].Int32s, make([]int, b.N)
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(i, k int) int { return cmp.Or(cmp.Compare(dates[i], dates[k]), i-k) })
	out := csv.NewWriter(w)
	if err := out.Write(record); err != nil {
		return err
	}
	for _, row := range order {
		for i, v := range b.Cols {
			switch v.Type {
			case schema.Text:
				record[i] = string(v.Bytes(row))
			case schema.Int64:
				record[i] = strconv.FormatInt(v.Int64s[row], 10)
			default:
				record[i] = strconv.Itoa(int(v.Int32s[row]))
			}
		}
		if err := out.Write(record); err != nil {
			return err
		}
	}
	out.Flush()
	return out.Error()
}
