package pinotconf

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// ParsePinotTable parses a Pinot table config. It returns the config, the name without its type
// suffix, the type and warnings about ineffective keys. All errors, including unsupported features,
// are reported together.
func ParsePinotTable(b []byte) (*schema.TableConfig, string, schema.TableType, []string, error) {
	cfg, name, typ, warnings, err := ParsePartialPinotTable(b)
	if err != nil {
		cfg = nil
	}
	return cfg, name, typ, warnings, err
}

// ParsePartialPinotTable is ParsePinotTable, but also returns the partial config on error, so that
// the caller can find more errors. The config is nil if b is not a JSON object or is too large.
func ParsePartialPinotTable(b []byte) (*schema.TableConfig, string, schema.TableType, []string, error) {
	r, warnings, err := readTable(b)
	if r.cfg != nil {
		addImplied(r.cfg)
	}
	return r.cfg, r.name, r.typ, warnings, err
}

// ParseDeclaredTable is like ParsePinotTable, but leaves out the settings that other settings imply.
// DDL edits this form, so that an implied setting follows the one that it comes from.
func ParseDeclaredTable(b []byte) (*schema.TableConfig, string, schema.TableType, error) {
	r, _, err := readTable(b)
	return r.cfg, r.name, r.typ, err
}

func readTable(b []byte) (r tableReader, warnings []string, err error) {
	d := &document{}
	root, err := d.parseObject(b)
	if err != nil {
		return r, nil, err
	}
	if err := checkEntries("the table config", root.keys); err != nil {
		return r, nil, err
	}
	r.cfg = &schema.TableConfig{Raw: slices.Clone(json.RawMessage(b))}
	r.read(root)
	warnings, err = d.result()
	return r, warnings, err
}

// maxConfigEntries limits each array and object of a table config. Every node parses the config, and searches
// some of its lists once per entry.
const maxConfigEntries = 5000

