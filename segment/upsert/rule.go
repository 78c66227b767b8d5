package upsert

import (
	"math"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// Rule says which rows of a partition stand. All columns are named by their ids.
type Rule struct {
	// Key has the columns of the primary key.
	Key []uint32
	// First has the first row of a key stand, not the last.
	First bool
	// Compare tells which of two rows is newer, 0 that the later one is. Of equal ones
	// the later is newer.
	Compare uint32
	// Deleted is a column that is true for rows which take their key away, 0 for none.
	Deleted uint32
	// Changes is true if the rows are change events, which Merger.MergeChanges completes.
	Changes bool
	// Truncates makes a deleted row whose key is NULL delete all rows before it.
	Truncates bool

	float bool // Compare has the order of floats
	// ttl is how far a key may fall behind the watermark until it counts as
	// new again, deletedTTL the same for deleted keys; 0 means for ever.
	ttl, deletedTTL float64
}

// Moments is for how long it is known at least which rows of a table stood at a moment, for snapshots.
func Moments(t *schema.Table) time.Duration {
	if d := t.Config.SnapshotRetention; d != nil {
		return max(time.Hour, *d)
	}
	return time.Hour
}

// RuleOf returns the rule of a table, nil for one of which all rows stand.
func RuleOf(t *schema.Table) *Rule {
	cfg := t.Config
	if cfg == nil || !cfg.Replaces() {
		return nil
	}
	id := func(name string) (schema.Type, uint32) {
		i := t.Schema.Index(name)
		if i < 0 {
			return schema.Type{}, 0
		}
		return t.Schema.Fields[i].Type, t.Schema.Fields[i].ID
	}
	r := &Rule{Changes: cfg.MergesChanges(), Truncates: t.AppliesTruncate()}
	for _, name := range t.Schema.PrimaryKey {
		_, key := id(name)
		r.Key = append(r.Key, key)
	}
	compare := ""
	if u := cfg.Upsert; u != nil {
		_, r.Deleted = id(u.Deleted)
		compare, r.ttl, r.deletedTTL = u.Compare, u.TTL, u.DeletedTTL
	} else {
		r.First, compare, r.ttl = true, cfg.Dedup.Time, cfg.Dedup.TTL
	}
	var typ schema.Type
	typ, r.Compare = id(compare)
	switch {
	case r.First && r.ttl == 0:
		r.Compare = 0 // nothing else asks for it
	case typ.Kind() == schema.KindFloat32 || typ.Kind() == schema.KindFloat64:
		r.float = true
	case typ.ID == schema.TypeTimestamp || typ.ID == schema.TypeTimestampTZ:
		// Pinot's timestamps count milliseconds, and so do the periods of its configs.
		r.ttl, r.deletedTTL = r.ttl*1000, r.deletedTTL*1000
	}
	return r
}

// before returns the value that lies a period before another one.
func (r *Rule) before(value int64, period float64) int64 {
	switch {
	case period == 0 || value == math.MinInt64:
		return math.MinInt64
	case r.float:
		return orderedFloat(unordered(value) - period)
	case float64(value)-period < math.MinInt64/2:
		return math.MinInt64
	}
	return value - int64(period)
}

// expires reports whether keys are forgotten after a TTL.
func (r *Rule) expires() bool { return r.ttl > 0 || r.deletedTTL > 0 }

// oldest returns the least value with which the row of a key still counts, given the
// watermark. One below it is forgotten: the next row of the key is as good as the
// first. gone tells that the row took its key away.
func (r *Rule) oldest(watermark int64, gone bool) int64 {
	limit := r.before(watermark, r.ttl)
	if gone && r.deletedTTL > 0 {
		limit = max(limit, r.before(watermark, r.deletedTTL))
	}
	return limit
}
