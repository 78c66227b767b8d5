package schema

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

// UpsertConfig makes each row supersede the previous row with its primary key. All rows of a key
// must be in one stream partition.
type UpsertConfig struct {
	// Partial merges each row with the previous one, using Strategies by column and Default for the
	// rest.
	Partial    bool                `json:",omitempty"`
	Strategies map[string]Strategy `json:",omitempty"`
	Default    Strategy            `json:",omitempty"`
	// Compare is the comparison column. A late row with a lower value is ignored. "" means arrival
	// order.
	Compare string `json:",omitempty"`
	// Comparisons replaces Compare when several producers each have their own column. A row is
	// compared on the columns it sets, and the others keep their values.
	Comparisons []string `json:",omitempty"`
	// Deleted is a BOOLEAN column that marks tombstones.
	Deleted string `json:",omitempty"`
	// TTL is how far a key's Compare value may trail the maximum before the key is evicted from the
	// index. DeletedTTL is the same for deleted keys. 0 means never.
	TTL        float64 `json:",omitempty"`
	DeletedTTL float64 `json:",omitempty"`
}

// ComparedBy reports whether column is a comparison column.
func (u *UpsertConfig) ComparedBy(column string) bool {
	return column == u.Compare || slices.Contains(u.Comparisons, column)
}

// DedupConfig drops rows whose primary key was already seen.
type DedupConfig struct {
	// Time is the column against which TTL is measured, like UpsertConfig.Compare.
	Time string  `json:",omitempty"`
	TTL  float64 `json:",omitempty"`
}

// Colocated reports whether all segments of a partition must be placed and queried together,
// because row visibility depends on all of them.
func (c *TableConfig) Colocated() bool { return c.Replaces() || c.Temporal != nil }

// Replaces reports whether upsert or dedup is resolved on read, as for stream tables.
func (c *TableConfig) Replaces() bool { return (c.Upsert != nil || c.Dedup != nil) && !c.UniqueKey }

// Overwrites reports whether upsert or dedup is resolved on write, as for SQL tables.
func (c *TableConfig) Overwrites() bool { return (c.Upsert != nil || c.Dedup != nil) && c.UniqueKey }

// ReadsChanges reports whether the records of the table's stream are change events of a database.
func (c *TableConfig) ReadsChanges() bool { return c.Stream != nil && c.Stream.Decoder == "debezium" }

// MergesChanges reports whether each change event is merged with the stored row of its key before it
// is appended. Only such a table can restore a value that an event omits.
func (c *TableConfig) MergesChanges() bool {
	return c.ReadsChanges() && c.Consumes() && c.Replaces() && c.Upsert != nil && len(c.Upsert.Comparisons) == 0
}

// AppliesTruncate reports whether a TRUNCATE event empties the table. The event is stored as a
// delete marker whose key is NULL, so no other row may have such a key.
func (t *Table) AppliesTruncate() bool {
	return t.Config.MergesChanges() && t.Config.Upsert.Deleted != "" &&
		slices.ContainsFunc(t.Schema.Fields, func(f Field) bool { return f.NotNull && slices.Contains(t.Schema.PrimaryKey, f.Name) })
}

// PrimaryKeyIsUnique reports whether queries never see two rows with the same primary key.
func (c *TableConfig) PrimaryKeyIsUnique() bool { return c != nil && (c.UniqueKey || c.Replaces()) }

// MergedBy returns each column's partial upsert strategy, or "" if the column is not merged.
func (t *Table) MergedBy() []Strategy {
	u, out := t.Config.Upsert, make([]Strategy, len(t.Schema.Fields))
	for i := range out {
		name := t.Schema.Fields[i].Name
		if slices.Contains(u.Comparisons, name) {
			out[i] = Overwrite
			continue
		}
		if !u.Partial || name == u.Compare || name == u.Deleted || slices.Contains(t.Schema.PrimaryKey, name) {
			continue
		}
		out[i] = u.Default
		if s, own := u.Strategies[name]; own {
			out[i] = s
		}
	}
	return out
}

// Strategy defines how a partial upsert merges the old and new value.
type Strategy string

// Pinot's merge strategies. Except with ForceOverwrite, merging with NULL yields the other value.
const (
	Overwrite      Strategy = "OVERWRITE"
	ForceOverwrite Strategy = "FORCE_OVERWRITE" // NULL overwrites too
	Ignore         Strategy = "IGNORE"          // keeps the old value
	Increment      Strategy = "INCREMENT"       // their sum
	Append         Strategy = "APPEND"          // the elements of both
	Union          Strategy = "UNION"           // Append without duplicates
	Max            Strategy = "MAX"
	Min            Strategy = "MIN"
)

var strategies = []Strategy{Overwrite, ForceOverwrite, Ignore, Increment, Append, Union, Max, Min}

// ignoredUpsertKeys tune Pinot's primary-key index. Alluvium has a single implementation, so they
// have no effect.
var ignoredUpsertKeys = []string{"hashFunction", "enableSnapshot", "snapshot", "enablePreload", "preload", "metadataManagerClass", "metadataManagerConfigs",
	"allowPartialUpsertConsumptionDuringCommit", "allowDedupConsumptionDuringCommit", "consistencyMode", "upsertViewRefreshIntervalMs",
	"newSegmentTrackingTimeMs", "enableDeletedKeysCompactionConsistency", "ignoreNonDefaultTiers"}

