package feed

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/batchcodec"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/fragcodec"
)

// remoteQueryTimeout limits a query on another server, which could otherwise wait forever for its
// cluster view to catch up.
const remoteQueryTimeout = 30 * time.Second

// maxEmittedBytes is the size at which ReadBucket ends a batch. The feeder holds a batch of each bucket that it reads,
// and one from another server must fit in a message.
const maxEmittedBytes = 1 << 20

// errOutOfMemory matches the errors of queries that a replica had too little memory for, also on another server.
var errOutOfMemory = api.Errorf(http.StatusInsufficientStorage, "out of memory")

// query runs a leaf plan on a replica of a bucket, once that replica has all rows up to the given
// log index. emit takes ownership of each batch. If a replica fails, the query is retried on another
// one, so emit may receive rows twice. canSplit says that the caller reacts to errOutOfMemory with smaller
// queries, so that this error is no reason to try other replicas or to yield to another feeder.
func (f *feeder) query(leaf *plan.Leaf, bucket schema.Bucket, index uint64, canSplit bool, emit func(*column.Batch) error) error {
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
		if err == nil || canSplit && errors.Is(err, errOutOfMemory) {
			return err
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
	return fmt.Errorf("server %s: %w", server, api.Plain(api.FromStatus(err)))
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
	_, err = s.Execute(ctx, newFeedID(), fragment, func(rows *column.Batch) error { return emitInPieces(rows, emit) })
	if sqlerr.Code(err) == sqlerr.OutOfMemory {
		return api.Errorf(errOutOfMemory.Code, "%v", err)
	}
	return err
}

// emitInPieces divides rows so that only the last row of a piece takes its strings and arrays beyond maxEmittedBytes.
func emitInPieces(rows *column.Batch, emit func(*column.Batch) error) error {
	from, bytes := 0, int64(0)
	for row := range rows.N {
		for _, v := range rows.Cols {
			if kernel.IsVariable(v.Type) {
				bytes += v.Value(row).VariableBytes()
			}
		}
		if bytes >= maxEmittedBytes || row == rows.N-1 {
			if err := emit(rows.Slice(from, row+1)); err != nil {
				return err
			}
			from, bytes = row+1, 0
		}
	}
	return nil
}
