// Package tasks decides about background work on segments: what there is to do, who
// works on which piece of it, and where a task stands. Like balance it is a pure
// function of the state and the time; controller carries out what it says, and
// server/minion does the work.
//
// A task is a job of the state whose kind is the task's type. Its parameters are a
// Plan: units that are worked on apart. An attempt at a unit is a load that swaps
// segments (state/swaps.go). So the state alone tells where a task stands.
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

// Unit is a piece of a task that one worker does alone: it reads segments and makes
// others, which take the place of those in Replaces together.
type Unit struct {
	// Table gets what is made; 0 where nothing is.
	Table    uint32   `json:"table,omitempty"`
	Replaces []string `json:"replaces,omitempty"`
	// Reads are further segments, perhaps of Source. When one of them is gone by the
	// time of the swap, nothing is swapped.
	Reads  []string `json:"reads,omitempty"`
	Source uint32   `json:"source,omitempty"`
	// Marks are set together with the swap: how far the task has come.
	Marks []Mark `json:"marks,omitempty"`
	// Settings are for the worker: JSON of the type's own.
	Settings json.RawMessage `json:"settings,omitempty"`
	// Rows and Bytes are those of all that is read.
	Rows  uint64 `json:"rows"`
	Bytes uint64 `json:"bytes"`
}

// Mark is how far a type of task has come with a table.
type Mark struct {
	Table uint32 `json:"table"`
	Type  string `json:"type"`
	Value string `json:"value"`
	// Was is the mark that the plan was made by. When it is another one by the time that
	// the unit begins, the task had a run in between, and the unit is overtaken.
	Was string `json:"was,omitempty"`
}

// Plan is what a task is to do: the parameters of its job.
type Plan struct {
	// Settings are those that the plan was made by.
	Settings schema.TaskConfig `json:"settings,omitempty"`
	Units    []Unit            `json:"units"`
}

// Scope is what a type of task looks at to make a plan.
type Scope struct {
	State *state.State
	Now   time.Time
	// Table is the one that the task is about, nil for tasks about the cluster.
	Table *pb.Table
	Def   *schema.Table
	// Settings are those of the table's config, with those of a request by hand.
	Settings schema.TaskConfig
	// ByHand tells that somebody asked for the task.
	ByHand bool
	// Sealed tells whether all rows of a stream's table from before a time in µs are in
	// sealed segments, but for those that came after rows of the time late; nil: what the
	// state says must do.
	Sealed func(tab *pb.Table, before, late int64) bool
}

// Type is a type of task.
type Type struct {
	Name string
	// Plan returns what there is to do now; nothing is no error. It makes at most
	// so many units as one run should have: what is left comes with the next.
	Plan func(*Scope) ([]Unit, error)
	// Always says that tables whose config does not name the type have it, too.
	Always func(*Scope) bool
	// Cluster marks a type that is not about tables. It runs every so often, or only
	// when somebody asks for it.
	Cluster bool
	Every   time.Duration
	// Urgent types come before others when a worker is free.
	Urgent bool
}

var types = map[string]*Type{}

// Add makes a type of task known. It is called while the program starts.
func Add(t *Type) { types[t.Name] = t }

// ByName returns a type of task, nil if there is none of that name.
func ByName(name string) *Type { return types[name] }

// Names returns the types of tasks.
func Names() []string { return slices.Sorted(maps.Keys(types)) }

// Job returns the job of a plan. While it is open no other task works on one of its
// tables.
func Job(kind string, tab *pb.Table, owner string, plan Plan) (*pb.Job, error) {
	raw, err := json.Marshal(plan)
	if err != nil {
		return nil, fmt.Errorf("could not encode task plan: %w", err)
	}
	job := &pb.Job{Kind: kind, TableId: tab.GetId(), Subject: tab.GetName(), Owner: owner, Parameters: raw, Total: uint64(len(plan.Units))}
	tables := map[uint32]bool{tab.GetId(): true}
	for _, u := range plan.Units {
		tables[u.Table], tables[u.Source] = true, true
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

// Lock is what a job holds that makes new segments of a table's old ones.
func Lock(table uint32) string { return fmt.Sprintf("rewrite/%d", table) }

// PlanOf reads the plan of a task's job.
func PlanOf(job *pb.Job) (Plan, error) {
	var p Plan
	if err := json.Unmarshal(job.GetParameters(), &p); err != nil {
		return p, fmt.Errorf("could not read the plan of task %s: %w", job.GetId(), err)
	}
	return p, nil
}
