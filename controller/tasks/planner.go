package tasks

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// idleCheckInterval is how often tables without segment changes are checked.
const idleCheckInterval = 10 * time.Minute

// Planner finds the tasks that are due. It holds soft state on the leader in order to skip
// unchanged tables. It is safe for concurrent use.
type Planner struct {
	// Sealed is passed on as Scope.Sealed. Set it before calling Due.
	Sealed func(st *state.State, tab *pb.Table, before, late int64) bool

	mu          sync.Mutex
	last        *state.State          // cluster state at the previous call of Due
	checked     map[uint32]time.Time  // when each table was last checked for due tasks
	changed     map[uint32]bool       // the tables that have changed since they were checked
	lastStarted map[uint32]string     // by table: the task type that was started last, for round-robin
	runs        map[subject]time.Time // when each task's cron schedule was last evaluated
	began       map[string]int64      // by periodic task type: when its latest known job began, in Unix microseconds
	notes       map[subject]Note
	defs        map[uint32]*definition // parsed definitions by table ID
}

// subject identifies what is scheduled: a task type and, unless the type is cluster-wide, a table.
type subject struct {
	kind  string
	table uint32
}

type definition struct {
	msg *pb.Table
	def *schema.Table
}

// Note is the outcome of a planning attempt, for diagnostics.
type Note struct {
	At    time.Time
	Error string
}

// NewPlanner returns an empty Planner.
func NewPlanner() *Planner {
	return &Planner{
		checked:     map[uint32]time.Time{},
		changed:     map[uint32]bool{},
		lastStarted: map[uint32]string{},
		runs:        map[subject]time.Time{},
		began:       map[string]int64{},
		notes:       map[subject]Note{},
		defs:        map[uint32]*definition{},
	}
}

// LastCheck returns the outcome of the last planning attempt for a task type and table.
func (p *Planner) LastCheck(kind string, table uint32) Note {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.notes[subject{kind, table}]
}

// SettingTasks is the cluster setting that disables automatic tasks if it is "off". With the suffix
// .TYPE it applies to one type.
const SettingTasks = "alluvium.tasks"

// Stopped reports whether automatic tasks of a type are disabled.
func Stopped(st *state.State, kind string) bool {
	return st.Setting(SettingTasks) == "off" || st.Setting(SettingTasks+"."+kind) == "off"
}

// Due returns the jobs of all tasks that are to begin now.
func (p *Planner) Due(st *state.State, now time.Time) (out []*pb.Job) {
	p.mu.Lock()
	defer p.mu.Unlock()
	locked := map[string]bool{}
	for job := range st.Jobs() {
		if state.JobOpen(job) {
			for _, l := range job.Locks {
				locked[l] = true
			}
		}
	}
	if p.last != nil {
		for _, id := range st.ChangedTables(p.last) {
			p.changed[id] = true
		}
	}
	p.last = st
	encrypts, _ := clusterstate.Encrypts(st.Instances())
	for tab := range st.Tables() {
		if d := p.defs[tab.Id]; encrypts && d != nil && d.msg != tab {
			// The table's metadata changed, so its encryption key may have been replaced or become
			// available. Check the table for due tasks now.
			p.changed[tab.Id] = true
		}
		// A check scans the table's segments, so a large table is not checked after every seal.
		since := now.Sub(p.checked[tab.Id])
		idle := since < idleCheckInterval && (!p.changed[tab.Id] || since < state.ScanInterval(st.Stored(tab.Id).Segments))
		if locked[Lock(tab.Id)] {
			// A job has locked the table. Clear the check time, so that the table is checked as
			// soon as that job ends.
			p.checked[tab.Id] = time.Time{}
			continue
		}
		if job := p.nextJob(st, tab, now, idle); job != nil {
			out = append(out, job)
		}
	}
	for _, kind := range Names() {
		t := types[kind]
		if !t.Cluster || !p.due(st, t, now) || locked["task/"+kind] || Stopped(st, kind) {
			continue
		}
		if job := p.plan(t, &Scope{State: st, Now: now}); job != nil {
			out = append(out, job)
		}
	}
	return out
}

