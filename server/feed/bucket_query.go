package feed

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/batchcodec"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/fragcodec"
)

// remoteQueryTimeout limits a query on another server, which could otherwise wait forever for its
// cluster view to catch up.
const remoteQueryTimeout = 30 * time.Second

// query runs a leaf plan on a replica of a bucket, once that replica has all rows up to the given
// log index. emit takes ownership of each batch. If a replica fails, the query is retried on another
// one, so emit may receive rows twice.
func (f *feeder) query(leaf *plan.Leaf, bucket schema.Bucket, index uint64, emit func(*column.Batch) error) error {
	seg := f.state().Bucket(bucket).Segment()
	if len(seg.GetReplicas()) == 0 {
		return fmt.Errorf("bucket %d has no replicas", bucket)
	}
	replicas := feedOrder(seg)
	if i := slices.Index(replicas, f.env.Instance.Id); i > 0 && f.env.Serves(seg) { // prefer the local replica
		replicas = slices.Concat(replicas[i:i+1], replicas[:i], replicas[i+1:])
	}
	if f.feed.leases.unreachable(replicas[0]) {
		replicas = append(replicas[1:], replicas[0])
	}
	begun := time.Now()
	var err error
	for _, id := range replicas {
		if id == f.env.Instance.Id {
			err = f.svc.ReadBucket(f.ctx, leaf, bucket, index, emit)
		} else {
			err = f.queryPeer(id, leaf, bucket, index, emit)
		}
		if err == nil {
			return nil
		}
	}
	f.feed.status.recordCommitFailure(begun, f.svc.FailoverAfter)
	return fmt.Errorf("could not read the stored rows of bucket %d: %w", bucket, err)
}

func (f *feeder) queryPeer(server string, leaf *plan.Leaf, bucket schema.Bucket, index uint64, emit func(*column.Batch) error) error {
	client, err := f.svc.client(server)
	if err != nil {
		return err
	}
	fragment, err := fragcodec.Encode(&plan.Fragment{Leaf: leaf})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(f.ctx, remoteQueryTimeout)
	defer cancel()
	chunks, err := client.ReadBucket(ctx, &pb.ReadBucketRequest{
		ProtocolVersion: api.ProtocolVersion, ClusterId: f.env.View.State().ClusterID,
		Fragment: fragment, Bucket: uint32(bucket), Index: index,
	})
	for err == nil {
		var chunk *pb.QueryChunk
		if chunk, err = chunks.Recv(); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			break
		}
		var rows *column.Batch
		if rows, err = batchcodec.Decode(chunk.Batch); err == nil {
			err = emit(rows)
		}
	}
	return fmt.Errorf("server %s: %w", server, api.Plain(err))
}

// ReadBucket runs a leaf over this server's replica of a bucket, once the replica
// has the rows up to a log index. emit owns its batch.
func (s *Service) ReadBucket(ctx context.Context, leaf *plan.Leaf, id schema.Bucket, index uint64, emit func(*column.Batch) error) error {
	st, err := s.env.View.WaitFor(ctx, func(st *clusterview.State) bool { return st.Index >= index })
	if err != nil {
		return err
	}
	t := st.Tables[leaf.Table.ID]
	if t.Record().GetVersion() != leaf.Table.Version { // after a rewrite, the bucket has other keys
		return errSessionObsolete
	}
	bucket := t.Bucket(id)
	// If this server is not a replica, its view does not list all segments of the bucket.
	if !slices.Contains(bucket.Segment().GetReplicas(), s.env.Instance.Id) {
		return fmt.Errorf("server %s is not a replica of bucket %d", s.env.Instance.Id, id)
	}
	fragment := &plan.Fragment{
		Leaf: leaf, NowMicros: time.Now().UnixMicro(), Consuming: []string{bucket.Segment().Name},
		ReadWatermarks: []plan.SnapshotMark{{Partition: bucket.PartitionID(), Seq: bucket.NextSeq()}},
	}
	for _, seg := range t.Sorted() {
		if clusterstate.Visible(seg) && schema.BucketOfPartition(seg.Partition) == id {
			fragment.Segments = append(fragment.Segments, seg.Name)
		}
	}
	_, err = s.Execute(ctx, newFeedID(), fragment, emit)
	return err
}
