package pinotconf

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// readTemporal reads temporalConfig.
func (r *tableReader) readTemporal(o *object) {
	if o == nil {
		return
	}
	t := &schema.Temporal{Key: o.names("keyColumns"), PartitionBy: readPartitionBy(o.children("partitionBy"))}
	mode, _ := o.str("mode")
	switch mode {
	case "PERIOD", "SYSTEM":
	case "FORWARD":
		t.Forward = true
	default:
		o.fail("mode", "%q is not PERIOD, FORWARD or SYSTEM", mode)
	}
	t.ValidFrom, _ = o.str("validFrom")
	t.ValidTo, _ = o.str("validTo")
	t.PeriodName, _ = o.str("periodName")
	t.RowStart, _ = o.str("rowStartColumn")
	t.RowEnd, _ = o.str("rowEndColumn")
	for name, dst := range map[string]*schema.Period{"retainSystemTime": &t.RetainSystem, "retainValidTime": &t.RetainValid} {
		text, _ := o.str(name)
		p, err := schema.ReadPeriod(text)
		if err != nil {
			o.fail(name, "%v", err)
		}
		*dst = p
	}
	o.done()
	if len(t.Key) == 0 {
		o.fail("keyColumns", "is missing")
	} else if len(t.Key) > schema.MaxKeyColumns {
		o.fail("keyColumns", "has more than %d columns", schema.MaxKeyColumns)
	}
	switch {
	case mode != "SYSTEM" && t.ValidFrom == "":
		o.fail("validFrom", "is missing")
	case mode == "SYSTEM" && (t.ValidFrom != "" || t.PeriodName != "" || !t.RetainValid.Forever()):
		o.fail("mode", "validFrom, periodName and retainValidTime are not allowed in SYSTEM mode, which has no valid time")
	}
	if (mode == "PERIOD") != (t.ValidTo != "") {
		o.fail("validTo", "is required for mode PERIOD and not allowed otherwise")
	}
	r.cfg.Temporal = t
}

// temporal validates a temporal table's columns and rejects settings that would drop or reorder
// rows.
func (v *validator) temporal(cfg *schema.TableConfig) {
	t := cfg.Temporal
	if t == nil {
		switch s := cfg.Stream; {
		case s == nil:
		case s.Writable && cfg.Upsert == nil:
			v.fail("tableIndexConfig.streamConfigs: %s requires an upsertConfig; add one to allow SQL writes to this table", keyWritable)
		case s.Commits != (schema.StreamCommits{}) && (cfg.Source() == schema.SourceStream || s.Commits.Op != ""):
			v.fail("tableIndexConfig.streamConfigs: alluvium.commit.* and alluvium.op apply only to temporal tables (temporalConfig)")
		}
		return
	}
	valid, system := withoutEmpty(t.ValidFrom, t.ValidTo), withoutEmpty(t.RowStart, t.RowEnd)
	v.systemTimeColumns(system)
	if t.Forward && !t.RetainValid.Forever() {
		v.fail("temporalConfig.retainValidTime requires mode PERIOD, but the table has mode FORWARD")
	}
	v.columns("temporalConfig.keyColumns", t.Key)
	v.columns("temporalConfig", valid)
	v.partitionBy(t)
	if cfg.ReadsChanges() {
		v.temporalChanges(cfg)
	}
	seen := map[string]bool{}
	for _, name := range slices.Concat(t.Key, valid, system) {
		if seen[name] {
			v.fail("temporalConfig: column %q is specified more than once", name)
		}
		seen[name] = true
	}
	for _, name := range t.Key {
		if i := v.schema.Index(name); i >= 0 && !isTemporalKeyType(v.schema.Fields[i].Type) {
			v.fail("temporalConfig.keyColumns: column %q of type %s cannot be part of a key", name, v.schema.Fields[i].Type)
		}
	}
	var first schema.Type
	for _, name := range valid {
		i := v.schema.Index(name)
		if i < 0 {
			continue
		}
		f := &v.schema.Fields[i]
		if !f.Type.IsTime() || f.Type.List || f.Type.ID == schema.TypeTime {
			v.fail("temporalConfig: column %q of type %s is neither a date nor a timestamp", name, f.Type)
		} else if first != (schema.Type{}) && first != f.Type {
			v.fail("temporalConfig: the valid-time columns must have the same type, not %s and %s", first, f.Type)
		}
		first = f.Type
	}
	for what, is := range map[string]bool{
		"uniqueKey": cfg.UniqueKey, "upsertConfig": cfg.Upsert != nil, "dedupConfig": cfg.Dedup != nil,
		"segmentsConfig.retentionTimeValue": cfg.Retention > 0, "task": len(cfg.Tasks) > 0,
		"tableIndexConfig.sortedColumn": cfg.Indexing.SortedColumn != "",
		"a UNIQUE constraint":           len(v.schema.Uniques)+len(v.schema.UniqueIndexes) > 0, "a FOREIGN KEY": len(v.schema.ForeignKeys) > 0,
	} {
		if is {
			v.fail("temporalConfig: %s is not supported yet for temporal tables", what)
		}
	}
}

