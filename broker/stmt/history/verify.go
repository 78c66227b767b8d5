package history

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// verifyColumns describe what VERIFY returns: a row for each commit of the table.
var verifyColumns = []plan.OutCol{{Name: "commit", Type: schema.Int64}, {Name: "rows", Type: schema.Int64}, {Name: "state", Type: schema.Text}}

// Values of the state column of VERIFY.
const (
	verified       = "ok"
	corruptRecord  = "commit record does not match its hash"
	digestMismatch = "rows do not match the digest recorded at commit"
	partlyRemoved  = "ok, excluding %d removed rows"
	partlyChecked  = "%d rows were removed: run VERIFY on all commits to verify the remaining rows"
)

// severities lists the outcomes of VERIFY from least to most severe. Each hash bucket of a table is
// verified separately, and a commit reports the most severe outcome among its buckets.
var severities = []string{verified, partlyRemoved, partlyChecked, digestMismatch, corruptRecord}

// commitResult is the outcome of verifying one commit, either within one hash bucket of the table
// or combined over all buckets.
type commitResult struct {
	commit, rows, removed uint64
	state                 string
	moved                 bool // the commit's rows are covered by the digests of a rewrite
}

// combineResults returns the output of VERIFY for the results of all buckets.
func combineResults(results []commitResult) *column.Batch {
	slices.SortFunc(results, func(a, b commitResult) int { return cmp.Compare(a.commit, b.commit) })
	out := &column.Batch{}
	for _, c := range verifyColumns {
		out.Cols = append(out.Cols, column.New(c.Type, 0))
	}
	for ; len(results) > 0; out.N++ {
		sum := commitResult{commit: results[0].commit, state: verified}
		for ; len(results) > 0 && results[0].commit == sum.commit; results = results[1:] {
			x := results[0]
			sum.rows, sum.removed = sum.rows+x.rows, sum.removed+x.removed
			if slices.Index(severities, x.state) > slices.Index(severities, sum.state) {
				sum.state = x.state
			}
		}
		if sum.state == partlyRemoved || sum.state == partlyChecked {
			sum.state = fmt.Sprintf(sum.state, sum.removed)
		}
		out.Cols[0].Append(column.IntValue(schema.Int64, int64(sum.commit)))
		out.Cols[1].Append(column.IntValue(schema.Int64, int64(sum.rows)))
		out.Cols[2].AppendString(sum.state)
	}
	return out
}

// verifyTable executes VERIFY. It recomputes the hashes of all commits, and compares the
// table's rows with their digests.
func verifyTable(env *stmt.Env, ex *stmt.Execution, c *sql.Command) error {
	t, err := temporalTable(env, ex, c)
	if err != nil {
		return err
	}
	log := env.Txn.Writer
	if log == nil {
		return sqlerr.Unsupported("VERIFY on this server")
	}
	buckets, head, err := planVerification(ex.FnCtx, ex.Memory, t, c, log)
	if err != nil {
		return err
	}
	read := func(v *verification) error { return v.read(env, ex, log) }
	var results []commitResult
	for b, v := range buckets {
		for attempt := 1; ; attempt++ {
			if err := v.run(read, c.From <= 1 && c.To == 0); err != nil {
				return err
			}
			if v.proven && !v.missing || attempt == verifyAttempts {
				break
			}
			scratch := ex.Memory.OpenScratch() // only one bucket of the new plan is kept, in place of its old one
			again, _, err := planVerification(ex.FnCtx, scratch, t, c, log)
			scratch.Close()
			if err != nil {
				return err
			}
			v = again[b]
		}
		// Drop the results for commits newer than head. A retry may have verified such commits, but
		// only in the retried bucket, so their results would be incomplete.
		results = append(results, slices.DeleteFunc(v.results, func(x commitResult) bool { return x.commit > head })...)
	}
	if err := checkLayout(t, log); err != nil {
		return err
	}
	ex.Batches = []*column.Batch{combineResults(results)}
	if c.From > 1 || c.To != 0 || len(results) == 0 {
		return nil
	}
	mismatch, err := verifyStatistics(env, ex, t)
	if mismatch != "" {
		replaceOK(ex.Batches[0], mismatch)
	}
	return err
}

// verifyAttempts limits how often VERIFY checks each hash bucket of a table. A mismatch is retried
// because it may be caused by rows being removed concurrently.
const verifyAttempts = 3

// Estimates of the memory that VERIFY needs for a commit in one bucket, and for each of its blocks.
const checkedCommitBytes, checkedBlockBytes = 384, 128

