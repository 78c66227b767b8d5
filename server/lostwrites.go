package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/blockarchive"
	"github.com/alluviumdb/alluvium/server/blocks"
)

// Losing committed rows stops the table's write partition: the rows were acknowledged, so only an
// operator may decide to continue without them. An unreachable server may still have them. Rows
// therefore count as lost only if every server that had them denies having them or was removed, and
// the deep store has no copy.

// errBlockLost is returned when no server has a block.
var errBlockLost = errors.New("the rows are no longer on any server")

// blockFrom fetches a block from another server. It returns errBlockLost if that server lacks the
// block or was removed.
func (s *writeStore) blockFrom(ctx context.Context, in *pb.Instance, id string, crc uint32) ([]byte, error) {
	switch {
	case in == nil: // removed
		return nil, errBlockLost
	case in.GrpcAddr == "":
		return nil, fmt.Errorf("server %s is unavailable", in.Id)
	}
	client, err := s.peers.client(in.GrpcAddr)
	if err != nil {
		return nil, err
	}
	res, err := client.FetchBlock(ctx, &pb.FetchBlockRequest{ProtocolVersion: api.ProtocolVersion, Id: id})
	switch {
	case errors.Is(api.FromStatus(err), api.ErrNotFound):
		return nil, errBlockLost
	case err != nil:
		return nil, fmt.Errorf("server %s: %w", in.Id, api.Plain(err))
	case blocks.Sum(res.Data) != crc:
		return nil, fmt.Errorf("server %s sent block %s with a wrong checksum", in.Id, id)
	}
	return res.Data, nil
}

// lostRange returns an out-of-range error for the consecutive lost blocks that start at first.
func (r *writeReader) lostRange(ctx context.Context, first *pb.WriteBlock) error {
	to := first.FirstSeq + first.Rows
	t := r.w.store.env.view.State().Tables[r.w.table]
	if t == nil {
		return errNoTable
	}
	for b := range t.Blocks(to) {
		if b.FirstSeq != to || len(b.Data) > 0 {
			break
		}
		if _, err := r.w.store.block(ctx, b.Id, blockSources(t, b), b.Crc); !errors.Is(err, errBlockLost) {
			break
		}
		// The lookup of first has just listed the packs.
		if _, err := r.archive.packs.Read(ctx, b); !errors.Is(err, blockarchive.ErrNotArchived) {
			break
		}
		to += b.Rows
	}
	return r.outOfRange(to)
}

// handleLostWrites handles committed rows whose blocks are missing. It skips them if an operator
// requested that, or copies them from a replica's journal. Otherwise the partition stops.
func (c *consumer) handleLostWrites(ctx context.Context, out *ingest.OutOfRangeError) (done bool, err error) {
	if c.resumeRequest() != nil {
		return c.resumeAfterGap(ctx, &offsetSkip{from: out.Wanted, to: out.Earliest, missing: out.Missing,
			reason: "rows written with SQL were lost on all replicas and abandoned manually"})
	}
	if c.copyJournalFromPeer(ctx) {
		return true, nil
	}
	// Other servers delete blocks once their segment is uploaded or dropped, and this server's view may
	// not show that yet. Missing blocks therefore prove a loss only if the latest state still needs them.
	st, current := c.env.latestState(ctx)
	switch seg := st.Segment(c.seg.TableId, c.seg.Name); {
	case !current:
		return false, errors.New("could not locate committed rows because this server's cluster state is out of date")
	case seg == nil:
		return false, errNoTable
	case seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING:
		c.notifyEnded(seg)
		return false, nil
	}
	c.stop(ctx, c.rt.Def(), fmt.Errorf("%d committed rows, starting at row %s, are no longer on any server: %s", out.Missing, c.src.FormatOffset(out.Wanted), c.abandonHint()))
	return false, errStopped
}

// lostWrites returns why a table's write partition is stopped, or "".
func (s *writeStore) lostWrites(table uint32) string {
	t := s.env.view.State().Tables[table]
	if t == nil {
		return ""
	}
	why := t.Partitions[api.WritePartition].GetStop().GetReason()
	if why == "" {
		return ""
	}
	return "table " + t.Name + " is missing rows: " + strings.TrimSpace(why)
}

// FetchBlock implements pb.ServerServer.
func (g grpcServer) FetchBlock(_ context.Context, r *pb.FetchBlockRequest) (*pb.FetchBlockResponse, error) {
	if err := checkVersion(r.ProtocolVersion); err != nil {
		return nil, err
	}
	data, err := g.s.writes.blocks.Get(r.Id)
	switch {
	case errors.Is(err, blocks.ErrNone):
		return nil, api.ToStatus(api.Errorf(http.StatusNotFound, "block %s: %v", r.Id, err))
	case err != nil: // the block may still exist
		return nil, api.ToStatus(api.Errorf(http.StatusInternalServerError, "block %s: %v", r.Id, err))
	}
	return &pb.FetchBlockResponse{Data: data}, nil
}
