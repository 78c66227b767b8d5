package status

import (
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/resource"
)

const (
	// recordShare is the part of the controller's memory that the records of one user may take.
	recordShare = 4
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

// CheckDeletes is like CheckOwner, for new delete bitmaps. It allows half as much again, so that an owner with too
// many segments can still delete rows.
func (l *RecordLimit) CheckDeletes(st *state.State, tab *pb.Table) error {
	if err := l.CheckOwner(st, tab); err != nil && l.usersOverLimit(st)[st.TableOwner(tab)] > l.bytes()/2*3 {
		return err
	}
	return nil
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
