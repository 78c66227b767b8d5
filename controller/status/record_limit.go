package status

import (
	"cmp"
	"net/http"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/resource"
)

// Computing the sizes per user visits every table. They are therefore cached for recordSizesTTL, or until the records
// have grown by 1/recordSizesSteps of their budget.
const recordSizesTTL, recordSizesSteps = time.Second, 64

// RecordLimit divides resource.StateBudget.Records among the users other than administrators, and among the delete bitmaps
// of all tables. Callers check it before they accept new rows, and never before a seal or a merge. It is safe for
// concurrent use.
type RecordLimit struct {
	Bytes int64

	mu       sync.Mutex // guards the fields below
	sizes    recordSizes
	computed time.Time
}

// recordSizes holds the parts of state.State.RecordBytes that the limit covers.
type recordSizes struct {
	byUser map[string]int64 // the users other than administrators; never modified in place
	total  int64            // the sum of byUser, each at most the largest share, plus the delete bitmaps of administrators' tables
	all    int64            // state.State.RecordBytes at the same time
}

// CheckUser returns a 507 error if a user other than an administrator exceeds the user's share.
func (l *RecordLimit) CheckUser(st *state.State, user string) error {
	return l.checkUser(st, user, 0, false)
}

// CheckOwner is like CheckUser for the owner of tab, which may be nil.
func (l *RecordLimit) CheckOwner(st *state.State, tab *pb.Table) error {
	return l.CheckBlocks(st, tab, 0)
}

// CheckBlocks is like CheckOwner for a commit that adds the given number of write blocks to all of its tables.
func (l *RecordLimit) CheckBlocks(st *state.State, tab *pb.Table, blocks int) error {
	added := state.BlockRecordBytes * int64(blocks)
	if tab == nil || l.hasRoom(st, added) || !st.IsLimited(st.TableOwner(tab)) { // finding the owner parses an ACL
		return nil
	}
	return l.checkUser(st, st.TableOwner(tab), added, false)
}

// minSealedBlocks is the number of write blocks per bucket whose records take more memory than that of their segment.
const minSealedBlocks = 64

// shouldSeal reports whether tab should be sealed early, so that the records of its write blocks do not take its owner
// to the limit. Servers seal according to their own memory, of which they can have far more than a controller.
func (l *RecordLimit) shouldSeal(st *state.State, tab *pb.Table) bool {
	if st.NumBlocks(tab.Id) < minSealedBlocks*int64(clusterstate.Buckets(tab)) || l.hasRoom(st, st.RecordBytes()) {
		return false
	}
	size := l.currentSizes(st).byUser[st.TableOwner(tab)]
	return size > l.share(st, size)/2
}

// CheckDeletes returns a 507 error if tab, which may be nil, cannot get more delete bitmaps. added is the size in bytes of
// the bitmaps that the commit adds to all tables, which could each fit in a share and together exceed the budget.
func (l *RecordLimit) CheckDeletes(st *state.State, tab *pb.Table, added int64) error {
	// No table can exceed its part of its owner's share if all records together would fit in that part.
	if tab == nil || st.RecordBytes()+added <= resource.FairShare(resource.FairShare(l.Bytes, 0), 0) {
		return nil
	}
	err := cmp.Or(l.checkUser(st, st.TableOwner(tab), 0, true), l.checkBitmaps(st, tab, added))
	if err == nil {
		return nil
	}
	// The bitmaps of an upsert table list late rows. Deleted segments are not purged until servers have recorded those.
	if def, invalid := clusterstate.DecodeTable(tab); invalid == nil && def.Model().HasKeyIndex() {
		return nil
	}
	return err
}

// hasRoom reports whether all records together, with added more bytes, fit in one share. Nobody exceeds a share then.
func (l *RecordLimit) hasRoom(st *state.State, added int64) bool {
	return st.RecordBytes()+added <= resource.FairShare(l.Bytes, 0)
}

// share returns the limit of a user or a table whose records take own bytes. Seals and late rows can take the records
// beyond l.Bytes, so it always allows a few.
func (l *RecordLimit) share(st *state.State, own int64) int64 {
	const guaranteedShare = 1024
	others := max(l.currentSizes(st).total-min(own, resource.FairShare(l.Bytes, 0)), 0)
	return max(resource.FairShare(l.Bytes, others), l.Bytes/guaranteedShare)
}

// deletesShare is the divisor of a user's share that deletes may use even if other records have filled that share.
const deletesShare = 6

// checkUser implements CheckUser for a user who adds some bytes. A user who deletes may exceed the share by a sixth, which is
// half of what it leaves to the next user, so that an owner with too many segments can still delete rows.
func (l *RecordLimit) checkUser(st *state.State, user string, added int64, deletes bool) error {
	if l.hasRoom(st, added) {
		return nil
	}
	size := l.currentSizes(st).byUser[user]
	limit := l.share(st, size)
	if deletes {
		limit += limit / deletesShare
	}
	if size += added; size <= limit {
		return nil
	}
	return api.Errorf(http.StatusInsufficientStorage, "the records of the segments, unsealed writes, deleted rows and archived commits of %q "+
		"need %s of memory, but the limit is %s: wait for seals and merges, drop tables and use PURGE DROPPED TABLE, "+
		"or give the cluster's processes more memory", user, resource.Bytes(size), resource.Bytes(limit))
}

// checkBitmaps limits the delete bitmaps of a table to a share. It also applies to the tables of administrators,
// because other users can write to them, and a commit does not name its user. For the same reason, a table gets only a
// part of a limited owner's share. Its writers then cannot stop the owner's other writes, unless the owner is close
// to the limit anyway.
func (l *RecordLimit) checkBitmaps(st *state.State, tab *pb.Table, added int64) error {
	size := st.DeleteBitmapBytes(tab.Id)
	limit := l.share(st, size)
	if owned, limited := l.currentSizes(st).byUser[st.TableOwner(tab)]; limited {
		share := l.share(st, owned)
		limit = min(limit, max(resource.FairShare(share, max(owned-size, 0)), share/deletesShare))
	}
	if size+added <= limit {
		return nil
	}
	return api.Errorf(http.StatusInsufficientStorage, "the positions of the deleted rows of table %q would take %s of memory, but its limit is %s: "+
		"wait for merges and snapshot_retention, drop tables and use PURGE DROPPED TABLE, or give the cluster's processes more memory",
		tab.Name, resource.Bytes(size+added), resource.Bytes(limit))
}

func (l *RecordLimit) currentSizes(st *state.State) recordSizes {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.computed) < recordSizesTTL && st.RecordBytes()-l.sizes.all < l.Bytes/recordSizesSteps {
		return l.sizes
	}
	l.sizes, l.computed = recordSizes{byUser: st.RecordBytesByUser(), all: st.RecordBytes()}, time.Now()
	for user, size := range l.sizes.byUser {
		if !st.IsLimited(user) {
			delete(l.sizes.byUser, user)
		} else {
			// Seals and transfers can take a user beyond the largest share, which must not lock out the other users.
			l.sizes.total += min(size, resource.FairShare(l.Bytes, 0))
		}
	}
	for tab := range st.KeptTables() {
		if bitmaps := st.DeleteBitmapBytes(tab.Id); bitmaps > 0 && !st.IsLimited(st.TableOwner(tab)) {
			l.sizes.total += bitmaps
		}
	}
	return l.sizes
}
