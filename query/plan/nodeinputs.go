package plan

// eachInput calls f with a pointer to each input of an operator, so that f can replace it. It stops
// at the first error. A CTEScan has no inputs, because its CTE is shared.
func eachInput(n Node, f func(in *Node) error) error {
	two := func(a, b *Node) error {
		if err := f(a); err != nil {
			return err
		}
		return f(b)
	}
	switch n := n.(type) {
	case *Leaf:
		for i := range n.Joins {
			if err := f(&n.Joins[i].Build); err != nil {
				return err
			}
		}
	case *MergeAgg:
		return f(&n.Input)
	case *Aggregate:
		return f(&n.Input)
	case *Filter:
		return f(&n.Input)
	case *Project:
		return f(&n.Input)
	case *Sort:
		return f(&n.Input)
	case *Limit:
		return f(&n.Input)
	case *Distinct:
		return f(&n.Input)
	case *Window:
		return f(&n.Input)
	case *GapFill:
		return f(&n.Input)
	case *Gather:
		return f(&n.Input)
	case *Redistribute:
		if n.Input != nil {
			return f(&n.Input)
		}
	case *Join:
		return two(&n.Left, &n.Right)
	case *SetOp:
		return two(&n.Left, &n.Right)
	}
	return nil
}
