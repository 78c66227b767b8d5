package broker

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/stmt/bulk"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
)

// IngestionErrors implements catalog.Source.
func (s *source) IngestionErrors(ctx context.Context, want catalog.TableFilter) func() ([]catalog.IngestionError, error) {
	st := s.b.view.State()
	tables := selectTables(st, want)
	rest := slices.DeleteFunc(visibleSegments(tables...), func(g *pb.Segment) bool {
		return g.Rejected == 0 && g.Status != pb.SegmentStatus_SEGMENT_CONSUMING
	})
	return func() (page []catalog.IngestionError, err error) {
		for len(page) == 0 && len(rest) > 0 {
			n := errorPageLength(rest)
			if page, err = s.errorsInSegments(ctx, st, rest[:n]); err != nil {
				return nil, err
			}
			rest = rest[n:]
		}
		if len(rest) == 0 {
			page, tables = append(page, errorsInState(tables)...), nil
		}
		slices.SortStableFunc(page, func(a, b catalog.IngestionError) int {
			return cmp.Or(strings.Compare(a.Table, b.Table), cmp.Compare(a.Partition, b.Partition), a.At.Compare(b.At))
		})
		return page, nil
	}
}

// errorPageLength returns how many of the first segments one request may name. Nothing is charged for a page until it
// is complete, and a record can take 4 KiB in each of several copies.
func errorPageLength(segments []*pb.Segment) (n int) {
	const segmentRecords, pageRecords = 1000, 4000 // a segment keeps only its first records
	for records := uint64(0); n < min(len(segments), segmentsPerRequest) && records < pageRecords; n++ {
		if g := segments[n]; g.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			records += segmentRecords // the cluster state does not know the number yet
		} else {
			records += min(g.Rejected, segmentRecords)
		}
	}
	return n
}

// errorsInSegments fetches the rejected records of segments. It takes each segment's records from the
// replica that has the most, because another may lag or may not have loaded the segment yet.
func (s *source) errorsInSegments(ctx context.Context, st *clusterview.State, segments []*pb.Segment) (out []catalog.IngestionError, err error) {
	if segments, err = s.currentSegments(segments); err != nil {
		return nil, err
	}
	type replica struct{ segment, server string }
	found := map[replica][]catalog.IngestionError{}
	err = s.querySegments(ctx, clusterstate.SystemIngestionErrors, segments, (*pb.Segment).GetReplicas, func(server string, b *column.Batch, i int) {
		r := replica{text(b, 0, i), server}
		found[r] = append(found[r], catalog.IngestionError{
			Partition: int32(b.Cols[1].Int64s[i]), Offset: text(b, 2, i), At: micros(b.Cols[3].Int64s[i]),
			Reason: text(b, 4, i), Record: []byte(text(b, 5, i)),
		})
	})
	for _, g := range segments {
		var longest []catalog.IngestionError
		for _, server := range g.Replicas {
			if list := found[replica{g.Name, server}]; len(list) > len(longest) {
				longest = list
			}
		}
		for _, e := range longest {
			e.Table = st.Tables[g.TableId].Name
			out = append(out, e)
		}
	}
	return out, err
}

// errorsInState returns the rejected records that are in no segment.
func errorsInState(tables []*clusterview.Table) (out []catalog.IngestionError) {
	for _, t := range tables {
		for _, rejected := range t.Rejected {
			for _, r := range rejected.Records {
				e := bulk.Redacted(t.Def, segment.RowError{Reason: string(r.Reason), Sample: string(r.Sample)})
				out = append(out, catalog.IngestionError{
					Table: t.Name, Partition: int32(r.Partition), Offset: r.Offset, At: micros(r.TimeMicros), Reason: e.Reason, Record: []byte(e.Sample),
				})
			}
		}
	}
	return out
}