// checkEntries applies maxConfigEntries to the JSON value v, which is stored under key.
func checkEntries(key string, v any) error {
	list, _ := v.([]any)
	members, _ := v.(map[string]any)
	// The digests of erased people are read in linear time, and no limit may stop an erasure.
	if len(members) > maxConfigEntries || len(list) > maxConfigEntries && key != "erased" {
		return fmt.Errorf("%.100s can have at most %d entries", key, maxConfigEntries)
	}
	for _, e := range list {
		if err := checkEntries(key, e); err != nil {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		if err := checkEntries(name, members[name]); err != nil {
			return err
		}
	}
	return nil
}

// addImplied fills in the settings whose defaults depend on other settings.
func addImplied(cfg *schema.TableConfig) {
	// A dimension such as $ts$DAY implies a timestamp index, which creates that hidden column.
	for _, t := range cfg.Indexing.StarTrees {
		for _, n := range t.Dimensions {
			if column, g, ok := schema.ParseTruncated(n); ok {
				addGranularity(&cfg.Indexing, column, g)
			}
		}
	}
	// Change events arrive in commit order. The time column of the source table says nothing about
	// that order: an UPDATE can lower it, and a delete event does not contain it.
	if u := cfg.Upsert; u != nil && len(u.Comparisons) == 0 && (!cfg.ReadsChanges() || u.Partial || u.TTL > 0 || u.DeletedTTL > 0) {
		u.Compare = cmp.Or(u.Compare, cfg.TimeColumn)
	}
	if d := cfg.Dedup; d != nil {
		d.Time = cmp.Or(d.Time, cfg.TimeColumn)
	}
	if s := cfg.Stream; s != nil && s.Kind == "s3" {
		cfg.OnGap = cmp.Or(cfg.OnGap, schema.GapResume) // a file that was deleted before it was read must not stop ingestion
	}
	if e := &cfg.Encryption; e.KMSKey != "" {
		e.SSE = cmp.Or(e.SSE, "aws:kms")
	}
}

// tableReader reads the sections of a table config into cfg.
type tableReader struct {
	cfg  *schema.TableConfig
	name string
	typ  schema.TableType
	// stream is the JSON object that holds the stream settings, or nil if the config has none.
	stream *object
	others []*object // settings of the second and later streams of the table
	// refresh is true if segmentPushType is REFRESH (each load replaces all rows).
	// batchIngestionConfig can override it.
	refresh bool
	// extended holds the lists of cfg to which addColumn has added names.
	extended []*[]string
}

func (r *tableReader) read(o *object) {
	r.readName(o)
	r.readSegments(o.child("segmentsConfig"))
	r.readTenants(o.child("tenants"))
	r.readIndexing(o.child("tableIndexConfig"))
	for _, f := range o.children("fieldConfigList") {
		r.readFieldConfig(f)
	}
	r.sortExtended()
	r.readIngestion(o.child("ingestionConfig"))
	if r.refresh && r.typ == schema.Offline && r.cfg.Retention > 0 { // Pinot never expires the rows of such a table
		r.cfg.Retention = 0
		o.warn("segmentsConfig.retentionTimeValue", "has no effect in a table whose segmentIngestionType is REFRESH")
	}
	r.readStream(o)
	r.readPlacement(o)
	r.readQuota(o.child("quota"))
	r.readEncryption(o.child("encryptionConfig"))
	r.readRouting(o.child("routing"))
	r.cfg.Buckets, _ = o.integer("buckets", 1)
	r.cfg.BucketKey = o.names("bucketKey")
	r.cfg.UniqueKey = o.boolean("uniqueKey", false)
	if r.cfg.UniqueKey && r.typ == schema.Realtime {
		o.fail("uniqueKey", "applies only to tables without a stream")
	}
	r.readKeys(o)
	r.readDimension(o)
	o.reject("segmentAssignmentConfigMap", "query")
	o.ignoreFilled("instancePartitionsMap", "tableSamplers")
	r.readTemporal(o.child("temporalConfig"))
	r.readTasks(o.child("task"))
	r.readView(o)
	o.ignoreFilled("tunerConfigs")
	o.silent("description", "tags")
	o.done()
}

// ignoreFilled is like ignore but warns only about non-empty values, because Pinot configs contain
// many empty sections.
func (o *object) ignoreFilled(keys ...string) {
	for _, k := range keys {
		if v, ok := o.take(k); ok && !isEmpty(v) {
			o.warn(k, "has no effect in Alluvium")
		}
	}
}

func (r *tableReader) readName(o *object) {
	name, _ := o.str("tableName")
	typ, _ := o.str("tableType")
	r.typ = schema.TableType(strings.ToUpper(typ))
	raw, suffix := schema.SplitTableName(name)
	switch {
	case typ == "" && suffix != "":
		r.typ = suffix
	case typ == "":
		o.fail("tableType", "is missing; use REALTIME or OFFLINE")
	case r.typ != schema.Realtime && r.typ != schema.Offline:
		o.fail("tableType", "unknown type %q; use REALTIME or OFFLINE", typ)
	case suffix != "" && suffix != r.typ:
		o.fail("tableName", "%q conflicts with tableType %s", name, r.typ)
	}
	r.name = raw
	if err := schema.CheckTableName(raw); err != nil {
		o.fail("tableName", "%v", err)
	}
}

func (r *tableReader) readSegments(o *object) {
	if o == nil {
		return
	}
	r.cfg.TimeColumn, _ = o.str("timeColumnName")
	for _, key := range []string{"replication", "replicasPerPartition"} {
		if n, ok := o.integer(key, 1); ok {
			r.cfg.Replication = n
		}
	}
	r.readRetention(o)
	if s, ok := o.str("schemaName"); ok && s != r.name && s != "" {
		o.fail("schemaName", "%q must match the table name %q", s, r.name)
	}
	o.reject("crypterClassName")
	o.ignoreFilled("replicaGroupStrategyConfig")
	push, _ := o.keys["segmentPushType"].(string)
	r.refresh = strings.EqualFold(push, "REFRESH")
	// Pinot ignores the retention of a table that has a segmentPushType but no time column.
	if push != "" && r.cfg.TimeColumn == "" && r.cfg.Retention > 0 {
		r.cfg.Retention = 0
		o.warn("retentionTimeValue", "has no effect without timeColumnName")
	}
	r.readFrequency(o, "segmentPushFrequency")
	o.ignore("timeType", "segmentPushType", "segmentAssignmentStrategy", "allowNullTimeValue",
		"minimizeDataMovement", "peerSegmentDownloadScheme", "completionConfig", "deletedSegmentsRetentionPeriod",
		"untrackedSegmentsDeletionBatchSize", "untrackedSegmentsRetentionTimeUnit", "untrackedSegmentsRetentionTimeValue")
	o.done()
}

// readFrequency reads how often files are loaded. batchIngestionConfig is read after
// segmentsConfig and wins, as in Pinot.
func (r *tableReader) readFrequency(o *object, key string) {
	if s, ok := o.str(key); ok && s != "" {
		r.cfg.Hourly = strings.EqualFold(s, "HOURLY")
	}
}

func (r *tableReader) readRetention(o *object) {
	n, hasValue := o.integer("retentionTimeValue", 0)
	unit, hasUnit := o.str("retentionTimeUnit")
	size, known := schema.UnitDuration(unit)
	switch {
	case hasUnit && unit != "" && !known:
		o.fail("retentionTimeUnit", "unknown time unit %q", unit)
	case n > 0 && !known:
		o.fail("retentionTimeUnit", "is required when retentionTimeValue is set")
	case hasUnit && unit != "" && !hasValue:
		o.fail("retentionTimeValue", "is required when retentionTimeUnit is set")
	case n > 0 && int64(n) > math.MaxInt64/int64(size):
		o.fail("retentionTimeValue", "a retention period of %d %s is too long", n, unit)
	default:
		r.cfg.Retention = time.Duration(n) * size
	}
}

func (r *tableReader) setStream(o *object) {
	if r.stream != nil && len(r.stream.keys) > 0 && len(o.keys) > 0 {
		o.doc.fail(o.path, "the stream is also configured at %s; remove one of the two configurations", r.stream.path)
		return
	}
	if len(o.keys) > 0 {
		r.stream = o
	}
}
