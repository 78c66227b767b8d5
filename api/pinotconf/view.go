package pinotconf

import (
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func viewSetting(key, _ string) (bool, error) { return key == schema.ViewQuery, nil }

// readView reads isMaterializedView, which must agree with the task config.
func (r *tableReader) readView(o *object) {
	task := r.cfg.Tasks[schema.TaskMaterializedView]
	const path = "task.taskTypeConfigsMap." + schema.TaskMaterializedView
	switch is := o.boolean("isMaterializedView", false); {
	case !is && task != nil:
		o.fail("isMaterializedView", "must be true when %s is configured, because that task overwrites the table's rows", schema.TaskMaterializedView)
	case is && strings.TrimSpace(task[schema.ViewQuery]) == "":
		o.doc.fail(path+"."+schema.ViewQuery, "is required: specify the query of the materialized view")
	}
	if task != nil && (r.typ != schema.Offline || r.cfg.UniqueKey || r.cfg.Temporal != nil || r.cfg.Tasks[schema.TaskLoadFiles] != nil) {
		o.doc.fail(path, "a materialized view requires a plain OFFLINE table (no unique key, temporalConfig or file ingestion task)")
	}
}
