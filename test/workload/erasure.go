package workload

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"time"
)

// people inserts people, and erases one after another with the two jobs that `alluvium privacy erase`
// runs. An erasure removes only its own person. Once it has finished, neither a query nor the deep store
// shows that person again, even after a restore.
type people struct {
	mu  sync.Mutex
	all []*person // by ID

	// The client for which mayErase is true owns the progress of the current erasure.
	erasing int    // the ID of the person
	purged  bool   // the purge job has succeeded, so the wipe job is next
	job     string // the ID of the running job, or "" if it has yet to be started
}

type person struct {
	name     string    // unique, and random so that compression leaves it recognizable
	inserted time.Time // zero unless the INSERT was acknowledged
	doomed   bool      // an erasure has begun
	erased   time.Time // zero until the erasure has finished
}

// jobInfo is the controller's description of a job.
type jobInfo struct {
	ID, Kind, Status, Error string
	Finished                int64 `json:"finishedMillis"` // 0 until the job finishes
}

func (*people) name() string { return "people" }

func (*people) setup(options string) []string {
	return []string{"CREATE TABLE people (id int, line int, name text) WITH (" + options + ")"}
}

func (ps *people) write(ctx context.Context, c *client) error {
	if mayErase(c) && c.rng.IntN(2) == 0 {
		return ps.advanceErasure(ctx, c)
	}
	p, rows := &person{name: rand.Text()}, int64(1)
	if c.rng.IntN(5) == 0 {
		rows = minLargeRows
	}
	ps.mu.Lock()
	id := len(ps.all)
	ps.all = append(ps.all, p)
	ps.mu.Unlock()
	err := c.write(ctx, rows > 1, "INSERT INTO people SELECT %d, n, '%s' || repeat('x', 200) || n FROM generate_series(1, %d) n", id, p.name, rows)
	if err == nil {
		ps.mu.Lock()
		defer ps.mu.Unlock()
		p.inserted = time.Now()
	}
	return err
}

// advanceErasure takes one step of the current erasure, so that the client makes progress while a
// fault holds up a job.
func (ps *people) advanceErasure(ctx context.Context, c *client) error {
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	if ps.job == "" {
		return ps.startJob(ctx, c.runner.cluster)
	}
	var job jobInfo
	if err := c.runner.cluster.Call(ctx, "GET", "/v1/jobs/"+ps.job, nil, &job); err != nil {
		return err
	}
	if job.Finished == 0 {
		return nil
	}
	ps.job = ""
	switch {
	case job.Status != "DONE":
		return fmt.Errorf("the %s job failed: %s", job.Kind, job.Error)
	case !ps.purged:
		ps.purged = true
		return nil
	}
	ps.purged = false
	ps.mu.Lock()
	p := ps.all[ps.erasing]
	p.erased = time.Now()
	ps.mu.Unlock()
	c.runner.cfg.Logf("erased person %d", ps.erasing)
	if find := c.runner.cfg.FindInDeepStore; find != nil {
		if keys := find(p.name); len(keys) > 0 {
			return violationf("person %d was erased, but the deep store still has the name %s in %q", ps.erasing, p.name, keys)
		}
	}
	return nil
}

func (ps *people) startJob(ctx context.Context, cluster Cluster) error {
	if ps.purged {
		var job jobInfo
		err := cluster.Call(ctx, "POST", "/v1/wipe", nil, &job)
		ps.job = job.ID
		return err
	}
	if !ps.unfinished() && !ps.chooseVictim() {
		return nil
	}
	var res struct{ Job jobInfo }
	err := cluster.Call(ctx, "POST", "/v1/tables/people/purge", fmt.Appendf(nil, `{"where":"id = %d"}`, ps.erasing), &res)
	ps.job = res.Job.ID
	return err
}

// chooseVictim begins the erasure of the newest acknowledged person, whose rows are most likely still
// unsealed. It returns false if there is none.
func (ps *people) chooseVictim() bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for id := len(ps.all) - 1; id >= 0; id-- {
		if p := ps.all[id]; !p.inserted.IsZero() && !p.doomed {
			p.doomed, ps.erasing = true, id
			return true
		}
	}
	return false
}

// mayErase reports whether c runs the erasures. No client does after a restore, because an erasure
// then fails until an operator has deleted the state of the old timeline.
func mayErase(c *client) bool { return c.broker == 0 && c.runner.lost.end.IsZero() }

// unfinished reports whether an erasure has begun and not finished.
func (ps *people) unfinished() bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return ps.erasing < len(ps.all) && ps.all[ps.erasing].doomed && ps.all[ps.erasing].erased.IsZero()
}

func (ps *people) check(ctx context.Context, c *client) error {
	if c.final && mayErase(c) && ps.unfinished() {
		return cmp.Or(ps.advanceErasure(ctx, c), fmt.Errorf("the erasure of person %d is waiting for job %q", ps.erasing, ps.job))
	}
	horizon, started := c.horizon(), time.Now()
	rows, err := c.readLinearizable(ctx, "SELECT id, count(*) FROM people GROUP BY id")
	if err != nil {
		return err
	}
	counts, err := byUniqueKey(rows)
	if err != nil {
		return err
	}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for id, p := range ps.all {
		switch count := counts[int64(id)]; {
		case count > 0 && !p.erased.IsZero() && p.erased.Before(started):
			return violationf("person %d is visible although the erasure finished %v ago", id, time.Since(p.erased))
		case count == 0 && !p.doomed && horizon.covers(p.inserted):
			return violationf("person %d is missing although the INSERT was acknowledged %v ago", id, time.Since(p.inserted))
		}
	}
	return nil
}
