package loads

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// A date that does not exist is a common way to switch off a cron schedule.
func TestScheduleThatNeverFires(t *testing.T) {
	tab, now := &pb.Table{Version: 1}, time.Unix(1e9, 0)
	config := &schema.TableConfig{Tasks: map[string]schema.TaskConfig{
		schema.TaskMaterializedView: {schema.ViewQuery: "SELECT 1", schema.TaskSchedule: "0 0 0 30 2 ?"},
	}}
	b := &batchTable{msg: tab, def: &schema.Table{Config: config}, next: now}
	if !b.due(tab, now) {
		t.Error("the first run is not due")
	}
	if b.due(tab, now.Add(time.Second)) || b.due(tab, now.AddDate(1, 0, 0)) {
		t.Error("a second run is due")
	}
}
