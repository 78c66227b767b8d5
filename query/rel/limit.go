package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/plan"
)

// limiter implements OFFSET and LIMIT.
type limiter struct {
	rt            *queryRuntime
	input         operator
	offset, count *eval.Program
	skip, left    int64 // rows still to skip and to return; left < 0 means no limit
	ended         bool
}

func (b *builder) limit(n *plan.Limit) (operator, error) {
	input, err := b.Build(n.Input)
	if err != nil {
		return nil, err
	}
	l := &limiter{rt: b.Runtime(), input: input}
	if l.offset, err = b.Compile(n.Offset); err != nil {
		return nil, err
	}
	l.count, err = b.Compile(n.Count)
	if operatorFallback(n) != nil { // the sort cannot start over by itself, because it would forget to skip rows
		return b.withFallback(n, l), err
	}
	return l, err
}

func (l *limiter) Open() error {
	var err error
	if l.skip, err = l.number(l.offset, 0, "OFFSET"); err != nil {
		return err
	}
	if l.left, err = l.number(l.count, -1, "LIMIT"); err != nil {
		return err
	}
	l.ended = false
	if err := l.input.Open(); err != nil {
		return err
	}
	if skipRows(l.input, l.skip) {
		l.skip = 0
	}
	return nil
}

// number evaluates the argument of LIMIT or OFFSET. If the clause is absent or NULL, it returns the
// default given in missing.
func (l *limiter) number(p *eval.Program, missing int64, clause string) (int64, error) {
	if p == nil {
		return missing, nil
	}
	v, err := p.Eval(l.rt.Ctx, &column.Batch{N: 1}, nil)
	if err != nil || v.IsNull(0) {
		return missing, err
	}
	n := v.Value(0).I
	if n < 0 {
		code := sqlerr.InvalidRowCountInLimit
		if clause == "OFFSET" {
			code = "2201X"
		}
		return 0, sqlerr.New(code, "%s must not be negative", clause)
	}
	return n, nil
}

func (l *limiter) Close() { l.input.Close() }

func (l *limiter) Next() (*column.Batch, error) {
	for !l.ended && l.left != 0 {
		b, err := l.input.Next()
		if err != nil || b == nil {
			l.ended = true
			return nil, err
		}
		from := int(min(l.skip, int64(b.N)))
		l.skip -= int64(from)
		to := b.N
		if l.left >= 0 {
			to = from + int(min(int64(to-from), l.left))
			l.left -= int64(to - from)
		}
		if from < to {
			return b.Slice(from, to), nil
		}
	}
	if !l.ended {
		// The limit is reached, so stop the input early.
		l.ended = true
		l.input.Close()
	}
	return nil, nil
}
