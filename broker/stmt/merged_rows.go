package stmt

import (
	"context"
	"math"
	"slices"
	"strconv"
	"time"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/segment"
)

// CheckMerges implements txn.Txn.CheckMerges. In a table with a stream, servers merge rows after the commit, when
// it is too late to reject them. The commit therefore has them merged beforehand too.
//
// That check does not see concurrent commits, so together they can exceed segment.MaxMergedArrayBytes or
// segment.MaxInheritedBytes. To bound the excess, a broker lets only mergeSlots bytes of a table be between their check and
// their commit.
//
// A sum has no room for an excess. As in the escrow method (O'Neil, 1986), the commit therefore states how far
// concurrent commits may have moved the table's sums, which is the room that its own sums have left.
func (env *Env) CheckMerges(ctx context.Context, writes *txn.WriteSet, rows txn.MergedRows) (check txn.MergeCheck, _ error) {
	rel := env.Catalog().ByTableID(rows.Table)
	if rel == nil || rel.Table == nil {
		return txn.MergeCheck{Release: func() {}}, nil
	}
	t := rel.Table
	if stored := env.ClusterState().Tables[rows.Table]; stored != nil && stored.Def != nil && stored.Def.Schema.Version < t.Schema.Version {
		t = stored.Def // servers merge the rows before the transaction's ALTER TABLE widens or drops a column
	}
	if !t.MergeCanFail() && !rows.LongValues {
		return txn.MergeCheck{Release: func() {}}, nil
	}
	leave, err := env.admitMerges(ctx, t, rows)
	if err != nil {
		return check, err
	}
	defer func() {
		if check.Release == nil { // also after a panic
			leave()
		}
	}()
	if rows.Drift > 0 {
		// The query below sees at least this state.
		check.Drift = &pb.DriftLimit{TableId: rows.Table, Seen: env.ClusterState().Tables[rows.Table].StreamState().GetSumDrift()}
	}
	isOwn := sql.Op(sql.Column(segment.SeqColumnName), ">=", sql.Int(schema.FirstUncommittedSeq))
	used, err := env.largestSum(ctx, t, writes, isOwn)
	if err != nil {
		return check, err
	}
	if check.Drift != nil && mayRestartSums(t.Config.Upsert, rows) {
		stored, err := env.largestSum(ctx, t, nil, hasLargeSum(t))
		if err != nil {
			return check, err
		}
		used = max(used, stored, largeSumShare)
	}
	// The commit's drift counts twice: a stored sum can exceed the merged sum by that much, and the commit can add as much again.
	if room := (1-used)*rowblock.FullDrift - 2*float64(rows.Drift) - roundingDrift; check.Drift != nil && room > 0 {
		check.Drift.Allowed = uint64(room)
	}
	check.Release = leave
	return check, nil
}

// roundingDrift is a margin for the rounding errors in drifts and shares.
const roundingDrift = rowblock.FullDrift >> 24

// mayRestartSums reports whether the check may reset a sum that the commit later increments instead. The check resets a
// sum if a tombstone or the TTL removes its key. A newer concurrent row can override the tombstone or prevent the expiry.
func mayRestartSums(u *schema.UpsertConfig, rows txn.MergedRows) bool {
	return u.TTL > 0 || (u.Compare != "" || len(u.Comparisons) > 0) && 0 < rows.Tombstones && rows.Tombstones < rows.Rows
}

// mergeSlots is the number of Services.MergeSlots of each table. A commit takes one for each byte of rows with arrays
// or long values.
const mergeSlots = segment.MaxMergedArrayBytes

// NewMergeSlots returns the value for Services.MergeSlots.
func NewMergeSlots() *resource.KeyedSlots { return &resource.KeyedSlots{PerKey: mergeSlots} }

// admitMerges waits until the broker may check and commit rows. A contended commit excludes the table's other commits.
func (env *Env) admitMerges(ctx context.Context, t *schema.Table, rows txn.MergedRows) (leave func(), _ error) {
	slots := 1
	if how := t.MergedBy(); rows.Contended {
		slots = mergeSlots
	} else if rows.LongValues || slices.Contains(how, schema.Append) || slices.Contains(how, schema.Union) {
		slots = int(rows.Bytes)
	}
	limited, done := env.BeginPlanning(ctx, "") // for cancellation and the statement timeout
	defer done()
	return env.MergeSlots.Acquire(limited.Context, strconv.Itoa(int(rows.Table)), slots)
}

// largestSum returns the largest sum in the rows of t that match where, as a share of rowblock.SumLimit. The result can
// be NaN. It merges writes, which may be nil, with the latest committed rows. Any such query fails if a sum or an array
// overflows (see upsert.Index.Overlay).
func (env *Env) largestSum(ctx context.Context, t *schema.Table, writes *txn.WriteSet, where *pg.Node) (share float64, _ error) {
	opt := leaf.Options{Writes: writes}
	if env.CatchUp != nil {
		opt.CatchUp = func() (time.Duration, error) { return env.CatchUp(ctx, CatchUpBeforeWrite) }
	}
	query := sql.Select{Columns: []*pg.Node{sql.CountAll()}, From: sql.From(syntax.PermanentTableRef(t, ""))}
	sums := limitedSums(t)
	for _, f := range sums {
		size := sql.Call("abs", sql.Cast(sql.Column(f.Name), sql.TypeName("float8", false)))
		if tooFine := exceedsSumScale(f); tooFine != nil {
			size = sql.Case(tooFine, sql.String("Infinity"), size)
		}
		query.Columns, query.Where = append(query.Columns, sql.Call("max", size)), []*pg.Node{where}
	}
	err := env.runCommitCheck(ctx, new(sql.Builder).Statement(query.Node()), plan.OneTable{Table: t}, opt, func(b *column.Batch) {
		for i, f := range sums {
			if size := b.Cols[1+i].Value(0); !size.Null {
				share = max(share, size.F/rowblock.SumLimit(f.Type))
			}
		}
	})
	return share, err
}

// limitedSums returns the INCREMENT columns of t that have a rowblock.SumLimit. With any other, all rows have rowblock.FullDrift.
func limitedSums(t *schema.Table) (sums []*schema.Field) {
	for i, how := range t.MergedBy() {
		if f := &t.Schema.Fields[i]; how == schema.Increment && rowblock.SumLimit(f.Type) > 0 {
			sums = append(sums, f)
		}
	}
	return sums
}

// exceedsSumScale returns the condition under which rowblock.SumLimit does not hold for f, or nil if it always does.
func exceedsSumScale(f *schema.Field) *pg.Node {
	if precision, _ := f.Type.Digits(); f.Type.ID != schema.TypeNumeric || precision != 0 {
		return nil
	}
	return sql.Op(sql.Call("scale", sql.Column(f.Name)), ">", sql.Int(rowblock.MaxSumScale))
}

const largeSumShare = 0.25

// hasLargeSum returns a condition that holds if a sum exceeds largeSumShare of its limit. It lets a query prune segments.
func hasLargeSum(t *schema.Table) *pg.Node {
	var tests []*pg.Node
	for _, f := range limitedSums(t) {
		bound := strconv.FormatFloat(math.Floor(largeSumShare*rowblock.SumLimit(f.Type)), 'f', 0, 64)
		tests = append(tests, sql.Op(sql.Column(f.Name), ">", sql.String(bound)), sql.Op(sql.Column(f.Name), "<", sql.String("-"+bound)))
		if tooFine := exceedsSumScale(f); tooFine != nil {
			tests = append(tests, tooFine)
		}
	}
	return sql.Or(tests...)
}
