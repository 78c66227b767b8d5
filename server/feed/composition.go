package feed

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

// compositionClaim holds the fields with which a marker declares its delivery a full composition. Each is
// JSON, or "" if it is not set.
type compositionClaim struct{ full, validFrom, validTo string }

// composition finds the members of a table that a full delivery lacks. A member is a key. Its scope, such as
// the index that a bond belongs to, is a part of the key. Only the scopes that the delivery mentions lose members.
type composition struct {
	mb       *microBatch
	scope    []int // positions within the key
	from, to int64 // the period of valid time, in the unit of its columns

	scopes      map[string]bool // the encoded scopes in the delivery
	scopeValues *column.Batch   // the same scopes as rows
	scopeBytes  int64           // the memory of both
}

// maxScopeBytes limits the memory of a composition's scopes.
func maxScopeBytes() int64 { return resource.Process().Feeding }

// removeMissing adds a row to a full delivery for each member that the delivery lacks. If the delivery may be
// incomplete, it reports the marker as rejected instead.
func (f *feeder) removeMissing(mb *microBatch) error {
	if mb.marker.claim.full == "" {
		return nil
	}
	c, err := parseComposition(mb)
	if err != nil {
		mb.rejectComposition(err)
		return nil
	}
	st, err := mb.beginRead()
	if err != nil {
		return err
	}
	scopeLoan, keyLoan := &loan{f: f}, &loan{f: f}
	defer scopeLoan.repay()
	defer keyLoan.repay()
	for b := range f.table.Buckets() {
		var memoryErr error
		err := mb.scan(b, func(rows *column.Batch) {
			if memoryErr == nil {
				memoryErr = scopeLoan.open().Reserve(c.addScopes(rows))
			}
		})
		if err := cmp.Or(err, memoryErr); err != nil {
			return err
		}
	}
	switch {
	case c.scopeBytes > maxScopeBytes():
		mb.rejectComposition(fmt.Errorf(`the combinations of the columns in "full" need more than %s of the server's memory`, resource.Bytes(maxScopeBytes())))
		return nil
	case len(c.scopes) == 0:
		return nil
	}
	for b := range f.table.Buckets() {
		// If the bucket's keys do not fit in memory, each pass compares a range of them. Every pass reads all rows.
		for seen := newKeyRange(0); seen != nil; seen = seen.next() {
			if err := c.removeFrom(st, b, seen, keyLoan); err != nil {
				return err
			}
		}
	}
	return nil
}

// rejectComposition reports why the delivery removes no keys.
func (mb *microBatch) rejectComposition(cause error) {
	reason := fmt.Sprintf("delivery %q is not applied as a full composition, so it removes no keys: %v", mb.marker.id, cause)
	report := rejection(mb.f.feed.progressOf(mb.rangeOf(mb.end.Partition).From), mb.end.OffsetText, mb.marker.sent, reason)
	report.Add(mb.rejected) // only the first rejections are retained
	mb.rejected = report
}

// parseComposition returns the composition that the marker of mb declares, or why it must not be applied.
func parseComposition(mb *microBatch) (c *composition, err error) {
	claim, rules, temporal := mb.marker.claim, mb.f.rules, mb.f.table.Temporal()
	var names []string
	switch {
	case mb.incomplete != "":
		return nil, errors.New(mb.incomplete)
	case mb.marker.id == "true" && len(mb.ranges) > 1: // a repeated marker would pass for a partition without members
		return nil, errors.New("its markers need a value that identifies the delivery")
	case temporal == nil:
		return nil, errors.New("the table is not system-versioned")
	case claim.full != "true" && (json.Unmarshal([]byte(claim.full), &names) != nil || len(names) == 0):
		return nil, errors.New(`"full" must be true or an array of key columns`)
	case rules.from >= 0 && claim.validFrom == "":
		return nil, errors.New(`the table has valid time, so the marker needs "valid_from"`)
	case temporal.Forward && claim.validTo != "":
		return nil, errors.New(`"valid_to" does not apply to a FORWARD table`)
	}
	c = &composition{mb: mb, scopes: map[string]bool{}}
	for _, name := range names {
		if !temporal.InKey(name) {
			return nil, fmt.Errorf("%q is not a key column", name)
		}
		if i := slices.Index(temporal.Key, name); !slices.Contains(c.scope, i) {
			c.scope = append(c.scope, i)
		}
	}
	if rules.from < 0 {
		return c, nil
	}
	if c.from, err = rules.parseValidTime(claim.validFrom); err != nil {
		return nil, err
	}
	if c.to, err = rules.parseValidTime(claim.validTo); err == nil && c.to <= c.from {
		err = errors.New(`"valid_to" is not after "valid_from"`)
	}
	return c, err
}

