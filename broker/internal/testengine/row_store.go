package testengine

import (
	"context"
	"fmt"
	"iter"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/commitlog"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/segment/temporal"
)

// rowStore is a fake txn.Writer for one session and small tables. Each row is a segment of its own,
// so deleting a row needs no delete bitmap.
type rowStore struct {
	txn.Writer // nil; the methods that need past commits panic

	cluster *ddlCluster
	staged  map[string][]segment.Segment // by block ID
	rows    map[uint32][]segment.Segment // committed rows by table ID
	nextSeq uint64
}

func (*rowStore) Written(uint32) uint64             { return 0 }
func (*rowStore) AppliedDDLIndex() uint64           { return 0 }
func (*rowStore) Head() uint64                      { return 0 }
func (*rowStore) KnownSince(uint32) (uint64, int64) { return 0, 0 }

func (s *rowStore) Log() commitlog.Log { return s.cluster.Commits() }

func (*rowStore) Erasures(*clusterstate.Tag) []uint64 { return nil }

func (*rowStore) Horizons(*schema.Table) (now, due *pb.Horizon) { return nil, nil }

func (s *rowStore) Objects() iter.Seq[*pb.SQLObject] {
	objects, _ := (&overlay{ddlCluster: s.cluster}).Objects()
	return slices.Values(objects)
}

func (s *rowStore) Stage(_ context.Context, t *schema.Table, rows *column.Batch, _ blockstore.Rejected, _ int) ([]*pb.WriteBlock, error) {
	t = withHiddenColumns(t)
	if len(rows.Cols) < len(t.Schema.Fields) {
		put := column.NewConst(column.IntValue(schema.Int32, int64(schema.OpPut)), rows.N)
		rows = &column.Batch{N: rows.N, Cols: append(slices.Clip(rows.Cols), put)}
	}
	block := &pb.WriteBlock{Id: fmt.Sprint("block", s.nextSeq), TableId: t.ID, Rows: uint64(rows.N)}
	for i := range rows.N {
		seg, err := mutable.New(mutable.Config{Name: fmt.Sprint("row", s.nextSeq), Table: t, FirstSeq: s.nextSeq})
		if err != nil {
			return nil, err
		}
		if err := seg.Append(rows.Slice(i, i+1).CloneFlat()); err != nil {
			return nil, err
		}
		if err := seg.Commit(mutable.Commit{}); err != nil {
			return nil, err
		}
		s.staged[block.Id] = append(s.staged[block.Id], seg.Snapshot())
		s.nextSeq++
	}
	return []*pb.WriteBlock{block}, nil
}

func withHiddenColumns(t *schema.Table) *schema.Table {
	return schema.NewTable(t.ID, t.Version, t.Name, t.Type, t.Visible().Schema, t.Config)
}

func (s *rowStore) Release(blocks []*pb.WriteBlock) {
	for _, b := range blocks {
		delete(s.staged, b.Id)
	}
}

func (s *rowStore) Insert(ctx context.Context, t *schema.Table, rows *column.Batch, _ *pb.KeyWrites) error {
	blocks, err := s.Stage(ctx, t, rows, blockstore.Rejected{}, 0)
	s.rows[t.ID] = s.rowsAfter(t.ID, txn.TableChanges{Blocks: blocks})
	return err
}

// AwaitBlocks implements txn.Writer. The blocks are in memory.
func (*rowStore) AwaitBlocks(context.Context, []*pb.WriteBlock) error { return nil }

// AwaitBacklog implements txn.Writer.
func (*rowStore) AwaitBacklog(context.Context, []*pb.WriteBlock) error { return nil }

func (s *rowStore) Publish(ctx context.Context, cmds []*pb.Command) error {
	if _, err := s.cluster.ApplyDDL(ctx, &pb.ApplyDDLRequest{Commands: cmds}); err != nil {
		return err
	}
	for _, cmd := range cmds {
		for _, w := range cmd.GetCommitWrites().GetTables() {
			s.rows[w.TableId] = s.rowsAfter(w.TableId, txn.TableChanges{Truncated: w.Truncate, Deletes: w.Deletes, Blocks: w.Blocks})
		}
	}
	return nil
}

