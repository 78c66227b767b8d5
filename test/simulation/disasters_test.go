package simulation

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/node"
	"github.com/alluviumdb/alluvium/test/workload"
)

// recoveryPointObjective is the age after which an acknowledged SQL write must survive a restore.
const recoveryPointObjective = 10 * time.Second

// disasters are the failures that only a restore can repair. Each seed has one. A disaster
// strikes under load, stops the clients, and restores the cluster as docs/operations/backup-restore.md
// describes. It returns when the history that it restored has ended.
var disasters = map[string]func(context.Context, *cluster, *workload.Runner) time.Time{
	"lose every machine": func(ctx context.Context, c *cluster, runner *workload.Runner) time.Time {
		lostAt := c.halt(runner)
		c.restore(ctx, c.machines, recovery.RestoreOptions{})
		return lostAt
	},
	"lose every controller": func(ctx context.Context, c *cluster, runner *workload.Runner) time.Time {
		lostAt := c.halt(runner)
		c.restore(ctx, c.role("controller"), recovery.RestoreOptions{KeepServers: true})
		return lostAt
	},
	"lose a majority of the controllers": func(ctx context.Context, c *cluster, runner *workload.Runner) time.Time {
		lostAt := c.halt(runner)
		c.restore(ctx, c.role("controller")[1:], recovery.RestoreOptions{})
		return lostAt
	},
	"start older disks by mistake, then lose every machine": func(ctx context.Context, c *cluster, runner *workload.Runner) time.Time {
		runner.ExpectOutage()
		revert := c.copyDisks()
		time.Sleep(2 * recoveryPointObjective)
		lostAt := c.halt(runner)
		revert()
		c.startAll()
		c.writeForkedHistory(ctx)
		c.killAll()
		c.restore(ctx, c.machines, recovery.RestoreOptions{})
		c.expectNoAbandonedChange(ctx)
		return lostAt
	},
	"return to an earlier time": func(ctx context.Context, c *cluster, runner *workload.Runner) time.Time {
		to := time.Now()
		time.Sleep(time.Millisecond)
		c.makeAbandonedChange(ctx, 1)
		time.Sleep(3 * recoveryPointObjective) // merges, retention and erasures replace the files of that time
		c.halt(runner)
		c.restore(ctx, c.machines, recovery.RestoreOptions{To: to})
		c.expectNoAbandonedChange(ctx)
		return to.Add(recoveryPointObjective) // no write before the chosen time may be lost
	},
}

func disasterNames() []string { return slices.Sorted(maps.Keys(disasters)) }

// halt kills all nodes, stops the clients, and returns the time at which the nodes died.
func (c *cluster) halt(runner *workload.Runner) time.Time {
	now := time.Now()
	runner.ExpectOutage()
	c.killAll()
	runner.Stop()
	return now
}

// copyDisks restarts the cluster in order to copy all disks at the same instant. The function that it
// returns puts the copies in place while the nodes are down.
func (c *cluster) copyDisks() (revert func()) {
	c.killAll()
	disks, dirs := map[*machine]*vfs.MemFS{}, map[*machine]string{}
	for _, m := range c.machines {
		if disks[m] = m.disk.mem.CrashClone(); m.dataDir != "" {
			dirs[m] = c.copyDir(m.dataDir)
		}
	}
	c.startAll()
	return func() {
		for _, m := range c.machines {
			m.disk.mem, m.dataDir = disks[m], dirs[m]
		}
	}
}

// forkedEntries exceeds the number of log entries that the clients cause between the copy of the disks
// and the return to it.
const forkedEntries = 1000

// abandonedSetting is a cluster setting that only a history has which the restore must leave behind.
const abandonedSetting = "alluvium.quota.abandoned"

// makeAbandonedChange commits a value of abandonedSetting that depends on n, which is positive.
func (c *cluster) makeAbandonedChange(ctx context.Context, n int) {
	c.eventually(func() error {
		return c.Call(ctx, "POST", "/cluster/configs", fmt.Appendf(nil, `{%q:"tenant=nobody; queries=%d/s"}`, abandonedSetting, n), nil)
	})
}

func (c *cluster) expectNoAbandonedChange(ctx context.Context) {
	var restored map[string]string
	must(c.t, c.Call(ctx, "GET", "/cluster/configs", nil, &restored))
	if value, found := restored[abandonedSetting]; found {
		c.t.Fatalf("the restored cluster has %s = %s from the abandoned history", abandonedSetting, value)
	}
}

// writeForkedHistory commits to a cluster that runs on older disks until its log is longer than that of
// the abandoned history. It then waits until the leader has reported the fork and has had time to archive.
func (c *cluster) writeForkedHistory(ctx context.Context) {
	for i := range forkedEntries {
		c.makeAbandonedChange(ctx, i+1)
	}
	c.eventually(func() error {
		var reports []string
		for _, m := range c.role("controller") {
			health, _ := m.node.Health()
			reports = append(reports, fmt.Sprint(health))
		}
		if !strings.Contains(fmt.Sprint(reports), "forked") {
			return fmt.Errorf("no controller reports the fork: %q", reports)
		}
		return nil
	})
	time.Sleep(recoveryPointObjective)
}

// restore wipes the lost machines and starts a new timeline on the first controller. All nodes must
// be down.
func (c *cluster) restore(ctx context.Context, lost []*machine, opts recovery.RestoreOptions) {
	for _, m := range lost {
		c.wipe(m)
	}
	controllers := c.role("controller")
	restored, err := node.Restore(ctx, c.config(controllers[0]), opts)
	must(c.t, err)
	must(c.t, checkComplete(restored))
	for _, m := range controllers[1:] {
		m.join = true
	}
	c.startAll()
	for _, m := range controllers[1:] {
		c.eventually(func() error { return c.Call(ctx, "POST", "/v1/controllers/"+controllerID(m), nil, nil) })
	}
}

// checkComplete returns an error if the deep store lacks rows of a restored state.
func checkComplete(restored *recovery.Restored) error {
	for _, table := range restored.Tables {
		if missing := table.MissingSegmentRows + table.MissingUnsealedRows; missing > 0 {
			return fmt.Errorf("the deep store lacks %d rows of %s that were committed before the recovery point", missing, table.Name)
		}
	}
	return nil
}
