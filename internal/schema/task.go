package schema

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// The task types. They use Pinot's name if Pinot has an equivalent task.
const (
	TaskMerge             = "MergeRollupTask"
	TaskRefresh           = "RefreshSegmentTask"
	TaskPurge             = "PurgeTask"
	TaskRealtimeToOffline = "RealtimeToOfflineSegmentsTask"
	TaskLoadFiles         = "SegmentGenerationAndPushTask" // loads the files in TableConfig.Batch
	TaskMaterializedView  = "MaterializedViewTask"         // loads the result of the view's query; run by the lead controller
	TaskRetention         = "RetentionTask"
	TaskOrphans           = "OrphanDeletionTask"
	TaskExpireHistory     = "ExpireHistoryTask" // purges the expired history of temporal tables
	TaskErase             = "EraseTask"         // removes the rows of keys that were erased with ERASE
	TaskRewrite           = "RewriteLayoutTask" // copies the rows of a temporal or upsert table to other buckets
	TaskReencrypt         = "ReencryptTask"     // rewrites segments whose encryption differs from the config
)

// Settings that the config of any type of task may have.
const (
	TaskSchedule    = "schedule"         // Quartz cron expression; unrestricted if absent
	TaskEnabled     = "enabled"          // false disables automatic runs
	TaskMaxSubtasks = "tableMaxNumTasks" // maximum number of subtasks per run
)

// TaskConfig holds a table's settings for one task type.
type TaskConfig map[string]string

// Int returns a positive integer setting, or def.
func (c TaskConfig) Int(key string, def int) int {
	if n, err := ParsePositiveInt(c[key]); err == nil {
		return n
	}
	return def
}

// Period returns a duration setting, or def.
func (c TaskConfig) Period(key string, def time.Duration) time.Duration {
	if d, err := ParsePeriod(c[key]); err == nil {
		return d
	}
	return def
}

// Off reports whether automatic runs are disabled.
func (c TaskConfig) Off() bool {
	on, err := strconv.ParseBool(c[TaskEnabled])
	return err == nil && !on
}

// ParsePositiveInt parses a task setting that must be an integer greater than zero.
func ParsePositiveInt(v string) (int, error) {
	n, err := strconv.Atoi(strings.TrimSpace(v))
	if err != nil || n < 1 {
		return 0, fmt.Errorf("must be a positive integer, not %q", v)
	}
	return n, nil
}

var periodPart = regexp.MustCompile(`^(\d+)\s*(ms|d|h|m|s)`)

// ParsePeriod parses a Pinot duration such as 1d or 2h30m.
func ParsePeriod(text string) (time.Duration, error) {
	units := map[string]time.Duration{"ms": time.Millisecond, "s": time.Second, "m": time.Minute, "h": time.Hour, "d": 24 * time.Hour}
	var out time.Duration
	for rest := strings.ToLower(strings.TrimSpace(text)); rest != "" || text == ""; {
		m := periodPart.FindStringSubmatch(rest)
		if m == nil {
			return 0, fmt.Errorf("must be a duration such as 1d or 2h30m, not %q", text)
		}
		n, err := strconv.ParseInt(m[1], 10, 64)
		if err != nil || n > int64(200*365*24*time.Hour/units[m[2]]) {
			return 0, fmt.Errorf("duration %q is too long", text)
		}
		out += time.Duration(n) * units[m[2]]
		rest = strings.TrimSpace(rest[len(m[0]):])
	}
	return out, nil
}

// ViewQuery is the setting of TaskMaterializedView that has the query, in Pinot's dialect.
const ViewQuery = "definedSQL"

// Rollups reports whether ingestion or a configured task rolls up the table's rows, and whether a rollup rounds their times.
func (c *TableConfig) Rollups() (rollsUp, rounds bool) {
	rollsUp = c.Ingestion.RollsUp()
	for _, task := range []TaskConfig{c.Tasks[TaskMerge], c.Tasks[TaskRealtimeToOffline]} {
		for key, value := range task {
			level, isType := strings.CutSuffix(key, "mergeType")
			if key == "collectorType" && task["mergeType"] == "" { // the former name of mergeType
				level, isType = "", true
			}
			if isType && strings.EqualFold(value, "rollup") {
				rollsUp, rounds = true, rounds || task.Period(level+"roundBucketTimePeriod", 0) > 0
			}
		}
	}
	return rollsUp, rounds
}
