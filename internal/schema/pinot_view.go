package schema

import "strings"

// ViewQuery is the setting of TaskMaterializedView that has the query, in Pinot's dialect.
const ViewQuery = "definedSQL"

func viewSetting(key, _ string) (bool, error) { return key == ViewQuery, nil }

// readView reads isMaterializedView, which must agree with the task config.
func (r *tableReader) readView(o *object) {
	task := r.cfg.Tasks[TaskMaterializedView]
	const path = "task.taskTypeConfigsMap." + TaskMaterializedView
	switch is := o.boolean("isMaterializedView", false); {
	case !is && task != nil:
		o.fail("isMaterializedView", "must be true when %s is configured, because that task overwrites the table's rows", TaskMaterializedView)
	case is && strings.TrimSpace(task[ViewQuery]) == "":
		o.doc.fail(path+"."+ViewQuery, "is required: specify the query of the materialized view")
	}
	if task != nil && (r.typ != Offline || r.cfg.UniqueKey || r.cfg.Temporal != nil || r.cfg.Tasks[TaskLoadFiles] != nil) {
		o.doc.fail(path, "requires an OFFLINE table that has no keys, is not temporal and does not load files")
	}
}
