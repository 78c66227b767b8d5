package status

import (
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/resource"
)

const (
	// recordShare is the part of the controller's memory that the records of one user may take.
	recordShare = 4
	// bitmapShare is the part of the controller's memory that the delete bitmaps of all tables may take.
	bitmapShare = 2
	// recordSizesTTL is how long the sizes per user are cached. Computing them visits every table.
	recordSizesTTL = time.Second
)

// RecordLimit limits each user's part of state.State.RecordBytes, which nodes cannot evict. Callers check it before
// they accept new rows, and never before a seal or a merge. It is safe for concurrent use.
type RecordLimit struct {
	// Standalone is set if a broker and a server keep their copies of the records in this process too.
	Standalone bool

	mu       sync.Mutex       // guards the fields below
	excess   map[string]int64 // the sizes of the users who exceed the limit; never modified in place
	computed time.Time
}

func (l *RecordLimit) bytes() int64 {
	if l.Standalone {
		return resource.Process().Total / recordShare / 3
	}
	return resource.Process().Total / recordShare
}

// CheckUser returns a 507 error if a user other than an administrator exceeds the limit.
func (l *RecordLimit) CheckUser(st *state.State, user string) error {
	if size, ok := l.usersOverLimit(st)[user]; ok {
		return api.Errorf(http.StatusInsufficientStorage, "the records of the segments, deleted rows and archived commits of %q take %s of memory, "+
			"but the limit is %s: wait for merges, drop tables and use PURGE DROPPED TABLE, or give the cluster's processes more memory",
			user, resource.Bytes(size), resource.Bytes(l.bytes()))
	}
	return nil
}

// CheckOwner is like CheckUser for the owner of tab, which may be nil.
func (l *RecordLimit) CheckOwner(st *state.State, tab *pb.Table) error {
	if tab == nil || len(l.usersOverLimit(st)) == 0 { // finding the owner parses an ACL
		return nil
	}
	return l.CheckUser(st, st.TableOwner(tab))
}

// CheckDeletes returns a 507 error if tab, which may be nil, cannot get these delete bitmaps. Its owner may exceed the
// limit by half, so that an owner with too many segments can still delete rows.
func (l *RecordLimit) CheckDeletes(st *state.State, tab *pb.Table, deletes []*pb.SegmentRows) error {
	if tab == nil {
		return nil
	}
	err := l.CheckOwner(st, tab)
	if err == nil || l.usersOverLimit(st)[st.TableOwner(tab)] <= l.bytes()/2*3 {
		err = l.checkBitmaps(st, tab, deletes)
	}
	if err == nil {
		return nil
	}
	// The bitmaps of an upsert table list late rows. Deleted segments are not purged until servers have recorded those.
	if def, invalid := clusterstate.DecodeTable(tab); invalid == nil && def.Model().HasKeyIndex() {
		return nil
	}
	return err
}

// checkBitmaps limits the delete bitmaps of a table to three quarters of what the other tables have left, but allows
// every table a few. It also applies to the tables of administrators, because other users can write to them, and a
// commit does not name its user.
func (l *RecordLimit) checkBitmaps(st *state.State, tab *pb.Table, deletes []*pb.SegmentRows) error {
	const guaranteedShare = 1024
	budget := resource.Process().Total / bitmapShare
	if l.Standalone {
		budget /= 2 // queries run in this process too
	}
	size, all := st.DeleteBitmapBytes(tab.Id)
	limit := max((budget-(all-size))*3/4, budget/guaranteedShare)
	for _, d := range deletes {
		size += int64(len(d.Rows))
	}
	if size <= limit {
		return nil
	}
	return api.Errorf(http.StatusInsufficientStorage, "the positions of the deleted rows of table %q would take %s of memory, but its limit is %s: "+
		"wait for merges and snapshot_retention, drop tables and use PURGE DROPPED TABLE, or give the cluster's processes more memory",
		tab.Name, resource.Bytes(size), resource.Bytes(limit))
}

func (l *RecordLimit) usersOverLimit(st *state.State) map[string]int64 {
	limit := l.bytes()
	if st.RecordBytes() <= limit {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.computed) >= recordSizesTTL {
		l.excess = st.RecordBytesByUser()
		maps.DeleteFunc(l.excess, func(user string, size int64) bool { return size <= limit || user == "" || st.User(user).GetAdmin() })
		l.computed = time.Now()
	}
	return l.excess
}