// rowsAfter returns the committed rows of a table with changes applied.
func (s *rowStore) rowsAfter(table uint32, changes txn.TableChanges) (rows []segment.Segment) {
	if !changes.Truncated {
		rows = slices.Clone(s.rows[table])
	}
	for _, b := range changes.Blocks {
		rows = append(rows, s.staged[b.Id]...)
	}
	for _, deleted := range changes.Deletes {
		rows = slices.DeleteFunc(rows, func(row segment.Segment) bool { return row.Metadata().Name == deleted.Segment })
	}
	return rows
}

func (s *rowStore) newRunner(o leaf.Options) leaf.Runner {
	return &storeRunner{&runner{c: s.cluster.Cluster, opt: o}, s}
}

// storeRunner is a runner that also reads the tables of a rowStore.
type storeRunner struct {
	*runner
	store *rowStore
}

func (r *storeRunner) RunLeaf(ctx *fn.Context, l *plan.Leaf, emit func(*column.Batch) error) (err error) {
	if l.Table.ID <= lastFixtureID {
		return r.runner.RunLeaf(ctx, l, emit)
	}
	rows := r.store.rowsAfter(l.Table.ID, r.opt.Writes.Of(l.Table.ID))
	if l.Temporal != nil {
		// There are no past commits, so every system time other than PENDING reads the latest one.
		if system := l.Temporal.Clauses.System; system != nil && system.From.Kind != sql.PointPending {
			rows = r.store.rows[l.Table.ID]
		}
		if l, rows, err = currentVersions(l, rows); err != nil {
			return err
		}
	}
	_, err = r.c.exec.RunLeaf(ctx, l, rows, r.options(nil), emit)
	return err
}

func (r *storeRunner) RunGroups(ctx *fn.Context, l *plan.Leaf, pushdown *plan.GroupPushdown, emit func(*column.Batch, bool) error) error {
	if l.Table.ID <= lastFixtureID {
		return r.runner.RunGroups(ctx, l, pushdown, emit)
	}
	return r.RunLeaf(ctx, l, func(b *column.Batch) error { return emit(b, false) })
}

// currentVersions resolves the events of a temporal table to its current row versions, and returns
// them with a non-temporal leaf to run over them.
func currentVersions(l *plan.Leaf, events []segment.Segment) (*plan.Leaf, []segment.Segment, error) {
	out := *l
	out.Temporal, out.Cols = nil, slices.Clone(l.Cols)
	if system := l.Temporal.Clauses.System; system != nil && system.Kind == sql.TimeEvents || len(events) == 0 {
		return &out, events, nil
	}
	q := temporal.Query{Seen: []temporal.Rows{{To: math.MaxInt64}}, Valid: temporal.Always, Clip: true}
	if valid := l.Temporal.Clauses.Valid; valid != nil && valid.From.Expr != nil {
		q.Valid = temporal.At(valid.From.Expr.(*plan.Const).Value.I)
		if valid.To.Expr != nil {
			q.Valid.To = valid.To.Expr.(*plan.Const).Value.I
		}
	}
	kinds := map[string]temporal.ExtraKind{"_valid_from": temporal.ValidFrom, "_valid_to": temporal.ValidTo}
	for i, c := range l.Cols {
		if kind, ok := kinds[c.Pseudo]; ok {
			extra := temporal.Extra{Kind: kind, Type: c.Type}
			q.Extra = append(q.Extra, extra)
			out.Cols[i].ID, out.Cols[i].Pseudo = extra.ID(), ""
		}
	}
	versions, err := temporal.NewTable(nil, "", temporal.ColumnsOf(withHiddenColumns(l.Table))).Resolve(events, &q)
	return &out, versions, err
}
