package tables

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/status"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// checkCatalogSize rejects changes that grow an owner's definitions beyond the owner's share of
// resource.StateBudget.Definitions. Administrators have no limit.
func (mgr *Manager) checkCatalogSize(before, after *state.State, changes []*pb.Change) error {
	owners, ownerOf := map[string]bool{}, after.CachedOwner()
	for _, c := range changes {
		switch {
		case c.Deleted:
		case c.GetTable() != nil:
			owners[ownerOf(c.GetTable().Id)] = true
		case c.GetObject() != nil:
			owners[ownerOf(state.OwningID(c.GetObject()))] = true
		}
	}
	maps.DeleteFunc(owners, func(owner string, _ bool) bool { return !after.IsLimited(owner) })
	if len(owners) == 0 {
		return nil
	}
	sizes, sizesBefore := ownedBytes(after), sync.OnceValue(func() map[string]int64 { return ownedBytes(before) })
	for owner := range owners {
		if err := mgr.checkOwnedBytes(sizes, owner); err != nil && sizes[owner] > sizesBefore()[owner] {
			return err
		}
	}
	return nil
}

// checkOwnedBytes rejects an owner whose entry in sizes exceeds the owner's share.
func (mgr *Manager) checkOwnedBytes(sizes map[string]int64, owner string) error {
	var others int64
	for other, size := range sizes {
		if other != owner {
			// An administrator can give an owner more than the largest share, which must not lock out everybody else.
			others += min(size, resource.FairShare(mgr.Budget.Definitions, 0))
		}
	}
	if limit := resource.FairShare(mgr.Budget.Definitions, others); sizes[owner] > limit {
		return api.Errorf(http.StatusInsufficientStorage, "the definitions of the objects that %q owns would take %s of memory, but the limit is %s: "+
			"drop objects and use PURGE DROPPED TABLE, wait for the segment builds of recent ALTER TABLE statements, "+
			"or give the cluster's processes more memory", owner, resource.Bytes(sizes[owner]), resource.Bytes(limit))
	}
	return nil
}

// ownedBytes estimates the memory of each limited owner's definitions, with the buckets that open rewrites will add.
func ownedBytes(st *state.State) map[string]int64 {
	sizes := st.CatalogBytes(st.IsLimited)
	for job := range st.Jobs() {
		if tab := st.Table(job.TableId); tab != nil && job.Kind == schema.TaskRewrite && state.JobOpen(job) {
			if owner := st.Owner(tab.Id); st.IsLimited(owner) {
				plan, _ := tasks.PlanOf(job) // a job without a readable plan adds nothing
				sizes[owner] += addedBytes(tab, plan.Layout)
			}
		}
	}
	return sizes
}

// addedBytes estimates the memory of the buckets that a new layout adds to a table.
func addedBytes(tab *pb.Table, layout *pb.BucketLayout) int64 {
	return state.BucketBytes(tab) * max(int64(layout.GetBuckets())-int64(clusterstate.Buckets(tab)), 0)
}

// RewriteWithinLimit calls begin, which starts a user's rewrite of tab, unless the new layout would take the table's
// owner beyond the limit.
func (mgr *Manager) RewriteWithinLimit(ctx context.Context, tab *pb.Table, layout *pb.BucketLayout, user string, begin func() error) error {
	st, added := mgr.Cluster.State(), addedBytes(tab, layout)
	owner := st.Owner(tab.Id)
	if err := mgr.checkHistorySize(st, cmp.Or(owner, user)); err != nil && tab.Temporal && st.IsLimited(user) {
		return err
	}
	if err := mgr.Records.CheckOwner(st, tab); err != nil && st.IsLimited(user) {
		return err
	}
	if added == 0 || !st.IsLimited(user) || !st.IsLimited(owner) {
		return begin()
	}
	release, err := mgr.Commits.Acquire(ctx, user, 1)
	if err != nil {
		return err
	}
	defer release()
	if err := mgr.Cluster.CatchUp(ctx); err != nil {
		return err
	}
	sizes := ownedBytes(mgr.Cluster.State())
	sizes[owner] += added
	if err := mgr.checkOwnedBytes(sizes, owner); err != nil {
		return err
	}
	return begin()
}

// ProposeWithinLimit proposes any command. If it has DDL of a user other than an administrator, it
// first calls checkCommit, because each of the user's concurrent transactions has passed checkCatalogSize only alone.
func (mgr *Manager) ProposeWithinLimit(ctx context.Context, cmd *pb.Command) (res *pb.ApplyResponse, err error) {
	if err := cmp.Or(mgr.checkNewTokens(mgr.Cluster.State(), cmd), mgr.checkNewRows(ctx, cmd)); err != nil {
		return nil, err
	}
	user := definerOf(cmd)
	if !mgr.Cluster.State().IsLimited(user) {
		return mgr.Cluster.Propose(ctx, cmd)
	}
	ended := mgr.Commits.Run(ctx, user, func() {
		if err = mgr.checkCommit(ctx, cmd, user); err == nil {
			res, err = mgr.Cluster.Propose(ctx, cmd)
		}
	})
	return res, cmp.Or(ended, err)
}