// planVerification recomputes the hashes of all commits. It returns one verification per hash
// bucket of t, listing the commits between c.From and c.To to check, and the latest commit number.
// A last verification checks the rows that rewrites have moved against their original digests.
// The statement is charged for them through memory.
func planVerification(
	ctx context.Context, memory *resource.Account, t *schema.Table, c *sql.Command, log txn.CommitLog,
) (buckets []*verification, head uint64, _ error) {
	for range t.Buckets() {
		buckets = append(buckets, &verification{table: t})
	}
	record := log.Log().State.Tables[t.ID].Record()
	positions, originals := clusterstate.NewRowPositions(record), &verification{table: t, byPosition: true}
	for x, err := range log.Commits(ctx) {
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, 0, err
		}
		intact := bytes.Equal(clusterstate.CommitHash(x), x.Hash)
		head = x.Number
		entries := positions.Entries(x)
		if !intact && len(entries) == 0 {
			// The corrupt commit belongs to other tables, so VERIFY has no result row in which to
			// report it. Fail the statement instead.
			return nil, 0, sqlerr.New(sqlerr.DataCorrupted, "verification failed for commit %d: %s", x.Number, corruptRecord)
		}
		moved, wanted := clusterstate.Moved(record, x.Number), x.Number >= c.From && (c.To == 0 || x.Number <= c.To)
		var size int
		for _, e := range entries {
			if b := schema.BucketOfSeq(e.FirstSeq); !moved && b >= t.Buckets() {
				return nil, 0, cmp.Or[error](checkLayout(t, log),
					sqlerr.New(sqlerr.DataCorrupted, "the record of commit %d is corrupt: table %q has no bucket %d", x.Number, t.Name, b))
			}
			if moved && wanted {
				rows := &pb.TableCommit{FirstSeq: e.Position, EndSeq: e.Position + e.Rows(), SchemaVersion: e.SchemaVersion, Blocks: e.Blocks}
				originals.todo = append(originals.todo, checkedCommit{number: x.Number, TableCommit: rows, intact: intact})
				size += checkedCommitBytes + checkedBlockBytes*len(e.Blocks)
			}
			if e.Removal.GetRows() > 0 { // the verifications of the buckets check what is left
				originals.removal, originals.removedEnd = &pb.Removal{}, math.MaxUint64
			}
		}
		for b, v := range buckets {
			tc := clusterstate.StoredRange(record, entries, schema.Bucket(b))
			if tc != nil && wanted {
				v.todo = append(v.todo, checkedCommit{x.Number, tc, intact, moved})
				size += checkedCommitBytes + checkedBlockBytes*len(tc.Blocks)
			}
			if r := clusterstate.RemainderDigests(tc); r != nil {
				v.removal, v.removedEnd = r, max(v.removedEnd, r.End)
			}
		}
		if err := memory.Reserve(int64(size)); err != nil {
			return nil, 0, err
		}
	}
	return append(buckets, originals), head, nil
}

// checkLayout fails if a rewrite has renumbered the rows of t since the statement began.
func checkLayout(t *schema.Table, log txn.CommitLog) error {
	if log.Log().State.Tables[t.ID].LayoutID() == t.BucketLayout {
		return nil
	}
	return sqlerr.New(sqlerr.SerializationFailure, "the buckets of table %q changed during VERIFY", t.Name).WithHint("Retry the statement.")
}

type checkedCommit struct {
	number uint64
	*pb.TableCommit
	intact bool // the record matches its hash
	moved  bool // the range is shared by all buckets; see clusterstate.StoredRange
}

// deferredBlock is a block that was written before its commit changed the columns.
type deferredBlock struct {
	*pb.CommitBlock
	firstSeq uint64
	commit   checkedCommit
	result   int // index of the commit in verification.results
}

// verification checks one hash bucket of a table. It reads the rows in sequence number order and
// compares each block of rows with the digest in its commit record.
type verification struct {
	table *schema.Table
	todo  []checkedCommit
	// byPosition selects the rows of all buckets, with their positions instead of sequence numbers.
	byPosition bool
	// block is the index of the block being verified within the commit todo[0], and first is the
	// sequence number of that block's first row.
	block   int
	first   uint64
	rows    *column.Batch // rows of the current block so far
	wrong   bool          // some block of the current commit does not match its digest
	removed uint64        // number of the current commit's rows that were expired or erased
	results []commitResult
	// deferred holds the blocks that must be read again with their own schema version.
	deferred []deferredBlock

	// Expiry and ERASE physically remove rows, after which a commit's original digests no longer
	// match. removal is the latest commit log record of such a removal, or nil. left is the digest
	// of the current commit's remaining rows. rest combines those digests over all commits that
	// lost rows, for comparison with the digest in removal.
	removal *pb.Removal
	// Only rows with a sequence number below removedEnd can have been expired or erased. after
	// counts the current block's rows at or above removedEnd, none of which may be missing.
	removedEnd, after uint64
	left              rowblock.RemainderDigest
	rest              []byte
	proven            bool // the rows left after expiry or ERASE match the digest in v.removal
	missing           bool // some rows are missing although no removal was recorded for them
}

