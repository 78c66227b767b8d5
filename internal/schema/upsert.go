package schema

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

// UpsertConfig makes a row take the place of the one before it that has the same
// primary key. Rows of one key must come in one partition of the stream.
type UpsertConfig struct {
	// Partial merges each row with the one before it, by column: Strategies, and
	// Default for columns that it lacks.
	Partial    bool                `json:",omitempty"`
	Strategies map[string]Strategy `json:",omitempty"`
	Default    Strategy            `json:",omitempty"`
	// Compare is the column that tells which of two rows is newer: a late row whose
	// value is lower changes nothing. "" means the order of arrival.
	Compare string `json:",omitempty"`
	// Comparisons are used in the place of Compare where several sources write rows, each with a column of
	// its own: a row is compared by those of them that it has, and the others keep their values.
	Comparisons []string `json:",omitempty"`
	// Deleted is a BOOLEAN column; a row where it is true takes its key away.
	Deleted string `json:",omitempty"`
	// TTL is how far the value of Compare may fall behind the highest one until a key is
	// forgotten, DeletedTTL the same for deleted keys; 0 means never.
	TTL        float64 `json:",omitempty"`
	DeletedTTL float64 `json:",omitempty"`
}

// ComparedBy tells whether a column says which of two rows is newer.
func (u *UpsertConfig) ComparedBy(column string) bool {
	return column == u.Compare || slices.Contains(u.Comparisons, column)
}

// DedupConfig leaves out rows whose primary key a row before them has.
type DedupConfig struct {
	// Time is the column that TTL is about, as in UpsertConfig.
	Time string  `json:",omitempty"`
	TTL  float64 `json:",omitempty"`
}

// Together reports whether all segments of a partition have the same servers, and a
// query reads them on one of these: which rows it sees depends on all of them.
func (c *TableConfig) Together() bool { return c.Replaces() || c.Temporal != nil }

// Replaces reports whether rows of a stream take the place of others that have the same primary key:
// whoever reads them finds out which ones stand.
func (c *TableConfig) Replaces() bool { return (c.Upsert != nil || c.Dedup != nil) && !c.UniqueKey }

// Overwrites reports whether rows that SQL inserts take the place of others that have the same primary
// key, or are left out: who writes sees to it.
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

// KeyHolds reports whether queries never see two rows with the same primary key.
func (c *TableConfig) KeyHolds() bool { return c != nil && (c.UniqueKey || c.Replaces()) }

// MergedBy returns for each column how a row takes over what the one before it had: "" for columns that
// stay as they come.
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

// Strategy says how a partial upsert makes one value of two.
type Strategy string

// The strategies, by Pinot's names. A NULL leaves the other value.
const (
	Overwrite      Strategy = "OVERWRITE"
	ForceOverwrite Strategy = "FORCE_OVERWRITE" // also by NULL
	Ignore         Strategy = "IGNORE"          // keeps the old value
	Increment      Strategy = "INCREMENT"       // their sum
	Append         Strategy = "APPEND"          // the elements of both
	Union          Strategy = "UNION"           // without repetitions
	Max            Strategy = "MAX"
	Min            Strategy = "MIN"
)

var strategies = []Strategy{Overwrite, ForceOverwrite, Ignore, Increment, Append, Union, Max, Min}

// withoutMeaning are keys about how Pinot keeps its keys, which are kept in one way here:
// some 20 bytes each beside the heap, and found again from the segments at each start.
var withoutMeaning = []string{"hashFunction", "enableSnapshot", "snapshot", "enablePreload", "preload", "metadataManagerClass", "metadataManagerConfigs",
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
		r.written(o)
	}
	if !r.cfg.Together() {
		return
	}
	if r.cfg.Indexing.SortedColumn != "" {
		o.doc.warn("tableIndexConfig.sortedColumn", "has no effect: upsert and dedup tables keep rows in arrival order")
		r.cfg.Indexing.SortedColumn = ""
	}
	r.keptTogether(o)
}

// written has the rows that SQL inserts into a table without a stream take the place of others. Who writes
// them looks for their keys, so that none of what is kept of keys has a meaning.
func (r *tableReader) written(o *object) {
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

// keptTogether refuses what would tear partitions apart.
func (r *tableReader) keptTogether(o *object) {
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
		o.silent(o.untaken()...)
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
	o.silent("dropOutOfOrderRecord") // nobody sees them in any case
	if c, ok := o.str("outOfOrderRecordColumn"); ok && c != "" {
		o.warn("outOfOrderRecordColumn", "has no effect: out-of-order records never appear in query results")
	}
	o.refuse("partialUpsertMergerClass")
	o.ignoreFilled(withoutMeaning...)
	o.done()
}

func (o *object) readStrategies(u *UpsertConfig) {
	u.Default = o.strategy("defaultPartialUpsertStrategy", Overwrite)
	list := o.child("partialUpsertStrategies")
	if list != nil {
		for _, column := range list.untaken() {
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

// period reads a length in the unit of a column, 0 for none.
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
	o.ignoreFilled(withoutMeaning...)
	o.done()
	if on {
		r.cfg.Dedup = d
	}
}
