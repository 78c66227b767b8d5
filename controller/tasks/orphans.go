package tasks

import (
	"encoding/json"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// The orphan task deletes unreferenced deep store files. They arise when a process dies between an
// upload and its log entry, or a table is dropped during an upload.

func init() {
	Add(&Type{Name: schema.TaskOrphans, Plan: planOrphans, Cluster: true, Every: 24 * time.Hour})
}

// orphanAge is the minimum age of an orphan, which protects uploads and loads in progress.
const orphanAge = 48 * time.Hour

// OrphanSettings are the worker's parameters for deleting orphaned files.
type OrphanSettings struct {
	OlderThan time.Duration `json:"olderThanNanos"`
	DryRun    bool          `json:"dryRun,omitempty"`
}

func planOrphans(s *Scope) ([]Subtask, error) {
	o := OrphanSettings{OlderThan: s.Settings.Period("olderThan", orphanAge), DryRun: s.Settings["dryRun"] == "true"}
	raw, err := json.Marshal(o)
	return []Subtask{{Settings: raw}}, err
}
