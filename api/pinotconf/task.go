package pinotconf

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/robfig/cron/v3"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// taskTypes maps each configurable task type to its setting validator, or nil if it is unsupported.
var taskTypes = map[string]func(key, value string) (known bool, err error){
	schema.TaskMerge:             mergeSetting,
	schema.TaskRefresh:           noSetting,
	schema.TaskReencrypt:         noSetting,
	schema.TaskRealtimeToOffline: moveSetting,
	schema.TaskLoadFiles:         loadSetting,
	schema.TaskMaterializedView:  viewSetting,
	"UpsertCompactionTask":       nil,
	"UpsertCompactMergeTask":     nil,
	"ConvertToRawIndexTask":      nil,
}

func noSetting(string, string) (bool, error) { return false, nil }

func loadSetting(key, value string) (bool, error) {
	if key != "maxNumRecordsPerSegment" {
		return false, nil
	}
	_, err := schema.ParsePositiveInt(value)
	return true, err
}

// ignoredTaskSettings are Pinot minion settings that have no effect.
var ignoredTaskSettings = []string{"minionInstanceTag", "maxNumParallelBuckets", "push.mode", "push.controllerUri", "maxAttemptsPerTask", "timeoutMs",
	"maxNumRecordsPerTask", "segmentMapperFileSizeThresholdInBytes", "numConcurrentTasksPerInstance", "ignoreCase", "maxTasksPerBatch", "stalenessThresholdMs",
	"bucketTimePeriod", "bufferTimePeriod", "maxNumRecordsPerSegment"}

// readTasks reads the "task" section of a table config.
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
		case name == schema.TaskPurge:
			types.fail(name, "cannot be scheduled as a task; to purge rows, call POST /v1/tables/%s/purge", r.name)
		case !known:
			types.fail(name, "is not a task type; valid types: %s", strings.Join(TaskTypes(), ", "))
		case check == nil:
			types.fail(name, "is not supported yet")
		case cfg != nil:
			if r.cfg.Tasks == nil {
				r.cfg.Tasks = map[string]schema.TaskConfig{}
			}
			r.cfg.Tasks[name] = readTask(cfg, check)
		}
	}
}

// TaskTypes returns the task types that a table config may enable.
func TaskTypes() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(taskTypes)), func(name string) bool { return taskTypes[name] == nil })
}

func readTask(o *object, check func(key, value string) (bool, error)) schema.TaskConfig {
	out := schema.TaskConfig{}
	for _, key := range o.unreadKeys() {
		value, ok := o.str(key)
		if !ok {
			continue
		}
		known, err := true, error(nil)
		switch key {
		case schema.TaskSchedule:
			_, err = ParseTaskSchedule(value)
		case schema.TaskEnabled:
			err = checkBool(value)
		case schema.TaskMaxSubtasks:
			_, err = schema.ParsePositiveInt(value)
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
		case kind == schema.TaskOrphans && key == "olderThan":
			_, err = schema.ParsePeriod(value)
		case kind == schema.TaskOrphans && key == "dryRun":
			err = checkBool(value)
		case key == schema.TaskMaxSubtasks:
			_, err = schema.ParsePositiveInt(value)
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

func checkBool(v string) error {
	if _, err := strconv.ParseBool(v); err != nil {
		return fmt.Errorf("must be true or false, not %q", v)
	}
	return nil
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
		_, err := schema.ParsePeriod(value)
		return true, err
	case "maxNumRecordsPerSegment":
		_, err := schema.ParsePositiveInt(value)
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

var quartz = cron.NewParser(cron.Second | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow)

// ParseTaskSchedule parses a Quartz cron expression, interpreted in UTC. Its fields are seconds,
// minutes, hours, day of the month, month, day of the week (1 is Sunday), and an optional year,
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
			return "x" // out of range: make the cron parser fail
		})
		if stepped {
			from += "/" + step
		}
		list[i] = from
	}
	return strings.Join(list, ",")
}
