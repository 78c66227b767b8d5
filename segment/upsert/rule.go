package upsert

import (
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// Rule determines which version of each key is visible. It refers to columns by ID.
type Rule struct {
	// Key has the columns of the primary key.
	Key []uint32
	// First selects deduplication: the first row of a key wins.
	First bool
	// Compare is the comparison column, or 0 for arrival order. The later row wins a tie.
	Compare uint32
	// Deleted is the boolean tombstone column, or 0. A tombstone without a comparison value is
	// unconditional: it supersedes any row of its key, and any later row supersedes it.
	Deleted uint32
	// Truncates makes a deleted row whose key is NULL delete all rows before it.
	Truncates bool
	// Seed randomizes the hashes of keys, and must be unknown to those who write rows: a few keys with adjacent hashes
	// make the key map grow without bound. Checkpoints and key samples are valid only for the same seed.
	Seed uint64

	float bool // Compare is a float column
	// ttl is how far a key's comparison value can trail the watermark before the key expires.
	// deletedTTL applies to deleted keys. Zero disables expiry.
	ttl, deletedTTL float64
}

// UndoRetention returns how long past visibility should be retained for snapshots of t.
func UndoRetention(t *schema.Table) time.Duration {
	if d := t.Config.SnapshotRetention; d != nil {
		return max(time.Hour, *d)
	}
	return time.Hour
}

// processSeed is the default Rule.Seed.
var processSeed = rand.Uint64()

// RuleOf returns the rule of t, or nil if t uses neither upsert nor deduplication.
func RuleOf(t *schema.Table) *Rule {
	cfg := t.Config
	if !cfg.Model().HasKeyIndex() {
		return nil
	}
	id := func(name string) (schema.Type, uint32) {
		i := t.Schema.Index(name)
		if i < 0 {
			return schema.Type{}, 0
		}
		return t.Schema.Fields[i].Type, t.Schema.Fields[i].ID
	}
	r := &Rule{Truncates: t.AppliesTruncate(), Seed: processSeed}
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
		// Deduplication keeps each key's first row, so without a TTL the time column is not needed.
		r.Compare = 0
	case typ.Kind() == schema.KindFloat32 || typ.Kind() == schema.KindFloat64:
		r.float = true
	case typ.ID == schema.TypeTimestamp || typ.ID == schema.TypeTimestampTZ:
		// Pinot's TTLs are in milliseconds, and timestamps are stored in microseconds.
		r.ttl, r.deletedTTL = r.ttl*1000, r.deletedTTL*1000
	}
	return r
}

// reads reports whether the rule depends on the column with the given ID.
func (r *Rule) reads(column uint32) bool {
	return column == r.Compare || column == r.Deleted || slices.Contains(r.Key, column)
}

// before subtracts period from a comparison value. It returns math.MinInt64 if period is 0 or on
// underflow.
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

// expires reports whether the rule has a TTL.
func (r *Rule) expires() bool { return r.ttl > 0 || r.deletedTTL > 0 }

// oldest returns the TTL cutoff at the given watermark. A key whose comparison value is below the
// cutoff has expired and is treated as absent. gone is true for a deleted key, to which deletedTTL
// also applies.
func (r *Rule) oldest(watermark int64, gone bool) int64 {
	limit := r.before(watermark, r.ttl)
	if gone && r.deletedTTL > 0 {
		limit = max(limit, r.before(watermark, r.deletedTTL))
	}
	return limit
}
