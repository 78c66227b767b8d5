package pinotconf

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// TestTableGolden compares the parsed form of each table config in testdata with its golden file.
func TestTableGolden(t *testing.T) {
	files, err := filepath.Glob("testdata/pinot/*.table.json")
	if err != nil || len(files) == 0 {
		t.Fatal("no table configs", err)
	}
	for _, file := range files {
		in, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		cfg, name, typ, warnings, err := ParsePinotTable(in)
		var out strings.Builder
		if err != nil {
			fmt.Fprintf(&out, "error:\n%v\n", err)
		} else {
			cfg.Raw = nil
			doc, err := json.MarshalIndent(cfg, "", "  ")
			if err != nil {
				t.Fatal(err)
			}
			fmt.Fprintf(&out, "%s %s\n%s\n", name, typ, doc)
		}
		fmt.Fprintf(&out, "warnings:\n%s\n", strings.Join(warnings, "\n"))
		golden(t, strings.Replace(file, ".table.json", ".read", 1), []byte(out.String()))
	}
}

// tableDoc returns a REALTIME table config with additional top-level keys and stream keys.
func tableDoc(more, stream string) string {
	return `{"tableName":"t","tableType":"REALTIME","tableIndexConfig":{"streamConfigs":{"streamType":"kafka",
"stream.kafka.topic.name":"x","stream.kafka.broker.list":"b:1"` + stream + `}}` + more + `}`
}

func TestTableStream(t *testing.T) {
	f := func(stream string, check func(*schema.TableConfig) bool) {
		t.Helper()
		cfg, _, _, _, err := ParsePinotTable([]byte(tableDoc("", stream)))
		if err != nil || !check(cfg) {
			t.Errorf("%s: %v, %+v", stream, err, cfg)
		}
	}
	f(``, func(c *schema.TableConfig) bool {
		return c.Stream.Kind == "kafka" && c.Stream.Topic == "x" && c.Stream.Decoder == "json" && c.Stream.Start == "" &&
			c.Stream.Properties["stream.kafka.broker.list"] == "b:1" && c.OnGap == ""
	})
	const flush = `,"realtime.segment.flush.threshold.`
	f(flush+`rows":"15000"`, func(c *schema.TableConfig) bool { return c.Stream.FlushRows == 15000 })
	f(flush+`rows":15000`, func(c *schema.TableConfig) bool { return c.Stream.FlushRows == 15000 })
	f(flush+`rows":"0"`, func(c *schema.TableConfig) bool { return c.Stream.FlushRows == 0 })
	f(flush+`time":"2m"`, func(c *schema.TableConfig) bool { return c.Stream.FlushTime == 2*time.Minute })
	f(flush+`time":"1d12h"`, func(c *schema.TableConfig) bool { return c.Stream.FlushTime == 36*time.Hour })
	f(flush+`time":"60000"`, func(c *schema.TableConfig) bool { return c.Stream.FlushTime == time.Minute })
	f(flush+`segment.size":"150M"`, func(c *schema.TableConfig) bool { return c.Stream.FlushBytes == 150<<20 })
	f(flush+`segment.size":"1.5GB"`, func(c *schema.TableConfig) bool { return c.Stream.FlushBytes == 3<<29 })
	f(flush+`size":"100000"`, func(c *schema.TableConfig) bool { return c.Stream.FlushRows == 100000 && c.Stream.FlushBytes == 0 })
	f(flush+`size":"100M"`, func(c *schema.TableConfig) bool { return c.Stream.FlushBytes == 100<<20 && c.Stream.FlushRows == 0 })
	const start = `,"stream.kafka.consumer.prop.auto.offset.reset":`
	for in, want := range map[string]string{"smallest": "smallest", "earliest": "smallest", "LATEST": "largest",
		"2024-05-01T00:00:00Z": "2024-05-01T00:00:00Z", "1714521600000": "1714521600000", "offset:12": "offset:12"} {
		f(start+`"`+in+`"`, func(c *schema.TableConfig) bool { return c.Stream.Start == want })
	}
	f(`,"alluvium.on.gap":"resume"`, func(c *schema.TableConfig) bool { return c.OnGap == schema.GapResume })
	f(`,"topic.consumption.rate.limit":"250.5"`, func(c *schema.TableConfig) bool { return c.Stream.RowsPerSecond == 250.5 })
	f(`,"alluvium.max.record.bytes":"2M"`, func(c *schema.TableConfig) bool { return c.MaxRecordSize == 2<<20 })
	f(`,"stream.kafka.decoder.class.name":"org.apache.pinot.plugin.inputformat.json.JSONMessageDecoder"`,
		func(c *schema.TableConfig) bool { return c.Stream.Decoder == "json" })
}