// parseValidTime converts a JSON value like the start of valid time in a record. "" means infinity.
func (r *eventRules) parseValidTime(value string) (int64, error) {
	field := &r.schema.Fields[r.from]
	if value == "" && field.Type.ID == schema.TypeDate {
		return math.MaxInt32, nil
	} else if value == "" {
		return math.MaxInt64, nil
	}
	filler, err := decode.NewFiller(field, decode.Options{PostgresInput: r.opt.PostgresInput})
	if err != nil {
		return 0, err
	}
	if filler.Document([]byte(value)) == "" {
		if v := filler.Finish(); !v.IsNull(0) {
			return v.Value(0).I, nil
		}
	}
	return 0, fmt.Errorf("%.64s is not a valid %s", value, field.Type)
}

func (c *composition) scopesOf(keys *column.Batch) *column.Batch {
	out := &column.Batch{N: keys.N}
	for _, i := range c.scope {
		out.Cols = append(out.Cols, keys.Cols[i])
	}
	return out
}

// addScopes records the scopes of delivered rows, until they exceed maxScopeBytes. It returns the memory that it has added.
func (c *composition) addScopes(rows *column.Batch) int64 {
	scopes, before := c.scopesOf(rowblock.KeyColumns(c.mb.f.table, rows)), c.scopeBytes
	if c.scopeValues == nil {
		c.scopeValues = scopes.EmptyLike(0)
	}
	c.scopeValues.Extend(scopes.Where(func(row int) bool {
		scope := encodeKey(scopes, row)
		if c.scopeBytes > maxScopeBytes() || !addNew(c.scopes, scope) {
			return false
		}
		c.scopeBytes += keyBytes(scope)
		return true
	}))
	return c.scopeBytes - before
}

// removeFrom removes the missing members of a bucket that are in the range of seen, which it narrows to fit in memory.
func (c *composition) removeFrom(st *clusterview.State, bucket schema.Bucket, seen *keyRange, memory *loan) error {
	mb, f := c.mb, c.mb.f
	err := mb.scan(bucket, func(rows *column.Batch) {
		keys := rowblock.KeyColumns(f.table, rows)
		for row := range keys.N {
			seen.add(encodeKey(keys, row))
		}
		seen.narrowWhile(memory.isFull)
	})
	if err != nil {
		return err
	}
	var missing []*column.Batch // removed only at the end, because a key that leaves the range is found again by a later pass
	err = f.query(c.members(st.Head()), bucket, st.Index, false, func(keys *column.Batch) error {
		scopes := c.scopesOf(keys)
		found := keys.Where(func(row int) bool { return c.scopes[encodeKey(scopes, row)] && seen.add(encodeKey(keys, row)) })
		if found.N > 0 {
			missing = append(missing, found)
		}
		if seen.narrowWhile(memory.isFull) {
			for i, keys := range missing {
				missing[i] = keys.Where(func(row int) bool { return seen.covers(encodeKey(keys, row)) })
			}
			missing = slices.DeleteFunc(missing, func(keys *column.Batch) bool { return keys.N == 0 })
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, keys := range missing {
		mb.recordRead(st, keys)
		if mb.add(&feedPart{rows: c.removals(keys), n: keys.N}); f.fillsBuffer(mb.bytes) {
			if err := mb.spill(); err != nil {
				return err
			}
		}
	}
	return nil
}

// members returns a plan for the keys that are valid in the period as of a commit. It may return a key twice,
// and keys of other scopes.
func (c *composition) members(commit uint64) *plan.Leaf {
	t, leaf := c.mb.f.table, c.mb.f.selectKeys()
	leaf.Temporal = &plan.Temporal{System: plan.TimeSpan{AsOf: true, From: int64(commit)}, Valid: plan.Always}
	if t.Temporal().Forward {
		leaf.Temporal.Valid = plan.TimeSpan{AsOf: true, From: c.from}
	} else if !t.Temporal().SystemOnly() {
		leaf.Temporal.Valid = plan.TimeSpan{From: c.from, To: c.to}
	}
	restrict(leaf, c.scope, c.scopeValues)
	return leaf
}

// removals returns the rows that end the validity of keys in the period.
func (c *composition) removals(keys *column.Batch) *column.Batch {
	t, rules, op := c.mb.f.table, c.mb.f.rules, int64(schema.OpDelete)
	if t.Temporal().Forward {
		op = int64(schema.OpClose)
	}
	constants := map[int]int64{rules.op: op, rules.from: c.from, rules.to: c.to}
	out := &column.Batch{N: keys.N}
	for i, field := range t.Schema.Fields {
		v, value, inKey := column.New(field.Type, keys.N), column.NullValue(field.Type), slices.Index(t.Temporal().Key, field.Name)
		if x, ok := constants[i]; ok {
			value = column.IntValue(field.Type, x)
		}
		for row := range keys.N {
			if inKey >= 0 {
				v.AppendFrom(keys.Cols[inKey], row)
			} else {
				v.Append(value)
			}
		}
		decode.NormalizeNulls(v)
		out.Cols = append(out.Cols, v)
	}
	return out
}