// readKeys reads upsertConfig and dedupConfig.
func (r *tableReader) readKeys(o *object) {
	if u := o.child("upsertConfig"); u != nil {
		r.readUpsert(u)
	}
	if d := o.child("dedupConfig"); d != nil {
		r.readDedup(d)
	}
	if r.cfg.Upsert != nil && r.cfg.Dedup != nil {
		o.fail("dedupConfig", "conflicts with upsertConfig: dedup keeps the first row of a key, and upsert keeps the last")
	}
	if r.typ == Offline && (r.cfg.Upsert != nil || r.cfg.Dedup != nil) {
		r.configureSQLUpsert(o)
	}
	if !r.cfg.Colocated() {
		return
	}
	if r.cfg.Indexing.SortedColumn != "" {
		o.doc.warn("tableIndexConfig.sortedColumn", "has no effect: upsert and dedup tables keep rows in arrival order")
		r.cfg.Indexing.SortedColumn = ""
	}
	r.checkColocation(o)
}

// configureSQLUpsert sets up upsert or dedup for a table without a stream. The writer resolves
// conflicts, so TTLs and tombstones do not apply.
func (r *tableReader) configureSQLUpsert(o *object) {
	r.cfg.UniqueKey = true
	if u := r.cfg.Upsert; u != nil {
		if u.Deleted != "" {
			o.fail("upsertConfig.deleteRecordColumn", "applies only to tables with a stream; use DELETE instead")
		}
		if u.TTL > 0 || u.DeletedTTL > 0 {
			o.doc.warn("upsertConfig.metadataTTL", "has no effect without a stream: keys are retained as long as their rows")
		}
		u.TTL, u.DeletedTTL = 0, 0
	}
	if d := r.cfg.Dedup; d != nil {
		d.TTL = 0
	}
}

// checkColocation rejects placement settings that would split a partition across servers.
func (r *tableReader) checkColocation(o *object) {
	const why = "the segments of a partition are always colocated, because upserts can affect any of them"
	p := &r.cfg.Placement
	if len(p.Tiers) > 0 {
		o.fail("tierConfigs", "%s", why)
	}
	if _, own := p.Groups[GroupsCompleted]; own {
		o.fail("instanceAssignmentConfigMap."+GroupsCompleted, "%s", why)
	}
	if p.CompletedTag != p.ConsumingTag {
		o.fail("tenants.tagOverrideConfig", "%s", why)
	}
}

func (r *tableReader) readUpsert(o *object) {
	mode, _ := o.str("mode")
	u := &UpsertConfig{}
	switch strings.ToUpper(mode) {
	case "", "NONE":
		o.silent(o.unreadKeys()...)
		return
	case "FULL":
	case "PARTIAL":
		u.Partial = true
	default:
		o.fail("mode", "unknown mode %q; use FULL, PARTIAL or NONE", mode)
	}
	r.cfg.Upsert = u
	u.TTL, u.DeletedTTL = o.period("metadataTTL"), o.period("deletedKeysTTL")
	// Change events arrive in commit order. The time column of the source table says nothing about
	// that order: an UPDATE can lower it, and a delete event does not contain it.
	if !r.cfg.ReadsChanges() || u.Partial || u.TTL > 0 || u.DeletedTTL > 0 {
		u.Compare = r.cfg.TimeColumn
	}
	columns := o.names("comparisonColumns")
	if c, ok := o.str("comparisonColumn"); ok && len(columns) == 0 && c != "" {
		columns = []string{c}
	}
	switch len(columns) {
	case 0:
	case 1:
		u.Compare = columns[0]
	default:
		u.Compare, u.Comparisons = "", columns
	}
	u.Deleted, _ = o.str("deleteRecordColumn")
	o.readStrategies(u)
	o.silent("dropOutOfOrderRecord") // out-of-order records are never visible
	if c, ok := o.str("outOfOrderRecordColumn"); ok && c != "" {
		o.warn("outOfOrderRecordColumn", "has no effect: out-of-order records never appear in query results")
	}
	o.reject("partialUpsertMergerClass")
	o.ignoreFilled(ignoredUpsertKeys...)
	o.done()
}

func (o *object) readStrategies(u *UpsertConfig) {
	u.Default = o.strategy("defaultPartialUpsertStrategy", Overwrite)
	list := o.child("partialUpsertStrategies")
	if list != nil {
		for _, column := range list.unreadKeys() {
			if u.Strategies == nil {
				u.Strategies = map[string]Strategy{}
			}
			u.Strategies[column] = list.strategy(column, Overwrite)
		}
	}
	if !u.Partial {
		if len(u.Strategies) > 0 {
			o.fail("partialUpsertStrategies", "requires mode PARTIAL")
		}
		u.Default = ""
	}
}

func (o *object) strategy(key string, def Strategy) Strategy {
	text, ok := o.str(key)
	if !ok || text == "" {
		return def
	}
	s := Strategy(strings.ToUpper(text))
	if !slices.Contains(strategies, s) {
		o.fail(key, "unknown strategy %q; valid values: %v", text, strategies)
	}
	return s
}

// period reads a duration in a column's units, or 0 if absent.
func (o *object) period(key string) float64 {
	s, ok := o.str(key)
	if !ok {
		return 0
	}
	v, err := strconv.ParseFloat(strings.TrimSpace(s), 64)
	if err != nil || v < 0 || math.IsInf(v, 0) || math.IsNaN(v) {
		o.fail(key, "must be a number of at least 0, not %q", s)
		return 0
	}
	return v
}

func (r *tableReader) readDedup(o *object) {
	on := o.boolean("dedupEnabled", false)
	d := &DedupConfig{Time: r.cfg.TimeColumn, TTL: o.period("metadataTTL")}
	if c, ok := o.str("dedupTimeColumn"); ok && c != "" {
		d.Time = c
	}
	o.ignoreFilled(ignoredUpsertKeys...)
	o.done()
	if on {
		r.cfg.Dedup = d
	}
}