// nextJob returns a job for a table, or nil. Task types are tried round-robin, so that one that
// always has work or always fails cannot starve the others.
func (p *Planner) nextJob(st *state.State, tab *pb.Table, now time.Time, idle bool) *pb.Job {
	def := p.define(tab)
	if def == nil {
		return nil // the config cannot be parsed, e.g. because a newer release wrote it
	}
	if !idle {
		p.checked[tab.Id] = now
		delete(p.changed, tab.Id)
	}
	kinds := Names()
	next := slices.Index(kinds, p.lastStarted[tab.Id]) + 1
	for _, kind := range slices.Concat(kinds[next:], kinds[:next]) {
		t := types[kind]
		s := &Scope{State: st, Now: now, Table: tab, Def: def, Settings: def.Config.Tasks[kind], Sealed: p.Sealed}
		if t.Cluster || t.Plan == nil || Stopped(st, kind) || s.Settings.Off() || s.Settings == nil && (t.Always == nil || !t.Always(s)) {
			continue
		}
		if when := s.Settings[schema.TaskSchedule]; when != "" {
			if !p.scheduled(kind, tab.Id, when, now) {
				continue
			}
		} else if idle {
			continue
		}
		if job := p.plan(t, s); job != nil {
			p.lastStarted[tab.Id] = kind
			return job
		}
	}
	return nil
}

func (p *Planner) define(tab *pb.Table) *schema.Table {
	d := p.defs[tab.Id]
	if d == nil || d.msg != tab {
		def, _ := clusterstate.DecodeTable(tab) // def is nil if this release cannot parse the table
		d = &definition{tab, def}
		p.defs[tab.Id] = d
	}
	return d.def
}

func (p *Planner) plan(t *Type, s *Scope) *pb.Job {
	job, err := PlanJob(t, s, "")
	note := Note{At: s.Now}
	if err != nil {
		note.Error = err.Error()
	}
	p.notes[subject{t.Name, s.Table.GetId()}] = note
	return job
}

// PlanJob plans a task and returns its job, or nil if there is no work.
func PlanJob(t *Type, s *Scope, owner string) (*pb.Job, error) {
	subtasks, err := t.Plan(s)
	if err != nil || len(subtasks) == 0 {
		return nil, err
	}
	return Job(t.Name, s.Table, owner, Plan{Settings: s.Settings, Subtasks: subtasks})
}

// scheduled reports whether a cron schedule has fired since the last call.
func (p *Planner) scheduled(kind string, table uint32, when string, now time.Time) bool {
	s, err := pinotconf.ParseTaskSchedule(when)
	if err != nil {
		return false
	}
	key := subject{kind, table}
	from, known := p.runs[key]
	if !known {
		from = now.Add(-time.Minute)
	}
	p.runs[key] = now
	next := s.Next(from)
	return !next.IsZero() && !next.After(now)
}

// due reports whether a periodic task type has not started within its period. It remembers the latest start,
// because a busy cluster drops the job from its history much sooner.
func (p *Planner) due(st *state.State, t *Type, now time.Time) bool {
	for job := range st.Jobs() {
		if job.Kind == t.Name {
			p.began[t.Name] = max(p.began[t.Name], job.CreatedMicros)
		}
	}
	began, known := p.began[t.Name]
	return t.Every > 0 && (!known || now.Sub(time.UnixMicro(began)) >= t.Every)
}

// Prune drops the state of deleted tables.
func (p *Planner) Prune(st *state.State) {
	p.mu.Lock()
	defer p.mu.Unlock()
	gone := func(table uint32) bool { return table != 0 && st.Table(table) == nil }
	maps.DeleteFunc(p.defs, func(id uint32, _ *definition) bool { return gone(id) })
	maps.DeleteFunc(p.checked, func(id uint32, _ time.Time) bool { return gone(id) })
	maps.DeleteFunc(p.changed, func(id uint32, _ bool) bool { return gone(id) })
	maps.DeleteFunc(p.lastStarted, func(id uint32, _ string) bool { return gone(id) })
	maps.DeleteFunc(p.notes, func(s subject, _ Note) bool { return gone(s.table) })
	maps.DeleteFunc(p.runs, func(s subject, _ time.Time) bool { return gone(s.table) })
}