func TestTableErrors(t *testing.T) {
	f := func(doc, want string) {
		t.Helper()
		if _, _, _, _, err := ParsePinotTable([]byte(doc)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v does not contain %q", doc, err, want)
		}
	}
	f(`{"tableType":"REALTIME"}`, "tableName: is missing")
	f(`{"tableName":"t"}`, "tableType: is missing")
	f(`{"tableName":"t","tableType":"HYBRID"}`, `tableType: unknown type "HYBRID"`)
	f(`{"tableName":"t","tableType":"REALTIME"}`, "a REALTIME table needs a stream")
	f(`{"tableName":"t_OFFLINE","tableType":"REALTIME"}`, "conflicts with tableType")
	f(`{"tableName":"t_OFFLINE_REALTIME","tableType":"REALTIME"}`, "ends in _OFFLINE")
	f(`{"tableName":"a/b","tableType":"OFFLINE"}`, `contains '/'`)
	f(`{"tableName":"a.b.c","tableType":"OFFLINE"}`, "must be of the form name or schema.name")
	f(`{"tableName":".b","tableType":"OFFLINE"}`, "must be of the form name or schema.name")
	f(`{"tableName":"t","tableType":"OFFLINE","isMaterializedView":true}`, "MaterializedViewTask.definedSQL: is required")
	for _, more := range []struct{ doc, want string }{
		{`,"upsertConfig":{"mode":"ALL"}`, `upsertConfig.mode: unknown mode "ALL"`},
		{`,"upsertConfig":{"mode":"FULL","partialUpsertMergerClass":"x"}`, "upsertConfig.partialUpsertMergerClass: is not supported yet"},
		{`,"upsertConfig":{"mode":"FULL","metadataTTL":-1}`, "upsertConfig.metadataTTL: must be a number of at least 0"},
		{`,"upsertConfig":{"mode":"FULL","partialUpsertStrategies":{"a":"MAX"}}`, "partialUpsertStrategies: requires mode PARTIAL"},
		{`,"upsertConfig":{"mode":"PARTIAL","partialUpsertStrategies":{"a":"AVG"}}`, `partialUpsertStrategies.a: unknown strategy "AVG"`},
		{`,"upsertConfig":{"mode":"FULL"},"dedupConfig":{"dedupEnabled":true}`, "dedupConfig: conflicts with upsertConfig"},
		{`,"upsertConfig":{"mode":"FULL"},"tierConfigs":[{"name":"x","serverTag":"a","segmentSelectorType":"fixed"}]`,
			"tierConfigs: the segments of a partition are always colocated"},
		{`,"tierConfigs":[{"name":"x"}]`, "tierConfigs[0].serverTag: is missing"},
		{`,"tierConfigs":[{"name":"x","serverTag":"a","segmentSelectorType":"time","segmentAge":"old"}]`, `tierConfigs[0].segmentAge: "old" is not a period`},
		{`,"tierConfigs":[{"name":"OFFLINE","serverTag":"a","segmentSelectorType":"fixed"}]`, "reserved"},
		{`,"instanceAssignmentConfigMap":{"OFFLINE":{}}`, "does not apply to a table of type REALTIME"},
		{`,"instanceAssignmentConfigMap":{"cold":{}}`, "must be CONSUMING, COMPLETED, OFFLINE or the name of a tier"},
		{`,"instanceAssignmentConfigMap":{"CONSUMING":{"replicaGroupPartitionConfig":{"replicaGroupBased":true}}}`, "numReplicaGroups: is missing"},
		{
			`,"instanceAssignmentConfigMap":{"CONSUMING":{"replicaGroupPartitionConfig":{"replicaGroupBased":true,"numReplicaGroups":1,"numPartitions":2000000000}}}`,
			"numPartitions: must be at most",
		},
		{`,"instanceAssignmentConfigMap":{"CONSUMING":{"constraintConfig":{"constraints":["a"]}}}`, "constraintConfig: is not supported yet"},
		{`,"metadata":{"customConfigs":{"alluvium.rebalance":"maybe"}}`, "must be on or off"},
		{`,"metadata":{"customConfigs":{"alluvium.snapshot.retention":"25h"}}`, "must be a duration of up to 24h"},
		{`,"quota":{"storage":"much"}`, "quota.storage"},
		{`,"quota":{"maxQueriesPerSecond":"-1"}`, "quota.maxQueriesPerSecond"},
		{`,"quota":{"rateLimiterUnit":"MINUTES"}`, "quota.rateLimiterUnit: is not supported yet"},
		{`,"routing":{"instanceSelectorType":"multiStage"}`, "routing.instanceSelectorType"},
		{`,"routing":{"segmentPrunerTypes":["bloom"]}`, "routing.segmentPrunerTypes"},
		{`,"temporalConfig":{"mode":"PERIOD"}`, "temporalConfig.keyColumns: is missing"},
		{`,"temporalConfig":{"mode":"SYSTEM","keyColumns":` + columnNames(33) + `}`, "temporalConfig.keyColumns: has more than 32 columns"},
		{`,"segmentsConfig":{"replication":"none"}`, "segmentsConfig.replication: must be an integer of at least 1"},
		{`,"segmentsConfig":{"replicasPerPartition":0}`, "segmentsConfig.replicasPerPartition: must be an integer of at least 1"},
		{`,"segmentsConfig":{"retentionTimeValue":"5"}`, "retentionTimeUnit: is required"},
		{`,"segmentsConfig":{"retentionTimeValue":"5","retentionTimeUnit":"WEEKS"}`, `unknown time unit "WEEKS"`},
		{`,"segmentsConfig":{"retentionTimeValue":"999999999999","retentionTimeUnit":"DAYS"}`, "too long"},
		{`,"segmentsConfig":{"schemaName":"u"}`, "must match the table name"},
		{`,"segmentsConfig":[]`, "segmentsConfig: must be an object"},
		{`,"isDimTable":true`, "a dimension table must be OFFLINE"},
		{`,"ingestionConfig":{"filterConfig":{"filterFunction":"Groovy({a > 1}, a)"}}`, "filterFunction: Groovy is not supported"},
		{`,"ingestionConfig":{"complexTypeConfig":{"prefixesToRename":{"a.":"","b.":""}}}`, "two prefixes are renamed to the same name"},
		{`,"ingestionConfig":{"transformConfigs":[{"columnName":"a","transformFunction":"1"},{"columnName":"a","transformFunction":"2"}]}`,
			`"a" is specified more than once`},
		{`,"ingestionConfig":{"aggregationConfigs":[{"columnName":"a","aggregationFunction":"DISTINCTCOUNTHLL(b)"}]}`, "DISTINCTCOUNTHLL is not supported"},
		{`,"ingestionConfig":{"batchIngestionConfig":{"batchConfigMaps":[{"inputDirURI":"hdfs://a"}]}}`, "hdfs:// is not supported"},
		{`,"ingestionConfig":{"streamIngestionConfig":{"streamConfigMaps":[{"streamType":"kafka"}]}}`,
			"the stream is also configured at tableIndexConfig.streamConfigs"},
		{`,"fieldConfigList":[{"name":"a","indexes":{"ifst":{}}}]`, "fieldConfigList[0].indexes.ifst: the index is not supported yet"},
		{`,"fieldConfigList":[{"name":"a","compressionCodec":"BROTLI"}]`, `the codec "BROTLI" is not supported`},
		{`,"fieldConfigList":[{"name":"a","encodingType":"PACKED"}]`, `unknown encoding "PACKED"`},
		{`,"fieldConfigList":[{"indexType":"INVERTED"}]`, "fieldConfigList[0].name: is missing"},
	} {
		f(tableDoc(more.doc, ""), more.want)
	}
	f(`{"tableName":"t","tableType":"OFFLINE","tableIndexConfig":{"sortedColumn":["a","b"]}}`, "more than one column")
	f(`{"tableName":"t","tableType":"OFFLINE","tableIndexConfig":{"invertedIndexColumns":["a","a"]}}`, `"a" is specified more than once`)
	f(`{"tableName":"t","tableType":"OFFLINE","tableIndexConfig":{"streamConfigs":{"streamType":"kafka"}}}`, "an OFFLINE table cannot have a stream")
	for _, stream := range []struct{ doc, want string }{
		{`,"realtime.segment.flush.threshold.time":"soon"`, `["realtime.segment.flush.threshold.time"]: "soon" is not a period`},
		{`,"realtime.segment.flush.threshold.rows":"-1"`, `must be an integer`},
		{`,"realtime.segment.flush.threshold.segment.size":"big"`, `"big" is not a size`},
		{`,"stream.kafka.consumer.prop.auto.offset.reset":"2d"`, `"2d" must be smallest`},
		{`,"stream.kafka.consumer.type":"highlevel"`, `consumer type "highlevel" is not supported`},
		{`,"stream.kafka.decoder.class.name":"x.KafkaAvroMessageDecoder"`, `decoder "x.KafkaAvroMessageDecoder" is not supported`},
		{`,"stream.kafka.decoder.class.name":"x.KafkaConfluentSchemaRegistryAvroMessageDecoder"`, `schema.registry.rest.url"]: is missing`},
		{`,"stream.kafka.decoder.class.name":"avro"`, `decoder.prop.schema"]: is required`},
		{`,"stream.kafka.decoder.class.name":"protobuf","stream.kafka.decoder.prop.descriptorFile":"a.desc"`, `supply the contents of the .proto file`},
		{`,"stream.kafka.decoder.class.name":"csv","stream.kafka.decoder.prop.delimiter":"||"`, `"||" must be a single byte`},
		{`,"alluvium.on.gap":"panic"`, `"panic" must be "stop" or "resume"`},
		{`,"topic.consumption.rate.limit":"-1"`, `"-1" is not a valid number of records per second`},
		{`,"stream.kafka.topic.name":""`, `topic.name"]: is missing`},
		{`,"streamType":"pulsar"`, `"pulsar" is not supported; use kafka, kinesis or s3`},
	} {
		f(tableDoc("", stream.doc), stream.want)
	}
}

