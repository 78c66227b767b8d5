package schema

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/robfig/cron/v3"
)

// The types of tasks, by Pinot's names where Pinot has them.
const (
	TaskMerge             = "MergeRollupTask"
	TaskRefresh           = "RefreshSegmentTask"
	TaskPurge             = "PurgeTask"
	TaskRealtimeToOffline = "RealtimeToOfflineSegmentsTask"
	TaskLoadFiles         = "SegmentGenerationAndPushTask" // the leader loads what TableConfig.Batch names
	TaskMaterializedView  = "MaterializedViewTask"         // the leader loads the result of a query
	TaskRetention         = "RetentionTask"
	TaskOrphans           = "OrphanDeletionTask"
	TaskForget            = "ForgetTask"    // expired history of temporal tables
	TaskErase             = "EraseTask"     // rows of keys that ERASE names
	TaskReencrypt         = "ReencryptTask" // segments whose encryption differs from the config
)

// Settings that the config of any type of task may have.
const (
	TaskSchedule = "schedule"         // Quartz cron expression; unrestricted if absent
	TaskEnabled  = "enabled"          // false disables automatic runs
	TaskMaxUnits = "tableMaxNumTasks" // subtasks per run
)

// TaskConfig holds a table's settings for one task type.
type TaskConfig map[string]string

// taskTypes maps each configurable task type to its setting validator, or nil if it is unsupported.
var taskTypes = map[string]func(key, value string) (known bool, err error){
	TaskMerge:                mergeSetting,
	TaskRefresh:              noSetting,
	TaskReencrypt:            noSetting,
	TaskRealtimeToOffline:    moveSetting,
	TaskLoadFiles:            loadSetting,
	TaskMaterializedView:     viewSetting,
	"UpsertCompactionTask":   nil,
	"UpsertCompactMergeTask": nil,
	"ConvertToRawIndexTask":  nil,
}

func noSetting(string, string) (bool, error) { return false, nil }

func loadSetting(key, value string) (bool, error) {
	if key != "maxNumRecordsPerSegment" {
		return false, nil
	}
	_, err := ParsePositiveInt(value)
	return true, err
}

// ignoredTaskSettings are Pinot minion settings that have no effect.
var ignoredTaskSettings = []string{"minionInstanceTag", "maxNumParallelBuckets", "push.mode", "push.controllerUri", "maxAttemptsPerTask", "timeoutMs",
	"maxNumRecordsPerTask", "segmentMapperFileSizeThresholdInBytes", "numConcurrentTasksPerInstance", "ignoreCase", "maxTasksPerBatch", "stalenessThresholdMs",
	"bucketTimePeriod", "bufferTimePeriod", "maxNumRecordsPerSegment"}

// readTasks reads the section task.
func (r *tableReader) readTasks(o *object) {
	if o == nil {
		return
	}
	types := o.child("taskTypeConfigsMap")
	o.done()
	if types == nil {
		return
	}
	for _, name := range types.unreadKeys() {
		check, known := taskTypes[name]
		switch cfg := types.child(name); {
		case name == TaskPurge:
			types.fail(name, "cannot be configured as a task; rows are purged on demand: POST /v1/tables/%s/purge", r.name)
		case !known:
			types.fail(name, "is not a task type; valid types: %s", strings.Join(TaskTypes(), ", "))
		case check == nil:
			types.fail(name, "is not supported yet")
		case cfg != nil:
			if r.cfg.Tasks == nil {
				r.cfg.Tasks = map[string]TaskConfig{}
			}
			r.cfg.Tasks[name] = readTask(cfg, check)
		}
	}
}

// TaskTypes returns the types of tasks that a table's config may ask for.
func TaskTypes() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(taskTypes)), func(name string) bool { return taskTypes[name] == nil })
}

func readTask(o *object, check func(key, value string) (bool, error)) TaskConfig {
	out := TaskConfig{}
	for _, key := range o.unreadKeys() {
		value, ok := o.str(key)
		if !ok {
			continue
		}
		known, err := true, error(nil)
		switch key {
		case TaskSchedule:
			_, err = ParseTaskSchedule(value)
		case TaskEnabled:
			err = checkBool(value)
		case TaskMaxUnits:
			_, err = ParsePositiveInt(value)
		default:
			known, err = check(key, value)
		}
		switch {
		case err != nil:
			o.fail(key, "%v", err)
		case known:
			out[key] = value
		case slices.Contains(ignoredTaskSettings, key):
			o.warn(key, "has no effect in Alluvium")
		default:
			o.warn(key, "unknown key has no effect")
		}
	}
	return out
}

