package adhoc

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/bench/data"
)

// template is a query whose constants vary between runs. SQL can contain these placeholders:
//
//	{3..9}      an integer in the closed range
//	{a|b|c}     one of the alternatives
//	{day 3..9}  a timestamp literal between 3 and 9 days after the start of the data
//	{x=3..9}    any of the above, which a later {x} repeats
//
// Every instance has a small, deterministic result, and means the same in PostgreSQL and DuckDB.
type template struct{ Name, SQL string }

var placeholder = regexp.MustCompile(`\{(?:(\w+)=)?([^{}]*)\}`)

// Instances returns n distinct queries, or fewer if the constants have too few combinations.
func (t template) Instances(seed uint64, n int) (out []string) {
	r := newRand(seed, t.Name)
	for attempt := 0; len(out) < n && attempt < 20*n; attempt++ {
		if sql := t.instantiate(r); !slices.Contains(out, sql) {
			out = append(out, sql)
		}
	}
	return out
}

func (t template) instantiate(r *data.Rand) string {
	named := map[string]string{}
	return placeholder.ReplaceAllStringFunc(t.SQL, func(text string) string {
		m := placeholder.FindStringSubmatch(text)
		value, ok := named[m[2]]
		if !ok {
			value = drawConstant(r, m[2])
		}
		named[m[1]] = value
		return value
	})
}

func drawConstant(r *data.Rand, spec string) string {
	var lo, hi int
	if _, err := fmt.Sscanf(spec, "day %d..%d", &lo, &hi); err == nil {
		at := start.Add(time.Duration(r.Between(lo*86400, hi*86400)) * time.Second)
		return "TIMESTAMP '" + at.Format(time.DateTime) + "'"
	}
	if _, err := fmt.Sscanf(spec, "%d..%d", &lo, &hi); err == nil {
		return strconv.Itoa(r.Between(lo, hi))
	}
	return pick(r, strings.Split(spec, "|")...)
}

func pick[T any](r *data.Rand, from ...T) T { return from[r.Below(len(from))] }

// parseTemplates splits a file in which each query follows a line "-- name".
func parseTemplates(file string) (out []template) {
	for _, part := range strings.Split("\n"+file, "\n-- ")[1:] {
		name, sql, _ := strings.Cut(part, "\n")
		out = append(out, template{name, strings.Join(strings.Fields(sql), " ")})
	}
	return out
}