func TestPeriodsAndSizes(t *testing.T) {
	for _, bad := range []string{"", "h", "5x", "5h3", "-5m", "99999999999d", "5 weeks", "1hm"} {
		if d, err := parsePeriod(bad); err == nil {
			t.Errorf("period %q is read as %v", bad, d)
		}
	}
	for _, bad := range []string{"", "M", "5X", "-5M", "1.2.3M", "99999999T"} {
		if n, err := parseDataSize(bad); err == nil {
			t.Errorf("size %q is read as %d", bad, n)
		}
	}
}

func TestValidate(t *testing.T) {
	s, _, err := ParsePinotSchema([]byte(`{"schemaName":"t","dimensionFieldSpecs":[{"name":"a","dataType":"STRING"},
 {"name":"mv","dataType":"INT","singleValueField":false},{"name":"sym","dataType":"SYMBOL"}],
 "dateTimeFieldSpecs":[{"name":"ts","dataType":"TIMESTAMP","format":"TIMESTAMP"},{"name":"txt","dataType":"STRING","format":"SIMPLE_DATE_FORMAT|yyyy"}]}`))
	if err != nil {
		t.Fatal(err)
	}
	f := func(want string, cfg schema.TableConfig) {
		t.Helper()
		err := Validate(&cfg, s)
		switch {
		case want == "" && err != nil:
			t.Errorf("%+v: %v", cfg, err)
		case want != "" && (err == nil || !strings.Contains(err.Error(), want)):
			t.Errorf("%+v: error %v does not contain %q", cfg, err, want)
		}
	}
	f("", schema.TableConfig{TimeColumn: "ts", ArrivalColumns: []string{"ts"}, Retention: time.Hour,
		Indexing: schema.IndexingConfig{Inverted: []string{"a"}, SortedColumn: "a", NoDictionary: []string{"mv"}}})
	f(`timeColumnName: column "tss" does not exist in the schema, did you mean ts?`, schema.TableConfig{TimeColumn: "tss"})
	f(`timeColumnName: column "a" must be listed in dateTimeFieldSpecs`, schema.TableConfig{TimeColumn: "a"})
	f(`invertedIndexColumns: column "z" does not exist`, schema.TableConfig{Indexing: schema.IndexingConfig{Inverted: []string{"z"}}})
	f(`has no dictionary`, schema.TableConfig{Indexing: schema.IndexingConfig{Inverted: []string{"a"}, NoDictionary: []string{"a"}}})
	f("", schema.TableConfig{Indexing: schema.IndexingConfig{Inverted: []string{"mv"}}})
	f(`has no dictionary`, schema.TableConfig{Indexing: schema.IndexingConfig{Inverted: []string{"mv"}, NoDictionary: []string{"mv"}}})
	f(`always has a dictionary`, schema.TableConfig{Indexing: schema.IndexingConfig{NoDictionary: []string{"sym"}}})
	f(`"mv" is a multi-value column`, schema.TableConfig{Indexing: schema.IndexingConfig{SortedColumn: "mv"}})
	f(`fieldConfigList: column "q" does not exist`, schema.TableConfig{Indexing: schema.IndexingConfig{Compression: map[string]string{"q": "LZ4"}}})
	f(`"a" of type STRING cannot store the timestamp of a stream record`, schema.TableConfig{ArrivalColumns: []string{"a"}})
	f(`"txt" of type STRING cannot store`, schema.TableConfig{ArrivalColumns: []string{"txt"}})
}

