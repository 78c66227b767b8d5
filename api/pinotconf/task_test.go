package pinotconf

import (
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
)

const taskedTable = `{"tableName":"t","tableType":"OFFLINE","task":{"taskTypeConfigsMap":%s}}`

func TestTaskConfigs(t *testing.T) {
	f := func(tasks, fault, warning string) *schema.TableConfig {
		t.Helper()
		cfg, _, _, warnings, err := ParsePinotTable([]byte(strings.Replace(taskedTable, "%s", tasks, 1)))
		if fault == "" && err != nil || fault != "" && (err == nil || !strings.Contains(err.Error(), fault)) {
			t.Errorf("%s: %v, want %q", tasks, err, fault)
		}
		if all := strings.Join(warnings, "\n"); (warning == "") != (all == "") || !strings.Contains(all, warning) {
			t.Errorf("%s: warnings %q, want %q", tasks, all, warning)
		}
		return cfg
	}
	cfg := f(`{"MergeRollupTask":{"1day.mergeType":"rollup","1day.bucketTimePeriod":"1d","1day.bufferTimePeriod":"2d12h","n.aggregationType":"max","schedule":"0 0 3 ? * 2-6"}}`, "", "")
	if c := cfg.Tasks[schema.TaskMerge]; c.Period("1day.bufferTimePeriod", 0) != 60*time.Hour || c["n.aggregationType"] != "max" {
		t.Errorf("%v", cfg.Tasks)
	}
	f(`{"RefreshSegmentTask":{}}`, "", "")
	f(`{"RealtimeToOfflineSegmentsTask":{"bucketTimePeriod":"6h","bufferTimePeriod":"1d","mergeType":"rollup","n.aggregationType":"max","maxNumRecordsPerSegment":"100"}}`, "", "")
	f(`{"RealtimeToOfflineSegmentsTask":{"mergeType":"dedup"}}`, `"dedup" is not supported`, "")
	f(`{"RealtimeToOfflineSegmentsTask":{"bucketTime":"1d"}}`, "", "unknown key")
	f(`{"MergeRollupTask":{"1day.mergeType":"dedup"}}`, `"dedup" is not supported`, "")
	f(`{"MergeRollupTask":{"1day.bucketTimePeriod":"a day"}}`, "must be a duration", "")
	f(`{"MergeRollupTask":{"x.aggregationType":"distinctCountHLL"}}`, "sum, min or max", "")
	f(`{"MergeRollupTask":{"schedule":"daily"}}`, "not a Quartz cron expression", "")
	f(`{"MergeRollupTask":{"schedule":"0 0 3 ? * 9"}}`, "cron expression", "")
	f(`{"MergeRollupTask":{"1day.bukketTimePeriod":"1d"}}`, "", "unknown key")
	f(`{"MergeRollupTask":{"1day.maxNumParallelBuckets":"3"}}`, "", "no effect")
	f(`{"Dust":{}}`, "is not a task type", "")
	f(`{"UpsertCompactionTask":{}}`, "not supported yet", "")
	f(`{"PurgeTask":{}}`, "/v1/tables/t/purge", "")
}

// TestAggregatedMetricsExist checks that an aggregation for an unknown metric is rejected. With a
// typo, the intended metric would silently be summed.
func TestAggregatedMetricsExist(t *testing.T) {
	s, _, err := ParsePinotSchema([]byte(`{"schemaName":"t","dimensionFieldSpecs":[{"name":"city","dataType":"STRING"}],"metricFieldSpecs":[{"name":"price","dataType":"LONG"}]}`))
	if err != nil {
		t.Fatal(err)
	}
	for column, want := range map[string]string{"price": "", "prise": `column "prise" does not exist`, "city": "listed in metricFieldSpecs"} {
		err := Validate(&schema.TableConfig{Tasks: map[string]schema.TaskConfig{schema.TaskMerge: {column + ".aggregationType": "max"}}}, s)
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v, want %q", column, err, want)
		}
	}
}

// Quartz counts days from Sunday as 1, and has seconds first.
func TestTaskSchedule(t *testing.T) {
	from := time.Date(2026, 12, 19, 12, 0, 0, 0, time.UTC) // a Saturday
	f := func(text string, want time.Time) {
		t.Helper()
		s, err := ParseTaskSchedule(text)
		if err != nil {
			t.Fatal(err)
		}
		if got := s.Next(from); !got.Equal(want) {
			t.Errorf("%s: %v, want %v", text, got, want)
		}
	}
	f("0 30 3 ? * 1", time.Date(2026, 12, 20, 3, 30, 0, 0, time.UTC))
	f("0 30 3 ? * MON", time.Date(2026, 12, 21, 3, 30, 0, 0, time.UTC))
	f("0 */5 * * * ?", time.Date(2026, 12, 19, 12, 5, 0, 0, time.UTC))
	f("0 0 0 1 * ? *", time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))
}