func withoutEmpty(names ...string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// systemTimeColumns validates the ROW START and ROW END columns. They must be generated columns,
// which no statement or record can write.
func (v *validator) systemTimeColumns(names []string) {
	v.columns("temporalConfig", names)
	for _, name := range names {
		i := v.schema.Index(name)
		if i < 0 {
			continue
		}
		f := &v.schema.Fields[i]
		rounded := f.HasTimePrecision && f.TimePrecision < schema.MaxTimePrecision
		if f.Type != schema.Timestamp && f.Type != schema.TimestampTZ || rounded || f.NotNull || f.Identity != schema.GeneratedStored {
			v.fail("temporalConfig: system-time column %q must be a nullable, generated timestamp with microsecond precision", name)
		}
	}
}

// isTemporalKeyType reports whether equal values of t have equal bytes, as a key requires.
func isTemporalKeyType(t schema.Type) bool {
	k := t.Kind()
	return t.Keyable() && k != schema.KindInvalid && k != schema.KindList && k != schema.KindInterval
}

// checkTemporal rejects changes to a live table's temporal mode, key or valid-time columns.
func checkTemporal(old, next *schema.Temporal) error {
	switch {
	case old == nil && next == nil:
		return nil
	case old == nil || next == nil || old.Forward != next.Forward || old.ValidFrom != next.ValidFrom ||
		old.ValidTo != next.ValidTo || !slices.Equal(old.Key, next.Key),
		old.PeriodName != next.PeriodName || old.RowStart != next.RowStart || old.RowEnd != next.RowEnd:
		return errors.New("temporalConfig cannot change, because existing rows depend on it; create a new table")
	}
	return nil
}

// readPartitionBy reads temporalConfig.partitionBy.
func readPartitionBy(list []*object) (terms []schema.PartitionTerm) {
	for _, o := range list {
		var term schema.PartitionTerm
		if term.Column, _ = o.str("column"); term.Column == "" {
			o.fail("column", "is missing")
		}
		if name, ok := o.str("granularity"); ok {
			if term.Unit, ok = schema.ParseGranularity(name); !ok {
				o.fail("granularity", "%q is not a time unit such as DAY, MONTH or YEAR", name)
			}
		}
		o.done()
		terms = append(terms, term)
	}
	return terms
}

// partitionBy checks that a temporal table's PARTITION BY uses only key columns and the valid-time
// start column. These columns cannot be dropped, and clustering by them stores a row next to later
// corrections of that row.
func (v *validator) partitionBy(t *schema.Temporal) {
	const path = "temporalConfig.partitionBy"
	for i, term := range t.PartitionBy {
		switch at := v.schema.Index(term.Column); {
		case slices.ContainsFunc(t.PartitionBy[:i], func(o schema.PartitionTerm) bool { return o.Column == term.Column }):
			v.fail("%s: column %q is specified more than once", path, term.Column)
		case term.Column != t.ValidFrom && !t.InKey(term.Column):
			v.fail("%s: cannot partition by %q: it is neither a key column nor the valid-time start column %q", path, term.Column, t.ValidFrom)
		case term.Unit != 0 && term.Column != t.ValidFrom:
			v.fail("%s: a time unit can be applied only to the valid-time start column %q, not to %q", path, t.ValidFrom, term.Column)
		case term.Unit != 0 && term.Unit < schema.GranularityDay && at >= 0 && v.schema.Fields[at].Type.ID == schema.TypeDate:
			v.fail("%s: %q is a date and cannot be truncated to %s", path, term.Column, term.Unit)
		}
	}
}

// temporalChanges validates a temporal table that ingests Debezium change events. Each event
// replaces the single current row of its key. Its valid time must therefore start at the event's
// source timestamp, and it must not be unnested into several rows.
func (v *validator) temporalChanges(cfg *schema.TableConfig) {
	const prefix, sourceTime = "temporalConfig: with the debezium decoder, ", "__source_ts_ms"
	if i := v.schema.Index(cfg.Temporal.ValidFrom); i >= 0 {
		f := &v.schema.Fields[i]
		if cfg.Temporal.Forward || f.Type.ID == schema.TypeDate || strings.TrimPrefix(cmp.Or(f.Path, f.Name), "$.") != sourceTime {
			v.fail(prefix+"valid time must be a timestamp period that starts at %s; change or remove the valid-time columns", sourceTime)
		}
	}
	if cfg.Stream.Commits.Op != "" {
		v.fail(prefix + "stream.op is not supported")
	}
	unnests := func(f schema.Field) bool { return strings.Contains(f.Path, "[*]") }
	if c := cfg.Ingestion.Complex; c != nil && len(c.Unnest) > 0 || slices.ContainsFunc(v.schema.Fields, unnests) {
		v.fail(prefix + "arrays cannot be unnested into rows")
	}
}
