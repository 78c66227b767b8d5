package group

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/exec/domain"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// caseKey encodes a string CASE whose branches are dictionary columns or constants. It evaluates
// only the branch index per row and encodes each dictionary value once, which avoids copying
// strings.
type caseKey struct {
	branches []plan.Expr // result of each CASE branch: a *plan.ColRef or *plan.Const
	number   *eval.Program
	cols     []int // columns that the WHEN conditions read
	// tables maps each branch's dictionary IDs to codes, with NULL last. A constant has one entry.
	tables [][]uint32
}

// newCaseKey returns a caseKey without branches if x is not a supported CASE.
func newCaseKey(x *scan.Expr) *caseKey {
	e, ok := x.Expr.(*plan.Case)
	if !ok || x.Volatile || e.Typ.Kind() != schema.KindBytes {
		return &caseKey{}
	}
	c := &caseKey{}
	number := &plan.Case{Typ: schema.Int32, Else: branchNumber(len(e.Whens))}
	for i, w := range e.Whens {
		c.branches = append(c.branches, w.Then)
		number.Whens = append(number.Whens, plan.When{Cond: w.Cond, Then: branchNumber(i)})
	}
	if e.Else != nil {
		c.branches = append(c.branches, e.Else)
	} else {
		c.branches = append(c.branches, &plan.Const{Value: column.NullValue(e.Typ)})
	}
	if slices.ContainsFunc(c.branches, func(b plan.Expr) bool { return !isColumnOrConst(b) }) {
		return &caseKey{}
	}
	c.tables, c.cols = make([][]uint32, len(c.branches)), scan.ColumnsOf(number)
	var err error
	if c.number, err = eval.Compile(number, nil); err != nil {
		return &caseKey{} // regular evaluation reports the error
	}
	return c
}

func isColumnOrConst(e plan.Expr) bool {
	switch e.(type) {
	case *plan.ColRef, *plan.Const:
		return e.Type().Kind() == schema.KindBytes
	}
	return false
}

func branchNumber(i int) plan.Expr {
	return &plan.Const{Value: column.IntValue(schema.Int32, int64(i))}
}

// supports reports whether every column that the CASE can return is dictionary-encoded in seg.
func (c *caseKey) supports(seg *scan.Segment) bool {
	return len(c.branches) > 0 && !slices.ContainsFunc(c.branches, func(b plan.Expr) bool {
		ref, ok := b.(*plan.ColRef)
		return ok && !seg.Cols[ref.Index].IsDict()
	})
}

// open resets the ID-to-code tables for a new segment.
func (c *caseKey) open(seg *scan.Segment) {
	for i, b := range c.branches {
		n := codesOf(seg, b)
		c.tables[i] = slices.Grow(c.tables[i][:0], n)[:n]
	}
	c.resetCodes()
}

// codesOf returns the number of values that a CASE branch can yield in seg: the dictionary size
// plus one for NULL if it is a column, or 1 if it is a constant.
func codesOf(seg *scan.Segment, branch plan.Expr) int {
	if ref, ok := branch.(*plan.ColRef); ok {
		return seg.Cols[ref.Index].Values.N + 1
	}
	return 1
}

// openBytes returns an upper bound on the bytes that open allocates.
func (c *caseKey) openBytes(seg *scan.Segment) (n int64) {
	for i, b := range c.branches {
		n += kernel.AppendGrowth(0, cap(c.tables[i]), codesOf(seg, b), 4)
	}
	return n
}

// resetCodes invalidates the cached mappings from dictionary IDs to key codes in all CASE branches.
func (c *caseKey) resetCodes() {
	for _, t := range c.tables {
		for i := range t {
			t[i] = domain.UnsetCode
		}
	}
}

func (c *caseKey) bytes() (n int64) {
	for _, t := range c.tables {
		n += int64(cap(t)) * 4
	}
	return n
}

// read evaluates which CASE branch each row of ch takes, and stores in codes the code that dict
// assigns to the branch's value.
func (c *caseKey) read(r *scan.Reader, ch *scan.Chunk, dict *domain.Dict, codes []uint64) error {
	in, err := r.Input(c.cols, ch)
	if err != nil {
		return err
	}
	numbers, err := c.number.Eval(r.Ctx, in, nil)
	if err != nil {
		return err
	}
	of := numbers.Flatten().Int32s
	for b, e := range c.branches {
		c.readBranch(r, ch, dict, int32(b), e, of, codes)
	}
	return nil
}

// readBranch fills the codes of the rows that take a branch.
func (c *caseKey) readBranch(r *scan.Reader, ch *scan.Chunk, dict *domain.Dict, b int32, e plan.Expr, of []int32, codes []uint64) {
	ref, isColumn := e.(*plan.ColRef)
	t := c.tables[b]
	if !isColumn {
		for i := range codes {
			if of[i] == b {
				if t[0] == domain.UnsetCode {
					v := column.New(e.Type(), 1)
					v.Append(e.(*plan.Const).Value)
					t[0] = dict.Code(v, 0)
				}
				codes[i] = uint64(t[0])
			}
		}
		return
	}
	ids, values := r.ColumnIDs(ref.Index, ch), r.Segment.Cols[ref.Index].Values
	for i := range codes {
		if of[i] != b {
			continue
		}
		id := ids[i]
		if t[id] == domain.UnsetCode {
			t[id] = 0
			if int(id) < values.N {
				part, first := values.Part(int(id))
				t[id] = dict.Code(part, int(id)-first)
			}
		}
		codes[i] = uint64(t[id])
	}
}