// run verifies the commits in v.todo. whole is true if v.todo covers the bucket's entire history. read
// supplies the stored rows, as verification.read does.
func (v *verification) run(read func(*verification) error, whole bool) error {
	for len(v.todo) > 0 {
		if err := read(v); err != nil {
			return err
		}
	}
	for _, b := range v.deferred {
		if result := &v.results[b.result]; result.state == verified {
			var err error
			if result.state, err = v.recheck(read, b); err != nil {
				return err
			}
		}
	}
	v.checkSurvivingRows(whole)
	return nil
}

// recheck reads a block with its own schema version, and returns verified or digestMismatch.
func (v *verification) recheck(read func(*verification) error, b deferredBlock) (string, error) {
	rows := &pb.TableCommit{FirstSeq: b.firstSeq, EndSeq: b.firstSeq + b.Rows, SchemaVersion: b.SchemaVersion, Blocks: []*pb.CommitBlock{b.CommitBlock}}
	alone := verification{table: v.table, byPosition: v.byPosition, todo: []checkedCommit{{number: b.commit.number, TableCommit: rows, intact: true}}}
	if err := read(&alone); err != nil {
		return "", err
	}
	v.missing = v.missing || alone.missing
	return alone.results[0].state, nil
}

// read verifies the next group of consecutive commits that share a schema version.
func (v *verification) read(env *stmt.Env, ex *stmt.Execution, log txn.CommitLog) error {
	version := v.todo[0].SchemaVersion
	n := slices.IndexFunc(v.todo, func(c checkedCommit) bool { return c.SchemaVersion != version })
	if n < 0 {
		n = len(v.todo)
	}
	rest := v.todo[n:]
	v.todo, v.first = v.todo[:n], v.todo[0].FirstSeq
	defer func() { v.todo = rest }()
	if v.first == v.todo[n-1].EndSeq {
		v.advanceTo(math.MaxUint64)
		return nil
	}
	q, fields, err := v.query(ex.Ctx, env, log)
	if err != nil {
		return err
	}
	err = env.ForEachBatch(ex, q, nil, func(b *column.Batch) error {
		b, err := stmt.AsStored(ex.FnCtx, b, fields)
		if err != nil {
			return err
		}
		for from := 0; from < b.N; {
			from += v.take(b, from)
		}
		return nil
	})
	if err != nil {
		return err
	}
	v.advanceTo(math.MaxUint64)
	return nil
}

// query selects the rows of the commits with their original columns, followed by _op and _seq. It also
// returns those columns.
func (v *verification) query(ctx context.Context, env *stmt.Env, log txn.CommitLog) (*stmt.Prepared, []schema.Field, error) {
	table := log.Log().State.Tables[v.table.ID]
	if table == nil {
		return nil, nil, sqlerr.New(sqlerr.UndefinedTable, "table %q was concurrently dropped", v.table.Name)
	}
	then, err := table.DefAtVersion(v.todo[0].SchemaVersion)
	if err != nil {
		return nil, nil, err
	}
	var b sql.Builder
	events := sql.Times{System: &sql.TimeClause{Kind: sql.TimeEvents, From: sql.Version(v.todo[0].number)}}
	seq, end := sql.Column("_seq"), v.todo[len(v.todo)-1].EndSeq
	if v.byPosition {
		seq = sql.Op(seq, "%", sql.Int(int64(schema.Bucket(1).FirstSeq())))
	}
	q := sql.Select{
		From:    sql.From(b.WithTimes(env.TableRef(v.table, ""), events)),
		Where:   []*pg.Node{sql.Op(seq, ">=", sql.Int(int64(v.first))), sql.Op(seq, "<", sql.Int(int64(end)))},
		OrderBy: []*pg.Node{seq},
	}
	// Read only this bucket's partition, so that a row stored in the wrong bucket is reported as
	// missing.
	if !v.byPosition {
		q.Where = append(q.Where, sql.Equal(sql.Column("_partition"), sql.Int(int64(schema.BucketOfSeq(v.first).Partition(0)))))
	}
	for _, f := range then.Visible().Schema.Fields {
		q.Columns = append(q.Columns, sql.Column(f.Name))
	}
	q.Columns = append(q.Columns, sql.Column("_op"), seq)
	parsed := syntax.Unguarded(b.Statement(q.Node()))
	planned, err := env.Compile(ctx, parsed, plan.Options{
		Catalog: env.PlanCatalog(), Dialect: fn.Postgres, Statistics: env.Statistics,
		TableAt: func(*fn.Context, *schema.Table, plan.TimePoint) (*schema.Table, error) { return then.Visible(), nil },
	})
	if err != nil {
		return nil, nil, err
	}
	return &stmt.Prepared{Parsed: parsed, Query: planned, Columns: planned.Columns}, then.Visible().Schema.Fields, nil
}

