package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/plan"
)

func (b *builder) setOp(n *plan.SetOp) (operator, error) {
	left, err := b.Build(n.Left)
	if err != nil {
		return nil, err
	}
	var right operator
	if isBlocking(n.Left) && isBlocking(n.Right) {
		right, err = b.prefetch(n.Right)
	} else {
		right, err = b.Build(n.Right)
	}
	if err != nil {
		return nil, err
	}
	types := typesOf(n.Out)
	if n.Kind != plan.SetUnion {
		return newIntersect(b.Runtime(), n, left, right, len(b.q.env.Ports) > 0), nil
	}
	all := &union{left: left, right: right}
	if n.All {
		return all, nil
	}
	return &distinct{rt: b.Runtime(), input: all, types: types}, nil
}

// union implements UNION ALL.
type union struct {
	left, right operator
	onRight     bool
}

func (u *union) Open() error {
	u.onRight = false
	if err := u.left.Open(); err != nil {
		return err
	}
	return u.right.Open()
}

func (u *union) Close() {
	u.left.Close()
	u.right.Close()
}

func (u *union) Next() (*column.Batch, error) {
	if !u.onRight {
		b, err := u.left.Next()
		if err != nil || b != nil {
			return b, err
		}
		u.onRight = true
	}
	return u.right.Next()
}