// CheckTask rejects unknown or invalid settings in a task request.
func CheckTask(kind string, settings map[string]string) error {
	for key, value := range settings {
		known, err := true, error(nil)
		switch check := taskTypes[kind]; {
		case kind == TaskOrphans && key == "olderThan":
			_, err = ParsePeriod(value)
		case kind == TaskOrphans && key == "dryRun":
			err = checkBool(value)
		case key == TaskMaxUnits:
			_, err = ParsePositiveInt(value)
		case check == nil:
			known = false
		default:
			known, err = check(key, value)
		}
		if err != nil {
			return fmt.Errorf("setting %s: %w", key, err)
		}
		if !known {
			return fmt.Errorf("%s has no setting %q", kind, key)
		}
	}
	return nil
}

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

func checkBool(v string) error {
	if _, err := strconv.ParseBool(v); err != nil {
		return fmt.Errorf("must be true or false, not %q", v)
	}
	return nil
}

func ParsePositiveInt(v string) (int, error) {
	n, err := strconv.Atoi(strings.TrimSpace(v))
	if err != nil || n < 1 {
		return 0, fmt.Errorf("must be a positive integer, not %q", v)
	}
	return n, nil
}

// mergeSetting validates a MergeRollupTask setting, such as 1day.bucketTimePeriod.
func mergeSetting(key, value string) (bool, error) {
	_, name, ok := strings.Cut(key, ".")
	if !ok {
		return false, nil
	}
	switch name {
	case "mergeType":
		switch strings.ToLower(value) {
		case "concat", "rollup":
			return true, nil
		}
		return true, fmt.Errorf("%q is not supported; use concat or rollup", value)
	case "bucketTimePeriod", "bufferTimePeriod", "roundBucketTimePeriod":
		_, err := ParsePeriod(value)
		return true, err
	case "maxNumRecordsPerSegment":
		_, err := ParsePositiveInt(value)
		return true, err
	case "aggregationType":
		switch strings.ToLower(value) {
		case "sum", "min", "max":
			return true, nil
		}
		return true, fmt.Errorf("%q is not supported; use sum, min or max", value)
	}
	return false, nil
}

// moveSetting validates a RealtimeToOfflineSegmentsTask setting.
func moveSetting(key, value string) (bool, error) {
	switch key {
	case "mergeType", "collectorType":
		return mergeSetting("x.mergeType", value)
	case "bucketTimePeriod", "bufferTimePeriod", "roundBucketTimePeriod", "maxNumRecordsPerSegment":
		return mergeSetting("x."+key, value)
	}
	if column, ok := strings.CutSuffix(key, ".aggregationType"); ok && column != "" {
		return mergeSetting("x.aggregationType", value)
	}
	return false, nil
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
			return 0, fmt.Errorf("%q is too long", text)
		}
		out += time.Duration(n) * units[m[2]]
		rest = strings.TrimSpace(rest[len(m[0]):])
	}
	return out, nil
}

var quartz = cron.NewParser(cron.Second | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow)

// ParseTaskSchedule reads a cron expression of Quartz in UTC: seconds, minutes,
// hours, day of the month, month, day of the week (1 is Sunday), and perhaps a year,
// which must be *.
func ParseTaskSchedule(text string) (cron.Schedule, error) {
	f := strings.Fields(text)
	if len(f) == 7 && f[6] == "*" {
		f = f[:6]
	}
	if len(f) != 6 {
		return nil, fmt.Errorf("%q is not a Quartz cron expression: expected six fields, from seconds to day of week, such as 0 0 3 * * ?", text)
	}
	f[5] = fromSunday(f[5])
	s, err := quartz.Parse("CRON_TZ=UTC " + strings.Join(f, " "))
	if err != nil {
		return nil, fmt.Errorf("cron expression %q: %w", text, err)
	}
	return s, nil
}

var dayNumber = regexp.MustCompile(`\b\d+\b`)

// fromSunday converts Quartz's day-of-week numbers, which start at 1, to cron's, which start at 0.
// Step values after a slash are unchanged.
func fromSunday(days string) string {
	list := strings.Split(days, ",")
	for i, part := range list {
		from, step, stepped := strings.Cut(part, "/")
		from = dayNumber.ReplaceAllStringFunc(from, func(d string) string {
			if n, err := strconv.Atoi(d); err == nil && n >= 1 && n <= 7 {
				return strconv.Itoa(n - 1)
			}
			return "x" // which the parser rejects
		})
		if stepped {
			from += "/" + step
		}
		list[i] = from
	}
	return strings.Join(list, ",")
}
