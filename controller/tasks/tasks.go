// Package tasks plans background work on segments, such as merges, and leases it to workers. It
// does no I/O: the controller proposes the resulting commands, and server/minion does the work.
//
// A task is a job whose kind is the task type and whose parameters are a Plan of independent
// subtasks, also called units. Each attempt at a subtask is recorded as a pb.Load and ends in a
// swap, which atomically replaces the input segments with the output. A task's status therefore
// follows from the replicated state alone.
package tasks

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Subtask is the work of one worker: it reads segments and produces new ones that atomically
// replace those in Replaces.
type Subtask struct {
	// Table is the ID of the output table, or 0 if there is none.
	Table    uint32   `json:"table,omitempty"`
	Replaces []string `json:"replaces,omitempty"`
	// Reads lists input segments that are read but not replaced. They may belong to the table
	// Source. The subtask cannot commit if any of them has been removed.
	Reads  []string `json:"reads,omitempty"`
	Source uint32   `json:"source,omitempty"`
	// Watermarks are the progress watermarks that are set when the subtask commits.
	Watermarks []Watermark `json:"watermarks,omitempty"`
	// Settings holds type-specific parameters for the worker.
	Settings json.RawMessage `json:"settings,omitempty"`
	// Rows and Bytes are the size of the input.
	Rows  uint64 `json:"rows"`
	Bytes uint64 `json:"bytes"`
}

// Watermark records how far a task type has processed a table.
type Watermark struct {
	Table uint32 `json:"table"`
	Type  string `json:"type"`
	Value string `json:"value"`
	// Expected is the watermark's value when the subtask was planned. If the watermark has a
	// different value by the time the subtask would start, the subtask is obsolete.
	Expected string `json:"expected,omitempty"`
}

// Plan lists a task's subtasks. It is stored as the parameters of the job.
type Plan struct {
	// Settings is the config used for planning.
	Settings schema.TaskConfig `json:"settings,omitempty"`
	Subtasks []Subtask         `json:"subtasks"`
	// Layout is the target of a rewrite.
	Layout *pb.BucketLayout `json:"layout,omitempty"`
}

// Scope is the input of Type.Plan.
type Scope struct {
	State *state.State
	Now   time.Time
	// Table is the table to plan the task for. It is nil for cluster-wide tasks.
	Table *pb.Table
	Def   *schema.Table
	// Settings is the table's task config, with any overrides from a manual request.
	Settings schema.TaskConfig
	// Sealed reports whether all rows older than the time before are in sealed segments. It ignores
	// stragglers that arrived after a row with a timestamp of at least late. Times are Unix
	// microseconds. If Sealed is nil, the planner relies on segment metadata alone.
	Sealed func(st *state.State, tab *pb.Table, before, late int64) bool
}

// Type is a type of task.
type Type struct {
	Name string
	// Plan returns the subtasks of one run, possibly none. Remaining work is left to the next run.
	Plan func(*Scope) ([]Subtask, error)
	// Always, if set, reports whether the type applies to a table that does not configure it.
	Always func(*Scope) bool
	// Cluster marks a cluster-wide type. It runs once per Every, or only on request if Every is 0.
	Cluster bool
	Every   time.Duration
	// Urgent gives this type's subtasks priority when a worker becomes free.
	Urgent bool
}

var types = map[string]*Type{}

// Add registers a task type. Call it only during initialization.
func Add(t *Type) { types[t.Name] = t }

// ByName returns the task type with the given name, or nil if there is none.
func ByName(name string) *Type { return types[name] }

// Names returns the names of the registered task types.
func Names() []string { return slices.Sorted(maps.Keys(types)) }

// Job returns the job that executes a plan. The job locks the plan's tables, so no other task
// rewrites them until it ends.
func Job(kind string, tab *pb.Table, owner string, plan Plan) (*pb.Job, error) {
	raw, err := json.Marshal(plan)
	if err != nil {
		return nil, fmt.Errorf("could not encode task plan: %w", err)
	}
	job := &pb.Job{Kind: kind, TableId: tab.GetId(), Subject: tab.GetName(), Owner: owner, Parameters: raw, Total: uint64(len(plan.Subtasks))}
	tables := map[uint32]bool{tab.GetId(): true}
	for _, s := range plan.Subtasks {
		tables[s.Table], tables[s.Source] = true, true
	}
	delete(tables, 0)
	for _, id := range slices.Sorted(maps.Keys(tables)) {
		job.Locks = append(job.Locks, Lock(id))
	}
	if len(tables) == 0 {
		job.Subject, job.Locks = "cluster", []string{"task/" + kind}
	}
	return job, nil
}

// Lock returns the name of the job lock for rewriting a table's segments.
func Lock(table uint32) string { return fmt.Sprintf("rewrite/%d", table) }

// PlanOf reads the plan of a task's job.
func PlanOf(job *pb.Job) (Plan, error) {
	var p Plan
	if err := json.Unmarshal(job.GetParameters(), &p); err != nil {
		return p, fmt.Errorf("could not read the plan of task %s: %w", job.GetId(), err)
	}
	return p, nil
}
