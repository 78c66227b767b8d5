package settings

import (
	"context"
	"regexp"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// parseTimePoint parses system_time or valid_time: VERSION n, TAG 'name', or a date or timestamp
// with an optional type name. It returns nil for the default.
func parseTimePoint(v string) (*plan.TimeClause, error) {
	v = strings.TrimSpace(v)
	if v == "" || strings.EqualFold(v, "default") {
		return nil, nil
	}
	c := &plan.TimeClause{}
	if w := currentSchema.FindStringIndex(v); w != nil {
		v, c.Current = v[:w[0]], true
	}
	word, rest, _ := strings.Cut(v, " ")
	rest = strings.TrimSpace(rest)
	text := func(s string) plan.Expr { return &plan.Const{Value: column.Value{Type: schema.Text, B: []byte(s)}} }
	switch strings.ToLower(word) {
	case "version":
		n, err := strconv.ParseInt(rest, 10, 64)
		if err != nil || n < 0 {
			return nil, sqlerr.New(sqlerr.InvalidParameter, "%q is not a valid commit number", rest)
		}
		c.From = plan.TimePoint{Kind: sql.PointVersion, Expr: &plan.Const{Value: column.IntValue(schema.Int64, n)}}
		return c, nil
	case "tag":
		c.From = plan.TimePoint{Kind: sql.PointTag, Expr: text(unquoted(rest))}
		return c, nil
	case "date", "timestamp", "timestamptz":
		v = unquoted(rest)
	}
	if _, err := textio.ParseText(&fn.Context{Context: context.Background()}, []byte(v), schema.TimestampTZ); err != nil {
		return nil, sqlerr.New(sqlerr.InvalidParameter, "%q is not a valid point in time", v).WithHint("Specify VERSION n, TAG 'name', a date or a timestamp.")
	}
	c.From = plan.TimePoint{Expr: text(v)}
	return c, nil
}

// currentSchema matches the suffix that selects the current columns instead of the historical ones.
var currentSchema = regexp.MustCompile(`(?i)\s+with\s+current\s+schema$`)

func unquoted(s string) string {
	if len(s) >= 2 && s[0] == '\'' && s[len(s)-1] == '\'' {
		return sqlquote.Unquote(s)
	}
	return s
}

// timePoint parses a setting that Set has already validated.
func (vals *Values) timePoint(name string) *plan.TimeClause {
	v, _ := vals.Get(name)
	c, _ := parseTimePoint(v)
	return c
}
