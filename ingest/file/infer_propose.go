package file

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// columnStats holds the statistics of a column's sample.
type columnStats struct {
	rows, nulls int
	distinct    map[uint64]struct{}
	// firstRowsHash hashes the row numbers at which each distinct value first appears. Columns whose
	// values correspond one-to-one have the same hash.
	firstRowsHash uint64
	runs          int // runs of equal values, ignoring NULLs
	lastHash      uint64
	descents      int // number of rows whose value is less than the previous row's; 0 if sorted
	last          int64
	lo, hi        int64 // value range of an integer column
}

// measure computes per-column statistics from the first rows of each input.
func measure(ctx context.Context, inputs []Input, s *schema.Schema, opt Options, rows int) ([]columnStats, error) {
	stats := make([]columnStats, len(s.Fields))
	for i := range stats {
		stats[i] = columnStats{distinct: map[uint64]struct{}{}, lo: math.MaxInt64, hi: math.MinInt64}
	}
	for _, in := range inputs {
		if err := measureFile(ctx, in, s, opt, rows, stats); err != nil {
			return nil, err
		}
	}
	return stats, nil
}

func measureFile(ctx context.Context, in Input, s *schema.Schema, opt Options, rows int, stats []columnStats) error {
	opt.Rejected = func(*Error) {} // ignore bad rows here; they are reported when the file is loaded
	r, err := Open(ctx, in, s, opt)
	if err != nil {
		return err
	}
	defer r.Close()
	for rows > 0 {
		b, err := r.Next(ctx)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		for i, v := range b.Cols {
			stats[i].add(v, min(b.N, rows))
		}
		rows -= b.N
	}
	return nil
}

func (c *columnStats) add(v *column.Vector, n int) {
	var encoded []byte
	known := len(c.distinct)
	for i := range n {
		c.rows++
		if v.IsNull(i) {
			c.nulls++
			continue
		}
		x := v.Value(i)
		encoded = column.AppendValueOf(encoded[:0], x)
		hash := xxhash.Sum64(encoded)
		if hash != c.lastHash {
			c.runs, c.lastHash = c.runs+1, hash
		}
		if c.distinct[hash] = struct{}{}; len(c.distinct) > known {
			known = len(c.distinct)
			c.firstRowsHash = c.firstRowsHash*1099511628211 + uint64(c.rows)
		}
		switch v.Kind() {
		case schema.KindInt32, schema.KindInt64:
			if x.I < c.last && c.rows > 1 {
				c.descents++
			}
			c.last, c.lo, c.hi = x.I, min(c.lo, x.I), max(c.hi, x.I)
		}
	}
}

// propose chooses field roles, the time column and indexes, and builds the schema and table config
// JSON.
func (inf *inferrer) propose(s *schema.Schema, stats []columnStats) (*Inferred, error) {
	for i := range s.Fields {
		inf.role(&s.Fields[i], &stats[i])
	}
	time := inf.timeColumn(s, stats)
	out := &Inferred{Schema: s, Skipped: inf.skipped}
	var err error
	if out.SchemaJSON, err = pinotconf.MarshalSchema(s); err != nil {
		return nil, err
	}
	out.TableJSON, err = inf.table(s, time, inf.inverted(s, stats, time))
	out.Notes = inf.notes
	return out, err
}

// role classifies a field as a dimension, metric or date-time.
func (inf *inferrer) role(field *schema.Field, c *columnStats) {
	t := field.Type
	switch {
	case t.IsTime():
		field.Role = schema.DateTime
	case t.List:
	case t.ID == schema.TypeInt64 && isTimeName(field.Name) && c.rows > c.nulls:
		if unit, ok := epochUnit(c.lo, c.hi); ok {
			field.Role = schema.DateTime
			field.Format = schema.TimeFormat{Kind: schema.FormatEpoch, Unit: unit, Size: 1}
			inf.note("%s appears to hold epoch timestamps.", field.Name)
		}
	case t.ID == schema.TypeFloat32, t.ID == schema.TypeFloat64, t.ID == schema.TypeNumeric:
		field.Role = schema.Metric
	}
	if field.Role == schema.Dimension && t.IsInteger() && !isKeyName(field.Name) && len(c.distinct) > 256 {
		field.Role = schema.Metric
	}
}

// isTimeName reports whether a column name suggests a timestamp.
func isTimeName(name string) bool {
	low := strings.ToLower(name)
	for _, part := range []string{"time", "date", "epoch", "millis", "timestamp"} {
		if strings.Contains(low, part) {
			return true
		}
	}
	return low == "ts" || strings.HasSuffix(low, "_ts") || strings.HasSuffix(low, "_at") || strings.HasSuffix(low, "_ms")
}

// isKeyName reports whether a column name suggests an identifier rather than a measure.
func isKeyName(name string) bool {
	low := strings.ToLower(name)
	for _, end := range []string{"id", "key", "code", "number", "num", "no", "year", "month", "week", "day", "hour", "zip", "phone"} {
		if strings.HasSuffix(low, end) {
			return true
		}
	}
	return false
}

// epochUnit returns the unit in which lo and hi fall between the years 2000 and 2100.
func epochUnit(lo, hi int64) (schema.TimeUnit, bool) {
	const from, to = 946_684_800, 4_102_444_800
	for _, unit := range []schema.TimeUnit{schema.UnitSeconds, schema.UnitMillis, schema.UnitMicros, schema.UnitNanos} {
		if ticks := int64(time.Second / unit.Duration()); lo >= from*ticks && hi <= to*ticks {
			return unit, true
		}
	}
	return 0, false
}

// timeColumn returns the first date-time field without NULLs, preferring one that is already
// sorted, or -1 if there is none.
func (inf *inferrer) timeColumn(s *schema.Schema, stats []columnStats) int {
	best := -1
	for i := range s.Fields {
		c := &stats[i]
		if s.Fields[i].Role != schema.DateTime || c.nulls > 0 || c.rows == 0 || inf.sometimesMissing(i) {
			continue
		}
		if best < 0 || c.descents == 0 && stats[best].descents > 0 {
			best = i
		}
	}
	if best >= 0 {
		inf.note("%s is the time column and sort key; it had no NULLs in the sample.", s.Fields[best].Name)
	} else if i := slices.IndexFunc(s.Fields, func(f schema.Field) bool { return f.Role == schema.DateTime }); i >= 0 && stats[i].rows > 0 {
		inf.note("The table has no time column, because %s has NULLs in the sample. To reject such rows instead, set time_column.", s.Fields[i].Name)
	}
	return best
}

func (inf *inferrer) table(s *schema.Schema, time int, inverted []string) (json.RawMessage, error) {
	segments := map[string]any{"schemaName": s.Name}
	index := map[string]any{"invertedIndexColumns": inverted}
	if time >= 0 {
		segments["timeColumnName"] = s.Fields[time].Name
		index["sortedColumn"] = []string{s.Fields[time].Name}
	}
	doc := map[string]any{
		"tableName":        inf.opt.Table,
		"segmentsConfig":   segments,
		"tableIndexConfig": index,
		"tenants":          map[string]any{},
		"metadata":         map[string]any{},
	}
	if inf.opt.Stream != nil {
		doc["tableType"], index["streamConfigs"] = string(schema.Realtime), inf.opt.Stream
	} else {
		doc["tableType"], doc["description"] = string(schema.Offline), "Proposed from the table's first files."
	}
	return json.MarshalIndent(doc, "", "  ")
}
