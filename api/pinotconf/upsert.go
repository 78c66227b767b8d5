package pinotconf

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

var strategies = []schema.Strategy{
	schema.Overwrite, schema.ForceOverwrite, schema.Ignore, schema.Increment, schema.Append, schema.Union, schema.Max, schema.Min,
}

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
	if r.typ == schema.Offline && (r.cfg.Upsert != nil || r.cfg.Dedup != nil) {
		r.configureSQLUpsert(o)
	}
	if !r.cfg.Model().Versioned() {
		return
	}
	if r.cfg.Indexing.SortedColumn != "" {
		o.doc.warn("tableIndexConfig.sortedColumn", "has no effect: upsert and dedup tables keep rows in arrival order")
		r.cfg.Indexing.SortedColumn = ""
	}
	r.checkColocation(o)
}

// configureSQLUpsert sets up upsert or dedup for a table without a stream. Such a table resolves
// duplicate primary keys when a SQL statement writes them, so key TTLs and deleteRecordColumn do
// not apply.
func (r *tableReader) configureSQLUpsert(o *object) {
	r.cfg.UniqueKey = true
	if u := r.cfg.Upsert; u != nil {
		if u.Deleted != "" {
			o.doc.fail("upsertConfig.deleteRecordColumn", "applies only to tables with a stream; use DELETE instead")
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
	if _, own := p.Groups[schema.GroupsCompleted]; own {
		o.doc.fail("instanceAssignmentConfigMap."+schema.GroupsCompleted, "%s", why)
	}
	if p.CompletedTag != p.ConsumingTag {
		o.doc.fail("tenants.tagOverrideConfig", "%s", why)
	}
}

func (r *tableReader) readUpsert(o *object) {
	mode, _ := o.str("mode")
	u := &schema.UpsertConfig{}
	switch strings.ToUpper(mode) {
	case "NONE":
		o.silent(o.unreadKeys()...)
		return
	case "", "FULL":
	case "PARTIAL":
		u.Partial = true
	default:
		o.fail("mode", "unknown mode %q; use FULL, PARTIAL or NONE", mode)
	}
	r.cfg.Upsert = u
	u.TTL, u.DeletedTTL = o.period("metadataTTL"), o.period("deletedKeysTTL")
	columns := o.names("comparisonColumns")
	if c, ok := o.str("comparisonColumn"); ok && len(columns) == 0 && c != "" {
		columns = []string{c}
	}
	switch len(columns) {
	case 0:
	case 1:
		u.Compare = columns[0]
	default:
		u.Comparisons = columns
	}
	u.Deleted, _ = o.str("deleteRecordColumn")
	o.readStrategies(u)
	o.silent("dropOutOfOrderRecord") // irrelevant, because out-of-order records are never visible
	if c, ok := o.str("outOfOrderRecordColumn"); ok && c != "" {
		o.warn("outOfOrderRecordColumn", "has no effect: out-of-order records never appear in query results")
	}
	o.reject("partialUpsertMergerClass")
	o.ignoreFilled(ignoredUpsertKeys...)
	o.done()
}

func (o *object) readStrategies(u *schema.UpsertConfig) {
	u.Default = o.strategy("defaultPartialUpsertStrategy", schema.Overwrite)
	list := o.child("partialUpsertStrategies")
	if list != nil {
		for _, column := range list.unreadKeys() {
			if u.Strategies == nil {
				u.Strategies = map[string]schema.Strategy{}
			}
			u.Strategies[column] = list.strategy(column, schema.Overwrite)
		}
	}
	if !u.Partial {
		if len(u.Strategies) > 0 {
			o.fail("partialUpsertStrategies", "requires mode PARTIAL")
		}
		u.Default = ""
	}
}

func (o *object) strategy(key string, def schema.Strategy) schema.Strategy {
	text, ok := o.str(key)
	if !ok || text == "" {
		return def
	}
	s := schema.Strategy(strings.ToUpper(text))
	if !slices.Contains(strategies, s) {
		o.fail(key, "unknown strategy %q; valid values: %v", text, strategies)
	}
	return s
}

// period reads a TTL, which is measured in the units of the comparison column (upsert) or the time
// column (dedup). It returns 0 if the key is absent.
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
	on := o.boolean("dedupEnabled", true)
	d := &schema.DedupConfig{TTL: o.period("metadataTTL")}
	d.Time, _ = o.str("dedupTimeColumn")
	o.ignoreFilled(ignoredUpsertKeys...)
	o.done()
	if on {
		r.cfg.Dedup = d
	}
}
