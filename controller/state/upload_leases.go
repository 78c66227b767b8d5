package state

import (
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// uploadLeases decides which block objects a commit may refer to. A new object has an implicit lease
// from the log index in its key, so an ordinary write needs no log entry besides its commit. A
// writer that needs longer renews the lease. The leader periodically expires the leases from before
// a log index that it has seen clusterstate.UploadLeaseTime ago.
//
// INVARIANT: an expired lease never becomes valid again. An object that has no lease and that no
// committed block refers to can therefore be deleted at any later time, even by a deposed leader.
type uploadLeases struct {
	expiredBefore uint64
	renewed       sortedMap[uint64] // log index of the latest renewal, by object key
}

// Valid reports whether an object has a lease in the given cluster.
func (l *uploadLeases) Valid(cluster, key string) bool {
	o, ok := clusterstate.ParseBlockObject(key)
	renewed, _ := l.renewed.Get(key)
	return ok && o.Cluster == cluster && max(o.Index, renewed) >= l.expiredBefore
}

// Renew extends the leases that have not expired. A writer learns of the others when it commits.
func (l *uploadLeases) Renew(e logEntry, cluster string, c *pb.RenewUploads) {
	for _, key := range c.Objects {
		if l.Valid(cluster, key) {
			l.renewed.Set(key, e.Index)
		}
	}
}

// Expire ends the leases that were last granted or renewed before a log index.
func (l *uploadLeases) Expire(c *pb.ExpireUploads) {
	l.expiredBefore = max(l.expiredBefore, c.Before)
	for key, renewed := range entriesWithPrefix(l.renewed, "") { // the map is copy-on-write, so the loop may modify it
		if renewed < l.expiredBefore {
			l.renewed.Delete(key)
		}
	}
}

// Snapshot passes the snapshot records of the leases to put.
func (l *uploadLeases) Snapshot(put func(*pb.SnapshotRecord) bool) {
	if l.expiredBefore > 0 {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_ExpiredUploads{ExpiredUploads: &pb.ExpireUploads{Before: l.expiredBefore}}})
	}
	for key, renewed := range entriesWithPrefix(l.renewed, "") {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_UploadLease{UploadLease: &pb.UploadLease{Object: key, RenewedIndex: renewed}}})
	}
}

// Restore reads a record that Snapshot wrote.
func (l *uploadLeases) Restore(rec *pb.SnapshotRecord) {
	if lease := rec.GetUploadLease(); lease != nil {
		l.renewed.Set(lease.Object, lease.RenewedIndex)
	} else {
		l.expiredBefore = rec.GetExpiredUploads().GetBefore()
	}
}

// IsLeased reports whether a block object has a lease, so that a commit may still refer to it.
func (s *State) IsLeased(object string) bool { return s.uploads.Valid(s.ClusterID, object) }

// HasRenewedUploads reports whether the state records the lease of any block object.
func (s *State) HasRenewedUploads() bool { return s.uploads.renewed.Len() > 0 }

// CheckUpload returns why a commit cannot refer to a block of a table in a block object, or nil if
// it can. Once it has failed for a table and an object, it fails in every later state, so
// a dropped table counts as existing while it can be undropped.
func (s *State) CheckUpload(table uint32, object string) error {
	tab := s.keptTable(table)
	o, _ := clusterstate.ParseBlockObject(object)
	switch {
	case tab == nil:
		return apierr.NotFound("table with id %d does not exist", table)
	case !s.IsLeased(object):
		return fenced("cannot commit because the lease on the rows written to table %q has expired: "+
			"their writer was cut off from the controllers for more than %v, or the cluster was recovered", tab.Name, clusterstate.UploadLeaseTime)
	case o.Index < s.Partition(table, clusterstate.WritePartition).GetWipedIndex():
		return apierr.Conflict("cannot commit: rows of table %q were erased after the transaction wrote to it", tab.Name)
	}
	return nil
}

// BlockObjects returns the locations of the committed blocks that are in the deep store, by the key
// of their object.
func (s *State) BlockObjects() map[string][]*pb.BlockLocation {
	objects := map[string][]*pb.BlockLocation{}
	for b := range s.Blocks() {
		if at := b.Location; at != nil {
			objects[at.Object] = append(objects[at.Object], at)
		}
	}
	return objects
}
