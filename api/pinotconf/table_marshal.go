package pinotconf

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// TableDocument returns the document for a config that ParseDeclaredTable has returned and the
// caller may have edited since. That is cfg.Raw if it still has the same meaning, and otherwise a
// translation.
func TableDocument(name string, typ schema.TableType, cfg *schema.TableConfig) []byte {
	doc := MarshalTable(name, typ, cfg)
	if submitted, err := TranslateTable(cfg.Raw); err == nil && bytes.Equal(submitted, doc) {
		return cfg.Raw
	}
	return doc
}

// TranslateTable rewrites a table config as MarshalTable spells it.
func TranslateTable(doc []byte) ([]byte, error) {
	cfg, name, typ, err := ParseDeclaredTable(doc)
	if err != nil {
		return nil, err
	}
	return MarshalTable(name, typ, cfg), nil
}

// MarshalTable is the inverse of ParseDeclaredTable. Of the keys of cfg.Raw that have no effect, it
// keeps only the user's annotations: description, tags and metadata.customConfigs. It does not
// validate cfg.
func MarshalTable(name string, typ schema.TableType, cfg *schema.TableConfig) []byte {
	doc := tableFields(cfg)
	doc["tableName"], doc["tableType"] = name, typ
	return doc.encode()
}

// MarshalConfigOption is like MarshalTable, but returns a value for the SQL option config. It leaves
// out the name and the types of the table and its stream, which CREATE TABLE states in other ways.
// It also leaves out the given keys of streamConfigs, and returns their values separately.
func MarshalConfigOption(cfg *schema.TableConfig, streamKeys []string) (option []byte, streamValues map[string]string) {
	doc := tableFields(cfg)
	stream, _ := doc["tableIndexConfig"].(fields)["streamConfigs"].(map[string]string)
	delete(stream, "streamType")
	streamValues = map[string]string{}
	for _, key := range streamKeys {
		if value := stream[key]; value != "" {
			streamValues[key] = value
			delete(stream, key)
		}
	}
	return doc.encode(), streamValues
}

// fields is a JSON object with fixed keys, in which an absent key means the zero value. Objects
// whose keys are chosen by the user have other map types, because their empty entries are significant.
type fields map[string]any

func (f fields) encode() []byte {
	doc, _ := json.Marshal(f.compact()) // cannot fail: a config holds no infinite numbers
	return doc
}

// compact deletes the zero and empty values from f and the objects in it, and returns f.
func (f fields) compact() fields {
	for key, value := range f {
		switch value := value.(type) {
		case fields:
			value.compact()
		case []fields:
			for _, element := range value {
				element.compact()
			}
		case map[string]fields:
			for _, element := range value {
				element.compact()
			}
		}
		v := reflect.ValueOf(value)
		if value == nil || v.IsZero() || (v.Kind() == reflect.Map || v.Kind() == reflect.Slice) && v.Len() == 0 {
			delete(f, key)
		}
	}
	return f
}

// listOf translates each element of a list.
func listOf[T, U any](list []T, translate func(T) U) (out []U) {
	for _, x := range list {
		out = append(out, translate(x))
	}
	return out
}

// mapOf translates each value of a map.
func mapOf[T any](m map[string]T, translate func(T) fields) map[string]fields {
	out := make(map[string]fields, len(m))
	for key, x := range m {
		out[key] = translate(x)
	}
	return out
}

var selectorNames = map[schema.InstanceSelector]string{schema.SelectReplicaGroup: "replicaGroup", schema.SelectStrictReplicaGroup: "strictReplicaGroup"}