func FuzzParsePinotTable(f *testing.F) {
	files, _ := filepath.Glob("testdata/pinot/*.table.json")
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Add([]byte(tableDoc(`,"fieldConfigList":[{"name":"a","indexes":{"inverted":{"disabled":"true"}}}]`, `,"alluvium.on.gap":"stop"`)))
	f.Fuzz(func(t *testing.T, b []byte) {
		cfg, name, typ, _, err := ParsePartialPinotTable(b)
		if cfg != nil {
			_ = Validate(cfg, indexedSchema) // Validate must tolerate partial configs
		}
		if err != nil {
			return
		}
		if cfg == nil || name == "" || typ != schema.Realtime && typ != schema.Offline || (cfg.Stream != nil) != (typ == schema.Realtime) {
			t.Fatalf("read %+v, %q, %q", cfg, name, typ)
		}
		if err := schema.CheckTableName(name); err != nil {
			t.Fatal(err)
		}
	})
}

func TestPlacement(t *testing.T) {
	cfg, _, _, warnings, err := ParsePinotTable([]byte(tableDoc(
		`,"tenants":{"server":"x","tagOverrideConfig":{"realtimeConsuming":"a_REALTIME","realtimeCompleted":"b_OFFLINE"}},
"tierConfigs":[{"name":"cool","segmentSelectorType":"time","segmentAge":"7d","storageType":"pinot_server","serverTag":"cool_OFFLINE"},
 {"name":"cold","segmentSelectorType":"TIME","segmentAge":"30d","storageType":"pinot_server","serverTag":"cold_OFFLINE"},
 {"name":"pinned","segmentSelectorType":"fixed","segmentList":["s"],"storageType":"pinot_server","serverTag":"fast_OFFLINE"}],
"instanceAssignmentConfigMap":{"CONSUMING":{"tagPoolConfig":{"tag":"c","poolBased":true,"pools":[0,1]},
 "replicaGroupPartitionConfig":{"replicaGroupBased":true,"numReplicaGroups":2,"numInstancesPerReplicaGroup":3,"numPartitions":4,"numInstancesPerPartition":1}}},
"metadata":{"customConfigs":{"alluvium.rebalance":"off"}}`, "")))
	if err != nil || len(warnings) > 0 {
		t.Fatal(err, warnings)
	}
	got, err := json.Marshal(cfg.Placement)
	if err != nil {
		t.Fatal(err)
	}
	const day = int64(24 * time.Hour)
	want := fmt.Sprintf(`{"ConsumingTag":"a_REALTIME","CompletedTag":"b_OFFLINE","Tiers":[{"Name":"pinned","Tag":"fast_OFFLINE","Segments":["s"]},`+
		`{"Name":"cold","Tag":"cold_OFFLINE","Age":%d},{"Name":"cool","Tag":"cool_OFFLINE","Age":%d}],`+
		`"Groups":{"CONSUMING":{"Tag":"c","Pools":["0","1"],"ReplicaGroups":2,"PerReplicaGroup":3,"Partitions":4,"PerPartition":1}},"Rebalance":"off"}`,
		30*day, 7*day)
	if string(got) != want {
		t.Errorf("placement %s, want %s", got, want)
	}
}