// advanceTo finishes verifying all blocks and commits that end at or before sequence number seq.
func (v *verification) advanceTo(seq uint64) {
	for len(v.todo) > 0 {
		c := &v.todo[0]
		if v.block == len(c.Blocks) {
			v.end()
			continue
		}
		b := c.Blocks[v.block]
		if seq < v.first+b.Rows {
			return
		}
		v.compare(b)
		v.rows, v.after, v.first = nil, 0, v.first+b.Rows
		v.block++
	}
}

// compare checks the rows that were read for a block against the block's digest. If some rows are
// absent, it counts them as removed if a recorded removal can explain that, and otherwise marks the
// commit as corrupt.
func (v *verification) compare(b *pb.CommitBlock) {
	there := uint64(0)
	if v.rows != nil {
		there = uint64(v.rows.N)
	}
	switch c := v.todo[0]; {
	case b.Rows == 0, c.moved:
	case there == b.Rows && b.SchemaVersion != c.SchemaVersion:
		v.deferred = append(v.deferred, deferredBlock{CommitBlock: b, firstSeq: v.first, commit: c, result: len(v.results)})
	case there == b.Rows:
		v.wrong = v.wrong || !rowblock.HasDigest(v.rows, b.Digest)
	case v.removal == nil:
		v.wrong, v.missing = true, true
	case v.first+b.Rows > v.removedEnd && v.after < v.first+b.Rows-max(v.first, v.removedEnd):
		v.wrong, v.missing = true, true // the rows are missing, but no removal was recorded
	default:
		v.removed += b.Rows - there
	}
}

// checkSurvivingRows verifies the commits that lost rows to expiry or ERASE. It compares their
// remaining rows with the digest that was recorded when the rows were removed. One digest covers
// all such commits, so the comparison is possible only if whole is true, meaning that all commits
// were read.
func (v *verification) checkSurvivingRows(whole bool) {
	v.proven = !whole || bytes.Equal(v.rest, v.removal.GetRest())
	for i := range v.results {
		switch x := &v.results[i]; {
		case x.moved && x.state == verified && !v.proven:
			x.state = digestMismatch
		case x.removed == 0 || x.state != verified:
		case !whole:
			x.state = partlyChecked
		case v.proven:
			x.state = partlyRemoved
		default:
			x.state = digestMismatch
		}
	}
}

// take consumes rows of b, starting at index from and stopping at the next block boundary. It
// returns the number of rows consumed.
func (v *verification) take(b *column.Batch, from int) int {
	values := len(b.Cols) - 1
	numbers := b.Cols[values]
	seq := func(i int) uint64 { return uint64(numbers.Value(i).I) }
	v.advanceTo(seq(from))
	if len(v.todo) == 0 {
		return b.N - from
	}
	if v.rows == nil {
		v.rows = &column.Batch{}
		for _, c := range b.Cols[:values] {
			v.rows.Cols = append(v.rows.Cols, column.New(c.Type, 0))
		}
	}
	end, to := v.first+v.todo[0].Blocks[v.block].Rows, from+1
	for to < b.N && seq(to) < end {
		to++
	}
	written := &column.Batch{N: b.N, Cols: b.Cols[:values]}
	part := written.Slice(from, to)
	if !v.todo[0].moved {
		v.rows.Extend(part)
	}
	for i := part.N - 1; v.removal != nil && i >= 0 && seq(from+i) >= v.removedEnd; i-- {
		v.after++
	}
	below := 0
	for below < part.N && seq(from+below) < v.removal.GetEnd() {
		below++
	}
	if below > 0 {
		v.left.First = v.todo[0].FirstSeq
		v.left.Add(part.Slice(0, below), func(i int) uint64 { return seq(from + i) })
	}
	return to - from
}

// end emits the result for the current commit and advances to the next.
func (v *verification) end() {
	c := v.todo[0]
	if v.removed > 0 || c.moved {
		v.rest = rowblock.Join(v.rest, v.left.Sum())
	}
	v.left = rowblock.RemainderDigest{}
	state := verified
	switch {
	case !c.intact:
		state = corruptRecord
	case v.wrong:
		state = digestMismatch
	}
	result := commitResult{commit: c.number, rows: c.EndSeq - c.FirstSeq, removed: v.removed, state: state}
	if c.moved { // the verification by position counts the rows
		result.rows, result.moved = 0, result.rows > 0
	}
	v.results = append(v.results, result)
	v.todo, v.block, v.rows, v.after, v.wrong, v.removed = v.todo[1:], 0, nil, 0, false, 0
	if len(v.todo) > 0 {
		v.first = v.todo[0].FirstSeq
	}
}
