package feed

import (
	"errors"
	"iter"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

// committedState returns a cluster state that includes the session's commits.
func (s *session) committedState() (*clusterview.State, error) {
	return s.env.View.WaitFor(s.ctx, func(st *clusterview.State) bool { return st.Index >= s.committedIndex.Load() })
}

// storedVersion is the latest row version of a key before the parts of a micro-batch.
type storedVersion struct {
	keyRow int // in storedVersions.keys
	exists bool
	bytes  int64 // the size of its values in storedVersions.columns
	// The staged block that has the version, and its position there. block is nil if the version is in the table.
	block    *pb.WriteBlock
	blockRow int
	row      int // in storedVersions.values, or -1
}

func (v *storedVersion) isLoaded() bool { return v.row >= 0 }

// storedVersions knows where the versions of some keys are, and holds the values of as many as fit in the feeder's buffer.
type storedVersions struct {
	f       *feeder
	st      *clusterview.State
	keys    *column.Batch
	buckets []schema.Bucket           // by row of keys
	byKey   map[string]*storedVersion // by encoded primary key
	columns []int

	mu     sync.Mutex       // guards the fields below and the versions while the buckets are read
	values []*column.Vector // by column index; nil for those that are not in columns
	loaded []*storedVersion // by row of values
	bytes  int64            // the size of values
}

// findStoredVersions finds the latest row version of each key before mb.parts. It usually also loads the given columns
// of all of them.
func (f *feeder) findStoredVersions(mb *microBatch, keys *column.Batch, columns []int) (*storedVersions, error) {
	st, err := mb.beginRead()
	if err != nil {
		return nil, err
	}
	if !mb.truncates {
		mb.recordRead(st, keys)
	}
	s := &storedVersions{f: f, st: st, keys: keys, buckets: rowblock.BucketsOfKeys(f.table, keys), byKey: map[string]*storedVersion{}, columns: columns}
	var all []*storedVersion
	for row := range keys.N {
		if key := encodeKey(keys, row); s.byKey[key] == nil {
			s.byKey[key] = &storedVersion{keyRow: row, row: -1}
			all = append(all, s.byKey[key])
		}
	}
	s.unload()
	return s, s.forEachBucket(all, func(bucket schema.Bucket, own []*storedVersion) error {
		if !mb.truncates {
			if err := s.query(bucket, own, func(rows *column.Batch) { s.locate(nil, rows) }); err != nil {
				return err
			}
		}
		return f.readStaged(mb.stagedIn(bucket), s.locate)
	})
}

// locate records rows as the latest versions of their keys, and loads them while the buffer has room. block is nil
// for rows of the table.
func (s *storedVersions) locate(block *pb.WriteBlock, rows *column.Batch) {
	s.forEachVersion(rows, func(v *storedVersion, row int) {
		deleted := s.f.rules.op < len(rows.Cols) && s.f.rules.deletes(rows, row) // the rows of a query have no operation
		*v = storedVersion{keyRow: v.keyRow, exists: !deleted, block: block, blockRow: row, row: -1}
		for _, col := range s.columns {
			v.bytes += column.RowWidth(rows.Cols[col].Type) + rows.Cols[col].Value(row).VariableBytes()
		}
		if v.exists && !s.f.fillsBuffer(s.bytes) {
			s.copyValues(v, rows, row)
		}
	})
}

// load replaces the loaded versions with the first of wanted that fit in the buffer, and at least one. A version that
// has vanished from the table no longer exists afterwards.
func (s *storedVersions) load(wanted iter.Seq[*storedVersion]) error {
	s.unload()
	chosen, bytes := map[*storedVersion]bool{}, int64(0)
	for v := range wanted {
		if !chosen[v] {
			chosen[v], bytes = true, bytes+v.bytes
		}
		if s.f.fillsBuffer(bytes) {
			break
		}
	}
	keep := func(block *pb.WriteBlock, rows *column.Batch) {
		s.forEachVersion(rows, func(v *storedVersion, row int) {
			if chosen[v] && !v.isLoaded() && v.block == block && (block == nil || v.blockRow == row) {
				s.copyValues(v, rows, row)
			}
		})
	}
	err := s.forEachBucket(slices.Collect(maps.Keys(chosen)), func(bucket schema.Bucket, own []*storedVersion) error {
		var inTable []*storedVersion
		var blocks []*pb.WriteBlock
		for _, v := range own {
			if v.block == nil {
				inTable = append(inTable, v)
			} else if !slices.Contains(blocks, v.block) {
				blocks = append(blocks, v.block)
			}
		}
		if err := s.query(bucket, inTable, func(rows *column.Batch) { keep(nil, rows) }); err != nil {
			return err
		}
		return s.f.readStaged(blocks, keep)
	})
	for v := range chosen {
		v.exists = v.isLoaded()
	}
	return err
}

func (s *storedVersions) unload() {
	for _, v := range s.loaded {
		v.row = -1
	}
	fields := s.f.table.Schema.Fields
	s.values, s.loaded, s.bytes = make([]*column.Vector, len(fields)), nil, 0
	for _, col := range s.columns {
		s.values[col] = column.New(fields[col].Type, 0)
	}
}

func (s *storedVersions) copyValues(v *storedVersion, rows *column.Batch, row int) {
	for _, col := range s.columns {
		s.values[col].Append(rows.Cols[col].Value(row))
	}
	v.row, s.loaded, s.bytes = len(s.loaded), append(s.loaded, v), s.bytes+v.bytes
}

// forEachVersion visits the rows whose keys s knows, with s.mu held.
func (s *storedVersions) forEachVersion(rows *column.Batch, visit func(v *storedVersion, row int)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	keys := rowblock.KeyColumns(s.f.table, rows)
	for row := range rows.N {
		if v := s.byKey[encodeKey(keys, row)]; v != nil {
			visit(v, row)
		}
	}
}

// maxBucketQueries limits the buckets that are read at once.
const maxBucketQueries = 8

// forEachBucket concurrently calls read with the versions of each bucket.
func (s *storedVersions) forEachBucket(versions []*storedVersion, read func(schema.Bucket, []*storedVersion) error) error {
	byBucket := map[schema.Bucket][]*storedVersion{}
	for _, v := range versions {
		byBucket[s.buckets[v.keyRow]] = append(byBucket[s.buckets[v.keyRow]], v)
	}
	var reads safego.Group
	reads.SetLimit(maxBucketQueries)
	for bucket, own := range byBucket {
		reads.Start(func() error { return read(bucket, own) })
	}
	return reads.Wait()
}

// query visits the table's rows for at least the keys of versions, which belong to one bucket. It may visit a row
// twice. A scan holds thousands of rows at once, so it asks for fewer keys at a time if the rows are too wide for that.
func (s *storedVersions) query(bucket schema.Bucket, versions []*storedVersion, visit func(*column.Batch)) error {
	for n := len(versions); len(versions) > 0; n = min(n, len(versions)) {
		var keys feedPart
		for _, v := range versions[:n] {
			keys.appendRow(s.keys, v.keyRow)
		}
		err := s.f.query(s.f.latestVersions(s.st, keys.rows), bucket, s.st.Index, n > 1, func(rows *column.Batch) error {
			visit(rows)
			return nil
		})
		switch {
		case err == nil:
			versions, n = versions[n:], n+n/4+1 // memory may have been short only for a moment
		case errors.Is(err, errOutOfMemory) && n > 1:
			n = max(n/4, 1)
		default:
			return err
		}
	}
	return nil
}

// latestVersions returns a plan for the latest row versions of at least the given keys. In a temporal table,
// those are the versions whose valid time has no end.
func (f *feeder) latestVersions(st *clusterview.State, keys *column.Batch) *plan.Leaf {
	leaf, keyNames := f.selectColumns(f.table.Visible().Schema.Fields), f.table.Schema.PrimaryKey
	if x := f.table.Temporal(); x != nil {
		leaf.Temporal = &plan.Temporal{System: plan.TimeSpan{AsOf: true, From: int64(st.Head())}, Valid: plan.Always}
		if keyNames = x.Key; !x.SystemOnly() {
			leaf.Temporal.Valid = plan.TimeSpan{AsOf: true, From: math.MaxInt64 - 1}
		}
	}
	var outputs []int
	for _, name := range keyNames {
		outputs = append(outputs, f.table.Schema.Index(name))
	}
	restrict(leaf, outputs, keys)
	return leaf
}

// restrict filters the given outputs of leaf by the columns of allowed. The filter tests each column separately,
// so it also matches other combinations of their values.
func restrict(leaf *plan.Leaf, outputs []int, allowed *column.Batch) {
	var conds []plan.Expr
	for i, output := range outputs {
		values, seen := &column.Batch{N: allowed.N, Cols: allowed.Cols[i : i+1]}, map[string]bool{}
		distinct := values.Where(func(row int) bool { return addNew(seen, encodeKey(values, row)) })
		conds = append(conds, &plan.In{Arg: leaf.Output[output], List: distinct.Cols[0]})
	}
	leaf.Filter = plan.Conjoin(conds)
}

// addNew adds a key to a set, and reports whether it was missing.
func addNew(set map[string]bool, key string) bool {
	before := len(set)
	set[key] = true
	return len(set) > before
}

// selectKeys returns a scan plan that reads the key columns of a temporal table.
func (f *feeder) selectKeys() *plan.Leaf {
	var fields []schema.Field
	for _, name := range f.table.Temporal().Key {
		fields = append(fields, f.table.Schema.Fields[f.table.Schema.Index(name)])
	}
	return f.selectColumns(fields)
}

// selectColumns returns a scan plan that reads the given columns.
func (f *feeder) selectColumns(fields []schema.Field) *plan.Leaf {
	leaf := &plan.Leaf{Table: f.table, Limit: -1}
	for i, field := range fields {
		leaf.Cols = append(leaf.Cols, plan.NewLeafCol(&field))
		leaf.Output = append(leaf.Output, &plan.ColRef{Index: i, Name: field.Name, Typ: field.Type})
		leaf.Out = append(leaf.Out, plan.OutCol{Name: field.Name, Type: field.Type})
	}
	return leaf
}