func TestKeySectionsAreEnabledByDefault(t *testing.T) {
	for section, want := range map[string][2]bool{
		`"upsertConfig":{"comparisonColumn":"at"}`: {true, false},
		`"upsertConfig":{"mode":"NONE"}`:           {},
		`"dedupConfig":{"metadataTTL":100}`:        {false, true},
		`"dedupConfig":{"dedupEnabled":false}`:     {},
	} {
		cfg, _, _, _, err := ParsePinotTable([]byte(tableDoc(","+section, "")))
		if err != nil || [2]bool{cfg.Upsert != nil, cfg.Dedup != nil} != want {
			t.Errorf("%s: got %+v, %v; want upsert and dedup to be %v", section, cfg, err, want)
		}
	}
}

func TestRefreshTablesHaveNoRetention(t *testing.T) {
	for kind, expires := range map[string]bool{"APPEND": true, "REFRESH": false} {
		cfg, _, _, warnings, err := ParsePinotTable([]byte(`{"tableName":"t","tableType":"OFFLINE",
"segmentsConfig":{"timeColumnName":"at","retentionTimeUnit":"DAYS","retentionTimeValue":"30"},
"ingestionConfig":{"batchIngestionConfig":{"segmentIngestionType":"` + kind + `"}}}`))
		if err != nil || (cfg.Retention > 0) != expires || (len(warnings) == 0) != expires {
			t.Errorf("%s: got %+v, %q, %v", kind, cfg, warnings, err)
		}
	}
}

