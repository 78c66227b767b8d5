package clusterstate

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Layouts returns a table's past layouts and its current one, oldest first. For a table that has had
// only one, the result may lack the bucket key.
func Layouts(t *pb.Table) []*pb.BucketLayout {
	if len(t.GetLayouts()) == 0 {
		return []*pb.BucketLayout{{Buckets: uint32(Buckets(t))}}
	}
	return t.Layouts
}

// CurrentLayout returns the last of t.Layouts, or nil if there are none.
func CurrentLayout(t *pb.Table) *pb.BucketLayout {
	if n := len(t.GetLayouts()); n > 0 {
		return t.Layouts[n-1]
	}
	return nil
}

// LayoutID returns the ID of a table's current layout. t may be nil.
func LayoutID(t *pb.Table) schema.BucketLayout { return schema.BucketLayout(CurrentLayout(t).GetId()) }

// BucketPartition returns the ID of the partition that holds a bucket in the table's current layout.
func BucketPartition(t *pb.Table, b schema.Bucket) uint32 { return b.Partition(LayoutID(t)) }

// BlockPartition returns the ID of the partition that a block belongs to.
func BlockPartition(b *pb.WriteBlock) uint32 {
	return schema.Bucket(b.Bucket).Partition(schema.BucketLayout(b.Layout))
}

// DeclaredLayout returns the bucket count and the bucket key of a table's config.
func DeclaredLayout(def *schema.Table) *pb.BucketLayout {
	l := &pb.BucketLayout{Buckets: uint32(def.Buckets())}
	for _, name := range def.Config.BucketKey {
		l.Key = append(l.Key, def.Schema.Fields[def.Schema.Index(name)].ID)
	}
	return l
}

// ConfigWithLayout returns the config document of t with the bucket count and the bucket key of l.
func ConfigWithLayout(t *pb.Table, l *pb.BucketLayout) ([]byte, error) {
	var key []string
	patch := map[string]any{"buckets": l.Buckets, "bucketKey": nil}
	for _, id := range l.Key {
		key = append(key, ColumnOf(t.Schema, id).GetName())
		patch["bucketKey"] = key
	}
	return pinotconf.PatchTable(t.ConfigJson, []map[string]any{patch})
}

// WithLayout returns a copy of t whose current layout is l, which is a past layout or the next one.
func WithLayout(t *pb.Table, l *pb.BucketLayout) (_ *pb.Table, err error) {
	t = proto.CloneOf(t)
	t.Layouts = append(slices.DeleteFunc(Layouts(t), func(other *pb.BucketLayout) bool { return other.Id >= l.Id }), l)
	t.LastBucket = l.Buckets - 1
	t.ConfigJson, err = ConfigWithLayout(t, l)
	return t, err
}

// WritesBlockedUntil returns the time in Unix microseconds until which a rewrite holds off the writers
// of its table, or 0. job is the job of r. Both may be nil.
func WritesBlockedUntil(r *pb.Rewrite, job *pb.Job) int64 {
	if job.GetStatus() != pb.JobStatus_JOB_RUNNING {
		return 0
	}
	return r.GetBlockedUntilMicros()
}

// RewriteProgress describes the new buckets after a round of a rewrite. It is the result of the round's
// subtask, and the settings of the next one.
type RewriteProgress struct {
	// Commit is the last commit whose rows have been copied.
	Commit  uint64            `json:"commit"`
	Buckets []RewrittenBucket `json:"buckets"`
}

// RewrittenBucket is the part of RewriteProgress for one bucket.
type RewrittenBucket struct {
	// Segments counts the bucket's segments, which cover the sequence numbers below End.
	Segments uint64 `json:"segments"`
	End      uint64 `json:"end"`
	// Rest and Remainders are the digests of the rows of a temporal table; see pb.TableCommit.Rewrite.
	Rest       []byte          `json:"rest,omitempty"`
	Remainders []*pb.Remainder `json:"remainders,omitempty"`
}

// RowPositions numbers the rows of a temporal table in the order of the log: by commit, then by the
// bucket that they were written to, and then by sequence number. A row's position is the same in every
// layout. A rewrite stores a row under the sequence number FirstSeq of its new bucket plus its position,
// so the log alone says which rows belong to which commit, and no mapping has to be stored.
type RowPositions struct {
	table *pb.Table
	next  uint64
}

// NewRowPositions returns the numbering of t's rows, before the first commit.
func NewRowPositions(t *pb.Table) *RowPositions { return &RowPositions{t, Layouts(t)[0].Position} }

// SkipTo continues the numbering at a position, if that is ahead, for a caller that omits earlier commits.
func (p *RowPositions) SkipTo(position uint64) { p.next = max(p.next, position) }

// Entry is a commit's change to one bucket of a table, with the position of its first row.
type Entry struct {
	*pb.TableCommit
	Commit, Position uint64
}

// Rows returns the number of rows that the entry added.
func (e Entry) Rows() uint64 { return e.EndSeq - e.FirstSeq }

// Entries returns the table's entries in c, ordered by position. It must be called for each of the
// table's commits, in order.
func (p *RowPositions) Entries(c *pb.Commit) (out []Entry) {
	for _, tc := range c.Tables {
		if OwnCommit(p.table, tc.TableId, c.Number) {
			out = append(out, Entry{TableCommit: tc, Commit: c.Number})
		}
	}
	slices.SortFunc(out, func(a, b Entry) int { return cmp.Compare(a.FirstSeq, b.FirstSeq) })
	for i := range out {
		out[i].Position = p.next
		p.next += out[i].Rows()
	}
	return out
}

// Moved reports whether a rewrite has moved the rows that a commit wrote to t.
func Moved(t *pb.Table, commit uint64) bool { return commit < CurrentLayout(t).GetCommit() }

// StoredRange describes where bucket b of t's current layout stores the rows of a commit with the given
// entries, or returns nil if the commit does not concern b. If the rows have moved, b has only some
// of the rows in the range, and the range has one block without a digest.
func StoredRange(t *pb.Table, entries []Entry, b schema.Bucket) *pb.TableCommit {
	if n := len(entries); n > 0 && Moved(t, entries[0].Commit) {
		first, end, version := entries[0].Position, entries[n-1].Position+entries[n-1].Rows(), entries[0].SchemaVersion
		return &pb.TableCommit{
			FirstSeq: b.FirstSeq() + first, EndSeq: b.FirstSeq() + end, SchemaVersion: version,
			Blocks: []*pb.CommitBlock{{Rows: end - first, SchemaVersion: version}},
		}
	}
	for _, e := range entries {
		if schema.BucketOfSeq(e.FirstSeq) == b {
			return e.TableCommit
		}
	}
	return nil
}

// RemainderDigests returns the record with which tc replaces the digests of its bucket's incomplete
// commits, or nil. Removals of rows and rewrites have such a record.
func RemainderDigests(tc *pb.TableCommit) *pb.Removal {
	if tc.GetRemoval().GetRows() > 0 {
		return tc.Removal
	}
	return tc.GetRewrite()
}
