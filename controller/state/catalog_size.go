package state

import (
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/security/access"
)

// Estimates of the memory that definitions take in a process that has all roles.
const (
	objectBytes = 2 << 10
	// bucketBytes covers a bucket's partition, consumer, journal and metrics, and its share of the table.
	bucketBytes = 32 << 10
	// activeColumnBytes covers a column's rows in the system catalogs, or its buffers in one bucket.
	activeColumnBytes = 1 << 10
	// endedSegmentBytes covers the records and the task of a segment that waits for its build.
	endedSegmentBytes = 8 << 10
	// storedColumnBytes covers a column of a version that is only stored.
	storedColumnBytes = 256
	// textCopies is how often the roles and their caches hold the texts of a definition.
	textCopies = 8
)

// Owner returns the owner of a table or object, or "" if only administrators own it.
func (s *State) Owner(id uint32) string {
	return access.ReadOwner(s.Object(access.ACLID(id)))
}

// IsLimited reports whether the limits on users apply to a role. Administrators are exempt, and "" means the administrators.
func (s *State) IsLimited(role string) bool { return role != "" && !s.User(role).GetAdmin() }

// CachedOwner returns a function like Owner that reads each ACL only once. Thousands of objects can belong to a
// relation whose ACL is large.
func (s *State) CachedOwner() func(id uint32) string {
	owners := map[uint32]string{}
	return func(id uint32) string {
		if _, ok := owners[id]; !ok {
			relation := id
			if o := s.Object(id); o.GetKind() == "index" { // a comment can belong to an index, which has no owner of its own
				relation = OwningID(o)
			}
			owners[id] = s.Owner(relation)
		}
		return owners[id]
	}
}

// OwningID returns the ID whose owner owns o. A comment, an index or a policy belongs to the owner of its relation.
func OwningID(o *pb.SQLObject) uint32 {
	if len(o.Uses) > 0 && droppedWith(o, o.Uses[0]) {
		return o.Uses[0]
	}
	return o.Id
}

// CatalogBytes estimates the memory of the definitions of each owner for whom counts returns true, including earlier
// versions and dropped tables. It visits every table and object, but no durable segments.
func (s *State) CatalogBytes(counts func(owner string) bool) map[string]int64 {
	sums, ownerOf := map[string]int64{}, s.CachedOwner()
	for tab := range s.Tables() {
		if owner := ownerOf(tab.Id); counts(owner) {
			sums[owner] += BucketBytes(tab)*int64(clusterstate.Buckets(tab)) + s.storedBytes(tab) + s.backlogBytes(tab)
		}
	}
	for o := range s.ObjectsExceptTags() {
		if owner := ownerOf(OwningID(o)); counts(owner) {
			sums[owner] += objectBytes + textCopies*int64(proto.Size(o))
		}
	}
	for d := range s.DroppedTables() {
		if owner := s.TableOwner(d.Table); counts(owner) {
			sums[owner] += objectBytes + s.storedBytes(d.Table) + int64(proto.Size(d))
		}
	}
	return sums
}

// backlogBytes estimates the memory of a table's segments that have yet to be built. Each change of its columns adds
// one for every bucket, far faster than servers can build them.
// The segments of a schema version also keep that version's definition in memory.
func (s *State) backlogBytes(tab *pb.Table) (n int64) {
	versions := map[uint32]bool{}
	for seg := range s.PendingSegments(tab.Id) {
		if seg.Status != pb.SegmentStatus_SEGMENT_ENDED {
			continue
		}
		if n += endedSegmentBytes; seg.SchemaVersion != tab.SchemaVersion {
			versions[seg.SchemaVersion] = true
		}
	}
	const configCopies = 2 // as text and decoded
	return n + int64(len(versions)*configCopies*len(tab.ConfigJson))
}

// BucketBytes estimates the memory of one empty bucket of a table.
func BucketBytes(tab *pb.Table) int64 {
	return bucketBytes + activeColumnBytes*int64(len(tab.GetSchema().GetColumns()))
}

// storedBytes estimates the memory of all versions of a table's definition.
func (s *State) storedBytes(tab *pb.Table) int64 {
	n := textCopies * proto.Size(tab)
	for _, past := range tab.SchemaHistory {
		n += storedColumnBytes * len(past.Columns)
	}
	for v := range s.TableVersions(tab.Id) {
		n += storedColumnBytes*len(v.Schema.GetColumns()) + proto.Size(v)
	}
	return int64(n)
}