func TestPartitionSubsetCanOnlyGrow(t *testing.T) {
	f := func(from, to string, allowed bool) {
		t.Helper()
		var configs []*schema.TableConfig
		for _, ids := range []string{from, to} {
			cfg, _, _, _, err := ParsePinotTable([]byte(tableDoc("", `,"stream.kafka.partition.ids":"`+ids+`"`)))
			if err != nil {
				t.Fatal(err)
			}
			configs = append(configs, cfg)
		}
		if err := CheckChange(configs[0], configs[1]); (err == nil) != allowed {
			t.Errorf("from %q to %q: got %v", from, to, err)
		}
	}
	f("0-3", "0-3,7", true)
	f("0-3", "2-3,0-1", true)
	f("0-3", "", true)
	f("0-3", "0-1,3", false)
	f("0-3", "1-9", false)
	f("", "0-3", false)
}

func TestAggregationOfAMetricCannotChange(t *testing.T) {
	highest := schema.TableConfig{Ingestion: schema.Ingestion{Aggregations: []schema.Aggregation{{Column: "p", Combine: "max"}}}}
	sums := schema.TableConfig{Ingestion: schema.Ingestion{SumMetrics: true}}
	if CheckChange(&highest, &sums) == nil || CheckChange(&sums, &highest) == nil || CheckChange(&highest, &highest) != nil {
		t.Error("want exactly the changes between max and aggregateMetrics to be refused")
	}
}

func TestRecordsOfS3FilesKeepTheirNumbers(t *testing.T) {
	with := func(key, value string) *schema.TableConfig {
		return &schema.TableConfig{Stream: &schema.StreamConfig{Kind: "s3", Properties: map[string]string{key: value}}}
	}
	plain, named := with("stream.s3.poll", "1m"), with("stream.s3.columns", "a,b")
	if CheckChange(plain, named) == nil || CheckChange(plain, with("format", "csv")) == nil || CheckChange(named, with("stream.columns", "x,y")) != nil {
		t.Error("want a new format and the removal of the header to be refused, and new column names to be accepted")
	}
}
