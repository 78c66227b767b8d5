package stmt

import (
	"context"
	"slices"
	"strconv"
	"time"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/segment"
)

// CheckMerges implements txn.Txn.CheckMerges. In a table with a stream, servers merge rows after the commit, when
// it is too late to reject them. The commit therefore has them merged beforehand too.
//
// That check does not see concurrent commits, so together they can exceed segment.MaxMergedArrayBytes. To bound the
// excess, a broker lets only that many bytes of a table be between their check and their commit.
//
// A sum has no room for an excess. As in the escrow method (O'Neil, 1986), the commit therefore states how far
// concurrent commits may have moved the table's sums. If its own sums are far from their limits, that is far enough
// for writers not to conflict. Otherwise, no other commit may come between the check and the commit.
func (env *Env) CheckMerges(ctx context.Context, writes *txn.WriteSet, rows txn.MergedRows) (check txn.MergeCheck, _ error) {
	rel := env.Catalog().ByTableID(rows.Table)
	if rel == nil || rel.Table == nil || !rel.Table.MergeCanFail() {
		return txn.MergeCheck{Release: func() {}}, nil
	}
	leave, err := env.admitMerges(ctx, rel.Table, rows)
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
	hasLargeSum, err := env.mergeUncommitted(ctx, rel.Table, writes)
	if err != nil {
		return check, err
	}
	if check.Drift != nil && !hasLargeSum && rows.Drift <= maxOwnDrift {
		check.Drift.Allowed = maxConcurrentDrift
	}
	check.Release = leave
	return check, nil
}

// These shares of segment.SumLimit add up to less than all of it, which leaves a margin for rounding.
const (
	largeSumShare      = 0.5
	maxOwnDrift        = segment.FullDrift / 8
	maxConcurrentDrift = segment.FullDrift / 4
)

// mergeSlots is the number of Services.MergeSlots of each table. A commit takes one for each byte of rows with arrays.
const mergeSlots = segment.MaxMergedArrayBytes

// NewMergeSlots returns the value for Services.MergeSlots.
func NewMergeSlots() *resource.UserSlots { return &resource.UserSlots{PerUser: mergeSlots} }

// admitMerges waits until the broker may check and commit rows. A contended commit excludes the table's other commits.
func (env *Env) admitMerges(ctx context.Context, t *schema.Table, rows txn.MergedRows) (leave func(), _ error) {
	slots := 1
	if how := t.MergedBy(); rows.Contended {
		slots = mergeSlots
	} else if slices.Contains(how, schema.Append) || slices.Contains(how, schema.Union) {
		slots = int(rows.Bytes)
	}
	limited, done := env.BeginPlanning(ctx, "") // for cancellation and the statement timeout
	defer done()
	return env.MergeSlots.Acquire(limited.Context, t.Name, slots)
}

// mergeUncommitted reads the rows that writes adds to t, merged with the latest committed rows. Any such query fails
// if a sum or an array overflows (see upsert.Index.Overlay). It reports whether a sum exceeds largeSumShare.
func (env *Env) mergeUncommitted(ctx context.Context, t *schema.Table, writes *txn.WriteSet) (hasLargeSum bool, _ error) {
	opt := leaf.Options{Writes: writes}
	if env.CatchUp != nil {
		opt.CatchUp = func() (time.Duration, error) { return env.CatchUp(ctx, CatchUpBeforeWrite) }
	}
	query := sql.Select{Columns: []*pg.Node{sql.CountAll()}, From: sql.From(syntax.PermanentTableRef(t.Name, ""))}
	tests := largeSumTests(t)
	if len(tests) > 0 {
		query.Where = []*pg.Node{sql.Op(sql.Column(segment.SeqColumnName), ">=", sql.Int(schema.FirstUncommittedSeq))}
		query.Having = sql.Call("bool_or", sql.Or(tests...))
	}
	hasRow, err := env.runCommitCheck(ctx, new(sql.Builder).Statement(query.Node()), plan.OneTable{Table: t}, opt)
	return hasRow && len(tests) > 0, err
}

// largeSumTests returns conditions of which one holds if a row of t has a sum that exceeds largeSumShare.
func largeSumTests(t *schema.Table) (tests []*pg.Node) {
	for i, how := range t.MergedBy() {
		f := &t.Schema.Fields[i]
		limit := segment.SumLimit(f.Type)
		if how != schema.Increment || limit == 0 { // without a limit, all rows have segment.FullDrift
			continue
		}
		size := sql.Call("abs", sql.Cast(sql.Column(f.Name), sql.TypeName("float8", false)))
		tests = append(tests, sql.Op(size, ">", sql.String(strconv.FormatFloat(largeSumShare*limit, 'g', -1, 64))))
		if precision, _ := f.Type.Digits(); f.Type.ID == schema.TypeNumeric && precision == 0 {
			tests = append(tests, sql.Op(sql.Call("scale", sql.Column(f.Name)), ">", sql.Int(segment.MaxSumScale)))
		}
	}
	return tests
}
