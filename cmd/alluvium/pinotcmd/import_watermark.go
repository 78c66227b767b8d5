package pinotcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Pinot's RealtimeToOfflineSegmentsTask has moved all rows before its watermark. The import copies
// the OFFLINE segments up to the watermark, and Alluvium's task continues from there. The task must
// not run until the copy is complete, or it would advance past rows that have not arrived yet. The
// table is therefore created with the task disabled, and with the watermark in its config so that a
// rerun can find it.

// suspendedTask is a RealtimeToOfflineSegmentsTask that is disabled while segments are copied.
type suspendedTask struct {
	watermark int64 // Unix milliseconds; 0 if Pinot has moved no rows
	earlier   bool  // an earlier run of the import saved the watermark in the table config
	resumed   bool  // an earlier run has enabled the task again, and the watermark is that of Alluvium's task
}

// taskMetadata is the response of both Pinot and Alluvium at watermarkPath.
type taskMetadata struct{ SimpleFields struct{ WatermarkMs string } }

// watermark returns Unix milliseconds, or 0 if the task has no watermark.
func (m taskMetadata) watermark() (int64, error) {
	millis, err := strconv.ParseInt(cmp.Or(m.SimpleFields.WatermarkMs, "0"), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("invalid watermark for %s: %w", schema.TaskRealtimeToOffline, err)
	}
	return millis, nil
}

func moveTaskOf(config map[string]any) map[string]any {
	return objectAt(objectAt(objectAt(config, "task"), "taskTypeConfigsMap"), schema.TaskRealtimeToOffline)
}

func customConfigs(config map[string]any) map[string]any {
	for _, key := range []string{"metadata", "customConfigs"} {
		if objectAt(config, key) == nil {
			config[key] = map[string]any{}
		}
		config = objectAt(config, key)
	}
	return config
}

func (t *tableImport) watermarkPath() string {
	return "/tasks/" + schema.TaskRealtimeToOffline + "/" + url.PathEscape(t.name) + "_REALTIME/metadata"
}

// suspendTask reads the watermark of Pinot's RealtimeToOfflineSegmentsTask and disables the task in
// the imported config. It must be called before the segments are listed, so that the list includes
// all rows before the watermark.
func (t *tableImport) suspendTask(ctx context.Context, configs map[string]map[string]any) (err error) {
	task := moveTaskOf(configs["REALTIME"])
	if !t.segments || task == nil || configs["OFFLINE"] == nil || whyNotCopyable(configs["OFFLINE"]) != "" {
		return nil
	}
	var node taskMetadata
	if err := t.getFromPinot(ctx, t.watermarkPath(), &node); err != nil {
		return err
	}
	t.suspended = &suspendedTask{}
	if t.suspended.watermark, err = node.watermark(); err != nil {
		return err
	} else if t.suspended.watermark != 0 {
		t.note("%s resumes at %s", schema.TaskRealtimeToOffline, time.UnixMilli(t.suspended.watermark).UTC().Format(time.RFC3339))
	}
	task[schema.TaskEnabled] = "false"
	customConfigs(configs["REALTIME"])[pinotconf.KeyImportWatermark] = strconv.FormatInt(t.suspended.watermark, 10)
	return nil
}

// suspendedTaskIn returns the task that an earlier run left disabled in a config, or nil.
func suspendedTaskIn(config map[string]any) *suspendedTask {
	text, _ := objectAt(objectAt(config, "metadata"), "customConfigs")[pinotconf.KeyImportWatermark].(string)
	watermark, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return nil
	}
	return &suspendedTask{watermark: watermark, earlier: true}
}

// earlierTask returns the task of a table that an earlier run has created, or nil if it has none. Even if that run
// was complete, Pinot may since have moved rows that Alluvium's task is going to move too.
func (t *tableImport) earlierTask(ctx context.Context, config map[string]any) (*suspendedTask, error) {
	if task := suspendedTaskIn(config); task != nil || moveTaskOf(config) == nil {
		return task, nil
	}
	var node taskMetadata
	if err := t.ours.Do(ctx, http.MethodGet, t.watermarkPath(), nil, &node); err != nil {
		return nil, err
	}
	watermark, err := node.watermark()
	return &suspendedTask{watermark: watermark, earlier: true, resumed: true}, err
}

// beforeWatermark filters out the OFFLINE segments that start at or after the watermark of the
// RealtimeToOfflineSegmentsTask, because Alluvium's task will move those rows itself. Pinot has
// such segments while it is moving a time bucket, or if its task has advanced since an earlier
// import.
func (t *tableImport) beforeWatermark(segments []pinotSegment) (out []pinotSegment, err error) {
	if t.suspended == nil || t.suspended.watermark == 0 {
		return segments, nil
	}
	for _, s := range segments {
		switch {
		case s.millis("segment.start.time") >= t.suspended.watermark:
			t.note("segment %s is not copied: it starts after the watermark, so its rows come from the REALTIME table", s.name)
		case s.millis("segment.end.time") >= t.suspended.watermark && t.suspended.earlier:
			return nil, fmt.Errorf("cannot copy segment %s: "+
				"an earlier import split the table into OFFLINE and REALTIME data at a time within this segment; "+
				"drop the table in Alluvium and import it again", s.name)
		default:
			out = append(out, s)
		}
	}
	return out, nil
}

// millis returns a time bound of the segment in Unix milliseconds. Older Pinot releases store it in
// the unit of the time column.
func (s *pinotSegment) millis(key string) int64 {
	units := map[string]time.Duration{
		"DAYS":         24 * time.Hour,
		"HOURS":        time.Hour,
		"MINUTES":      time.Minute,
		"SECONDS":      time.Second,
		"MICROSECONDS": time.Microsecond,
		"NANOSECONDS":  1,
	}
	if unit, ok := units[s.meta["segment.time.unit"]]; ok {
		return (time.Duration(s.number(key)) * unit).Milliseconds()
	}
	return s.number(key)
}

// resumeTask sets the watermark of the RealtimeToOfflineSegmentsTask and re-enables the task once
// the segments are copied.
func (t *tableImport) resumeTask(ctx context.Context) error {
	if t.suspended.watermark > 0 {
		if err := t.ours.Do(ctx, http.MethodPut, t.watermarkPath(), fmt.Appendf(nil, `{"watermarkMs":%d}`, t.suspended.watermark), nil); err != nil {
			return err
		}
	}
	var raw json.RawMessage
	var configs map[string]map[string]any
	if err := t.ours.Do(ctx, http.MethodGet, t.path()+"_REALTIME", nil, &raw); err != nil {
		return err
	}
	if err := decodeExactly(raw, &configs); err != nil {
		return err
	}
	config := configs["REALTIME"]
	delete(moveTaskOf(config), schema.TaskEnabled)
	delete(customConfigs(config), pinotconf.KeyImportWatermark)
	return t.ours.Call(ctx, http.MethodPut, t.path()+"_REALTIME", config, nil)
}
