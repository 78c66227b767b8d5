package tpch

import (
	"embed"
	"fmt"
	"strconv"
	"strings"
)

// Query is one benchmark query.
type Query struct{ Name, SQL string }

//go:embed queries/*.sql
var files embed.FS

// Queries returns the 22 queries with the specification's validation parameters. Some parameters
// are adjusted to the scale factor, so that small tables also return rows.
func Queries(sf float64) ([]Query, error) {
	var out []Query
	for i := 1; i <= 22; i++ {
		name := fmt.Sprintf("q%02d", i)
		text, err := files.ReadFile("queries/" + name + ".sql")
		if err != nil {
			return nil, err
		}
		sql := strings.TrimSpace(string(text))
		switch {
		case i == 11 && sf != 1:
			sql = strings.Replace(sql, "0.0001", strconv.FormatFloat(0.0001/sf, 'f', -1, 64), 1)
		case i == 18 && sf < 0.5:
			sql = strings.Replace(sql, "> 300", "> 250", 1)
		case i == 20 && sf < 0.5:
			// Small scale factors have few suppliers, so use a nation that has more of them.
			sql = strings.Replace(sql, "CANADA", "CHINA", 1)
		}
		out = append(out, Query{name, sql})
	}
	return out, nil
}