func tableFields(cfg *schema.TableConfig) fields {
	var notes struct {
		Description, Tags any
		Metadata          struct{ CustomConfigs map[string]any }
	}
	_ = json.Unmarshal(cfg.Raw, &notes) // Raw is valid or, for a new table, empty
	index, ingestion, p := indexFields(&cfg.Indexing), ingestionFields(cfg), &cfg.Placement
	index["aggregateMetrics"] = cfg.Ingestion.SumMetrics
	if streams := streamMaps(cfg); len(streams) == 1 {
		index["streamConfigs"] = streams[0]
	} else {
		ingestion["streamIngestionConfig"] = fields{"streamConfigMaps": streams}
	}
	// The parser sorts the tiers by precedence, but people list them in the order that a segment ages.
	tiers := slices.SortedStableFunc(slices.Values(p.Tiers), func(a, b schema.TierConfig) int { return cmp.Compare(a.Age, b.Age) })
	return fields{
		"description":      notes.Description,
		"tags":             notes.Tags,
		"metadata":         fields{"customConfigs": customConfigs(cfg, notes.Metadata.CustomConfigs)},
		"segmentsConfig":   segmentFields(cfg),
		"tableIndexConfig": index,
		"fieldConfigList":  columnFields(&cfg.Indexing),
		"ingestionConfig":  ingestion,
		"tenants": fields{
			"broker": cfg.BrokerTenant, "server": cfg.ServerTenant,
			"tagOverrideConfig": fields{"realtimeConsuming": p.ConsumingTag, "realtimeCompleted": p.CompletedTag},
		},
		"tierConfigs":                 listOf(tiers, tierFields),
		"instanceAssignmentConfigMap": mapOf(p.Groups, groupFields),
		"quota":                       fields{"storage": formatDataSize(cfg.Quota.StorageBytes), "maxQueriesPerSecond": cfg.Quota.QueriesPerSecond},
		"encryptionConfig":            fields{"mode": EncryptionModes[cfg.Encryption.SSE], "kmsKeyId": cfg.Encryption.KMSKey, "key": cfg.Encryption.Key},
		"routing":                     fields{"instanceSelectorType": selectorNames[cfg.Selector]},
		"buckets":                     cfg.Buckets,
		"bucketKey":                   cfg.BucketKey,
		"uniqueKey":                   cfg.UniqueKey,
		"isDimTable":                  cfg.Dimension,
		"upsertConfig":                upsertFields(cfg.Upsert),
		"dedupConfig":                 dedupFields(cfg.Dedup),
		"temporalConfig":              temporalFields(cfg.Temporal),
		"task":                        fields{"taskTypeConfigsMap": cfg.Tasks},
		"isMaterializedView":          cfg.Tasks[schema.TaskMaterializedView] != nil,
	}
}

// customConfigs returns metadata.customConfigs. submitted supplies the keys that Alluvium ignores.
func customConfigs(cfg *schema.TableConfig, submitted map[string]any) fields {
	out := fields{}
	maps.Copy(out, submitted)
	out[keyRebalance], out[KeyImportWatermark], out[keySnapshotRetention] = cfg.Placement.Rebalance, formatInt(cfg.ImportWatermark), nil
	if d := cfg.SnapshotRetention; d != nil {
		out[keySnapshotRetention] = d.String()
	}
	return out
}

func segmentFields(cfg *schema.TableConfig) fields {
	out := fields{"timeColumnName": cfg.TimeColumn, "replication": formatInt(cfg.Replication)}
	if cfg.Hourly {
		out["segmentPushFrequency"] = "HOURLY"
	}
	if cfg.Retention > 0 {
		n, unit := InLargestUnit(cfg.Retention)
		out["retentionTimeValue"], out["retentionTimeUnit"] = formatInt(n), unit
	}
	return out
}

// InLargestUnit expresses d in the largest of Pinot's time units, such as DAYS, that divides it.
func InLargestUnit(d time.Duration) (n int64, unit string) {
	for _, unit := range []string{"DAYS", "HOURS", "MINUTES", "SECONDS", "MILLISECONDS", "MICROSECONDS"} {
		if size, _ := schema.UnitDuration(unit); d%size == 0 {
			return int64(d / size), unit
		}
	}
	return int64(d), "NANOSECONDS"
}

func tierFields(t schema.TierConfig) fields {
	out := fields{
		"name": t.Name, "serverTag": t.Tag, "storageType": "pinot_server",
		"segmentSelectorType": "time", "segmentAge": formatPeriod(t.Age), "segmentList": t.Segments,
		"tierBackend": "local", "tierBackendProperties": fields{"storageClass": t.StorageClass},
	}
	if t.Age == 0 {
		out["segmentSelectorType"] = "fixed"
	}
	if t.Remote {
		out["tierBackend"] = "s3"
	}
	return out
}