// checkCommit applies the DDL of cmd to a copy of the latest state, and checks the time that takes and the size of the result.
func (mgr *Manager) checkCommit(ctx context.Context, cmd *pb.Command, user string) error {
	if err := mgr.Cluster.CatchUp(ctx); err != nil {
		return err
	}
	before := mgr.Cluster.State()
	if _, done := before.Applied(cmd.Key); done {
		return nil
	}
	ddl := slices.DeleteFunc(slices.Clone(partsOf(cmd)), func(part *pb.Command) bool { return part.GetCommitWrites() != nil })
	batch := proposer.BatchOf(ddl, user, cmd.Key)
	batch.TimeMicros = mgr.Now().UnixMicro()
	after, changes, err := dryRunWithinLimit(before, batch)
	if err != nil {
		return err
	}
	return cmp.Or(mgr.checkNewSegments(before, changes), mgr.checkCatalogSize(before, after, changes),
		mgr.checkNewDefinitions(before, after, changes, user), mgr.checkNewOwners(before, after, ddl, changes))
}

// checkNewOwners rejects DDL that gives objects to a role and thereby takes it beyond its share of definitions or records.
// A user could otherwise fill the user's own share again and again.
func (mgr *Manager) checkNewOwners(before, after *state.State, ddl []*pb.Command, changes []*pb.Change) error {
	owners, was, is := map[string]bool{}, before.CachedOwner(), after.CachedOwner()
	for _, cmd := range ddl {
		owners[cmd.GetPutUser().GetHeir()] = true // the heir also gets dropped tables, which changes omit
	}
	for _, c := range changes {
		if o := c.GetObject(); o != nil && !c.Deleted {
			if id := state.OwningID(o); was(id) != "" && was(id) != is(id) {
				owners[is(id)] = true
			}
		}
	}
	maps.DeleteFunc(owners, func(owner string, _ bool) bool { return owner == "" || !after.IsLimited(owner) })
	if len(owners) == 0 {
		return nil
	}
	sizes, records := ownedBytes(after), &status.RecordLimit{Bytes: mgr.Records.Bytes} // mgr.Records caches the sizes of before
	for owner := range owners {
		if err := mgr.checkOwnedBytes(sizes, owner); err != nil && sizes[owner] > ownedBytes(before)[owner] {
			return err
		}
		if err := records.CheckUser(after, owner); err != nil && after.RecordBytesByUser()[owner] > before.RecordBytesByUser()[owner] {
			return err
		}
	}
	return nil
}

// maxApplyTime limits the CPU time of a batch in the state machine, where all other writes wait for it.
const maxApplyTime = 2 * time.Second

// dryRunWithinLimit calls st.DryRun, and rejects a batch that exceeds maxApplyTime.
func dryRunWithinLimit(st *state.State, batch *pb.Command) (*state.State, []*pb.Change, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	budget, last := applyBudget{parts: partsOf(batch)}, resource.ThreadTime()
	return st.DryRun(batch, func() error {
		now := resource.ThreadTime()
		step := now - last
		last = now
		return budget.spend(step)
	})
}

// applyBudget adds up the steps of a dry run. The slowest step does not count, because the user cannot split a single command. So
// that no command can hold up all writes for long, only maxApplyTime of that step is exempt. The exceptions
// are dropping, restoring and purging a table, whose time the limit on its segments bounds.
type applyBudget struct {
	parts         []*pb.Command // the commands of the remaining steps; the last step has none
	total, exempt time.Duration
}

// spend records the time of the next step, and fails if the batch is too slow.
func (b *applyBudget) spend(step time.Duration) error {
	exempt := min(step, maxApplyTime)
	if len(b.parts) > 0 {
		switch b.parts[0].Body.(type) {
		case *pb.Command_DeleteTable, *pb.Command_UndropTable, *pb.Command_PurgeDroppedTables:
			exempt = step
		}
		b.parts = b.parts[1:]
	}
	if b.total, b.exempt = b.total+step, max(b.exempt, exempt); b.total-b.exempt <= maxApplyTime {
		return nil
	}
	return api.Errorf(http.StatusInsufficientStorage, "the transaction's changes to definitions would block all other writes for more than %v: "+
		"change fewer objects in each transaction, or have an administrator run it", maxApplyTime)
}

// definerOf returns the user for whom cmd changes tables, other objects or roles, or "".
func definerOf(cmd *pb.Command) string {
	for _, part := range partsOf(cmd) {
		switch part.Body.(type) {
		case *pb.Command_CreateTable, *pb.Command_ChangeTable, *pb.Command_DeleteTable, *pb.Command_UndropTable, *pb.Command_PurgeDroppedTables,
			*pb.Command_PutObject, *pb.Command_DeleteObject, *pb.Command_PutUser:
			return cmp.Or(part.User, cmd.User)
		}
	}
	return ""
}

// partsOf returns the commands of a batch, or cmd itself.
func partsOf(cmd *pb.Command) []*pb.Command {
	if batch := cmd.GetBatch(); batch != nil {
		return batch.Commands
	}
	return []*pb.Command{cmd}
}
