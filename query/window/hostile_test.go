package window

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil/hostile"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

const hostileMemoryLimit = 8 << 20

type statementLimits struct{ ctx *fn.Context }

func (l statementLimits) Check() error                  { return l.ctx.Canceled() }
func (l statementLimits) CheckMemory(bytes int64) error { return l.ctx.Memory.Reserve(bytes) }

// randomCall resolves a function or an aggregation for random argument types.
func randomCall(rng *rand.Rand, name string) (c *Call, types []schema.Type) {
	for range 2000 {
		types = make([]schema.Type, rng.IntN(4))
		for i := range types {
			types[i] = hostile.Pick(rng, []schema.Type{
				schema.Int32, schema.Int64, schema.Float64, schema.Numeric, schema.Text, schema.Bool,
				schema.Interval, schema.Int32.AsList(),
			})
		}
		if Exists(name) {
			if castTo, result, ok := Resolve(name, types); ok && (len(types) < 3 || name == "anomaly_score" || castTo[2] == result) {
				return &Call{Func: name, Type: result, IgnoreNulls: SupportsIgnoreNulls(name) && rng.IntN(2) == 0}, castTo
			}
		} else if spec, castTo, err := agg.Resolve(name, types, false, fn.Postgres); err == nil && spec.SetParams(nil) == nil {
			return &Call{Agg: spec, Type: spec.ResultType()}, castTo
		}
	}
	return nil, nil
}

func randomFrame(rng *rand.Rand) Frame {
	offsets := []int64{0, 1, math.MaxInt32, math.MaxUint32, math.MaxInt64}
	f := Frame{Mode: hostile.Pick(rng, []Mode{RowsMode, Groups}), Start: Bound(rng.IntN(4)), Exclude: Exclude(rng.IntN(4)),
		StartOffset: hostile.Pick(rng, offsets), EndOffset: hostile.Pick(rng, offsets)}
	f.End = max(f.Start, Bound(1+rng.IntN(4)))
	return f
}

// TestHostileArguments covers the window functions, and the aggregations without parameters over
// frames with extreme offsets.
func TestHostileArguments(t *testing.T) {
	values := hostile.NewGenerator(func(text string, t schema.Type) (column.Value, error) { return textio.ParseText(nil, []byte(text), t) })
	rows := &Rows{N: 6, Partitions: []uint32{0, 1, 6}, Peers: []uint32{0, 1, 2, 4, 5, 6}}
	hostile.Rounds(t, func(round *hostile.Round) {
		for _, name := range append(Names(), agg.Names()...) {
			rng := round.Rand(name)
			for range 20 {
				c, types := randomCall(rng, name)
				if c == nil {
					if Exists(name) {
						t.Errorf("no valid call of %s was found: extend the types in randomCall", name)
					}
					break
				}
				c.Frame = randomFrame(rng)
				var input hostile.Arguments
				for _, typ := range types {
					ordinary := values.Ordinary(typ)[1]
					a, b := values.Extreme(rng, ordinary), values.Extreme(rng, ordinary)
					c.Args, input = append(c.Args, hostile.Vector(typ, ordinary, a, b, ordinary, a, a)), append(input, a, b)
				}
				round.Check(name, windowInput{input, c.Frame}, 16*hostileMemoryLimit, func(ctx context.Context) error {
					_, err := c.Compute(rows, statementLimits{&fn.Context{Context: ctx, Memory: resource.NewAccount(hostileMemoryLimit)}})
					return hostile.AsSQLError(err)
				})
			}
		}
	})
}

type windowInput struct {
	args  hostile.Arguments
	frame Frame
}

func (in windowInput) String() string { return fmt.Sprintf("%v over %+v", in.args, in.frame) }