func groupFields(g schema.GroupConfig) fields {
	return fields{
		"tagPoolConfig": fields{"tag": g.Tag, "numPools": g.NumPools, "pools": g.Pools},
		"replicaGroupPartitionConfig": fields{
			"replicaGroupBased": g.ReplicaGroups > 0, "numReplicaGroups": g.ReplicaGroups,
			"numInstances": g.Instances, "numInstancesPerReplicaGroup": g.PerReplicaGroup,
			"numPartitions": g.Partitions, "numInstancesPerPartition": g.PerPartition,
		},
	}
}

func upsertFields(u *schema.UpsertConfig) fields {
	if u == nil {
		return nil
	}
	out := fields{
		"mode": "FULL", "partialUpsertStrategies": u.Strategies, "comparisonColumn": u.Compare, "comparisonColumns": u.Comparisons,
		"deleteRecordColumn": u.Deleted, "metadataTTL": u.TTL, "deletedKeysTTL": u.DeletedTTL,
	}
	if u.Partial {
		out["mode"] = "PARTIAL"
	}
	if u.Default != schema.Overwrite {
		out["defaultPartialUpsertStrategy"] = u.Default
	}
	return out
}

func dedupFields(d *schema.DedupConfig) fields {
	if d == nil {
		return nil
	}
	return fields{"dedupEnabled": true, "dedupTimeColumn": d.Time, "metadataTTL": d.TTL}
}

func temporalFields(t *schema.Temporal) fields {
	if t == nil {
		return nil
	}
	mode := "PERIOD"
	if t.SystemOnly() {
		mode = "SYSTEM"
	} else if t.Forward {
		mode = "FORWARD"
	}
	return fields{
		"mode": mode, "keyColumns": t.Key, "validFrom": t.ValidFrom, "validTo": t.ValidTo, "periodName": t.PeriodName,
		"rowStartColumn": t.RowStart, "rowEndColumn": t.RowEnd,
		"retainSystemTime": FormatRetention(t.RetainSystem), "retainValidTime": FormatRetention(t.RetainValid),
		"partitionBy": listOf(t.PartitionBy, func(term schema.PartitionTerm) fields {
			if term.Unit == 0 {
				return fields{"column": term.Column}
			}
			return fields{"column": term.Column, "granularity": term.Unit.String()}
		}),
	}
}

// FormatRetention is the inverse of schema.ReadPeriod.
func FormatRetention(p schema.Period) string {
	var words []string
	add := func(n int, unit string) {
		if n > 1 {
			unit += "s"
		}
		if n > 0 {
			words = append(words, strconv.Itoa(n), unit)
		}
	}
	add(p.Months/12, "year")
	add(p.Months%12, "month")
	add(p.Days, "day")
	add(int(p.Time/time.Hour), "hour")
	add(int(p.Time%time.Hour/time.Minute), "minute")
	add(int(p.Time%time.Minute/time.Second), "second")
	return strings.Join(words, " ")
}

// formatInt spells a number for a key that is a string in Pinot. It returns "" for 0.
func formatInt[T int | int64](n T) string {
	if n == 0 {
		return ""
	}
	return strconv.FormatInt(int64(n), 10)
}

// formatPeriod is the inverse of parsePeriod. It returns "" for 0.
func formatPeriod(d time.Duration) string {
	for _, unit := range []string{"d", "h", "m", "s", "ms"} {
		if size := periodUnits[unit]; d > 0 && d%size == 0 {
			return formatInt(int64(d/size)) + unit
		}
	}
	return ""
}

// formatDataSize is the inverse of parseDataSize. It returns "" for 0.
func formatDataSize(n int64) string {
	unit := ""
	for _, next := range []string{"K", "M", "G", "T"} {
		if n == 0 || n%1024 != 0 {
			break
		}
		n, unit = n/1024, next
	}
	return formatInt(n) + unit
}
