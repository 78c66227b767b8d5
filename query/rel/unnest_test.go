package rel

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/plan"
)

// fakeBuilder builds every plan node as a scan of one batch.
type fakeBuilder struct {
	operatorBuilder
	emptyOperator
	rt   *queryRuntime
	scan batchScan
}

func (b *fakeBuilder) Runtime() *queryRuntime            { return b.rt }
func (b *fakeBuilder) Build(plan.Node) (operator, error) { return b, nil }
func (b *fakeBuilder) Next() (*column.Batch, error)      { return b.scan.Next(), nil }

func (*fakeBuilder) CompileAll(exprs []plan.Expr) ([]*eval.Program, error) {
	return eval.CompileAll(exprs, nil)
}

// newJoin returns the plan of t(id, doc), jsonb_array_elements(doc) WITH ORDINALITY, and the call.
func newJoin() (*plan.Join, *plan.Call) {
	f := *builtins.Overloads("jsonb_array_elements")[0]
	call := &plan.Call{Fn: &f, Args: []plan.Expr{&plan.OuterRef{Depth: 1, Index: 1, Typ: schema.JSONB}}, Typ: schema.JSONB}
	return &plan.Join{
		Kind:  plan.JoinCross,
		Left:  &plan.Values{Out: []plan.OutCol{{Type: schema.Int64}, {Type: schema.JSONB}}},
		Right: &plan.FunctionScan{Call: call, Ordinality: true, Out: []plan.OutCol{{Type: schema.JSONB}, {Type: schema.Int64}}},
	}, call
}

func TestMatchRejectsGeneralLateralJoins(t *testing.T) {
	for name, change := range map[string]func(*plan.Join, *plan.Call){
		"left join with a condition":   func(j *plan.Join, _ *plan.Call) { j.Kind, j.Residual = plan.JoinLeft, &plan.IsNull{} },
		"left join with a filter":      func(j *plan.Join, _ *plan.Call) { j.Kind, j.Right = plan.JoinLeft, &plan.Filter{Input: j.Right} },
		"no function":                  func(j *plan.Join, _ *plan.Call) { j.Right = j.Left },
		"scalar function":              func(_ *plan.Join, c *plan.Call) { c.Fn.Set = false },
		"column of an enclosing query": func(_ *plan.Join, c *plan.Call) { c.Args[0] = &plan.OuterRef{Depth: 2} },
	} {
		j, call := newJoin()
		if change(j, call); matchUnnest(j) != nil {
			t.Errorf("%s: the join matched", name)
		}
	}
}

func TestMatchRebasesFilterOnJoinColumns(t *testing.T) {
	j, _ := newJoin()
	j.Right = &plan.Filter{Input: j.Right, Cond: &plan.IsNull{Arg: &plan.ColRef{Index: 1, Typ: schema.Int64}}}
	if got := matchUnnest(j).Filter.(*plan.IsNull).Arg.(*plan.ColRef).Index; got != 3 {
		t.Errorf("the filter reads column %d, want 3", got)
	}
}

// newArrays returns rows (id, doc) with arrays of the given lengths, where -1 means NULL, and the
// expected "id element ordinality" of each output row of a join of the given kind.
func newArrays(kind plan.JoinKind, lengths ...int) (_ *column.Batch, want []string) {
	ids, docs := column.New(schema.Int64, 0), column.New(schema.JSONB, 0)
	for id, n := range lengths {
		var elements []string
		for i := range n {
			elements, want = append(elements, strconv.Itoa(i%7)), append(want, fmt.Sprint(id, i%7, i+1))
		}
		if n <= 0 && kind == plan.JoinLeft {
			want = append(want, fmt.Sprint(id, " NULL"))
		}
		ids.Append(column.IntValue(schema.Int64, int64(id)))
		docs.Append(column.Value{Type: schema.JSONB, B: []byte("[" + strings.Join(elements, ", ") + "]"), Null: n < 0})
	}
	return &column.Batch{N: ids.N, Cols: []*column.Vector{ids, docs}}, want
}

// asTextArrays replaces the JSON arrays of newArrays with SQL arrays, and the call with unnest.
func asTextArrays(input *column.Batch, j *plan.Join, call *plan.Call) {
	docs, arrays := input.Cols[1], column.New(schema.Text.AsList(), 0)
	for i := range docs.N {
		elements := column.New(schema.Text, 0)
		for _, e := range strings.FieldsFunc(string(docs.Bytes(i)), func(r rune) bool { return !unicode.IsDigit(r) }) {
			elements.AppendString(e)
		}
		arrays.Append(column.Value{Type: arrays.Type, List: elements, Null: docs.IsNull(i)})
	}
	input.Cols[1], j.Left.Columns()[1].Type, j.Right.Columns()[0].Type = arrays, arrays.Type, schema.Text
	call.Fn, call.Args[0].(*plan.OuterRef).Typ = builtins.Overloads("unnest")[0], arrays.Type
}

func TestUnnestExpandsAcrossBatches(t *testing.T) {
	t.Run("inner", func(t *testing.T) { testUnnestExpandsAcrossBatches(t, plan.JoinCross) })
	t.Run("left", func(t *testing.T) { testUnnestExpandsAcrossBatches(t, plan.JoinLeft) })
}

func testUnnestExpandsAcrossBatches(t *testing.T, kind plan.JoinKind) {
	for name, change := range map[string]func(*column.Batch, *plan.Join, *plan.Call){
		"AppendSet":    func(*column.Batch, *plan.Join, *plan.Call) {},
		"EvalSet":      func(_ *column.Batch, _ *plan.Join, call *plan.Call) { call.Fn.AppendSet = nil },
		"ExpandsArray": asTextArrays,
	} {
		t.Run(name, func(t *testing.T) {
			input, want := newArrays(kind, append([]int{2, -1, 0, batchRows + 5, -1, 3, batchRows - 9, 4}, slices.Repeat([]int{-1, 0, 2}, batchRows)...)...)
			j, call := newJoin()
			j.Kind = kind
			change(input, j, call)
			rt := newQueryRuntime(&fn.Context{Context: t.Context(), Memory: resource.NewAccount(1 << 30)}, nil)
			op, err := matchUnnest(j).Build(&fakeBuilder{rt: rt, scan: batchScan{Batch: input}})
			if err != nil {
				t.Fatal(err)
			}
			if err := op.Open(); err != nil {
				t.Fatal(err)
			}
			var got []string
			err = drain(rt, op, func(b *column.Batch, _ bool) error {
				if b.N > batchRows {
					t.Errorf("a batch has %d rows", b.N)
				}
				for i := range b.N {
					if b.Cols[2].IsNull(i) && b.Cols[3].IsNull(i) {
						got = append(got, fmt.Sprint(b.Cols[0].Value(i).I, " NULL"))
						continue
					}
					got = append(got, fmt.Sprintf("%d %s %d", b.Cols[0].Value(i).I, b.Cols[2].Bytes(i), b.Cols[3].Value(i).I))
				}
				return nil
			})
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("got %d rows and error %v, want %d rows in input order", len(got), err, len(want))
			}
			if op.Close(); rt.Mem.Used() != 0 {
				t.Errorf("leaked %d bytes", rt.Mem.Used())
			}
		})
	}
}
