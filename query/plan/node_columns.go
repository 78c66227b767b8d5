package plan

// Columns implements Node.
func (n *Leaf) Columns() []OutCol { return n.Out }

// Columns implements Node.
func (n *MergeAgg) Columns() []OutCol { return n.Out }

// Columns implements Node.
func (n *Aggregate) Columns() []OutCol { return n.Out }

// Columns implements Node.
func (n *Filter) Columns() []OutCol { return n.Input.Columns() }

// Columns implements Node.
func (n *Project) Columns() []OutCol { return n.Out }

// Columns implements Node.
func (n *Sort) Columns() []OutCol { return n.Input.Columns() }

// Columns implements Node.
func (n *Limit) Columns() []OutCol { return n.Input.Columns() }

// Columns implements Node.
func (n *Distinct) Columns() []OutCol { return n.Input.Columns() }

// Columns implements Node.
func (n *Join) Columns() []OutCol { return n.Out }

// Columns implements Node.
func (n *SetOp) Columns() []OutCol { return n.Out }

// Columns implements Node.
func (n *Values) Columns() []OutCol { return n.Out }

// Columns implements Node.
func (n *VirtualScan) Columns() []OutCol { return n.Out }

// Columns implements Node.
func (n *FunctionScan) Columns() []OutCol { return n.Out }

// Columns implements Node.
func (n *CTE) Columns() []OutCol { return n.Out }

// Columns implements Node.
func (n *CTEScan) Columns() []OutCol { return n.Out }

// Columns implements Node.
func (n *Window) Columns() []OutCol { return n.Out }

// Inputs returns the build sides of the leaf's joins.
func (n *Leaf) Inputs() []Node {
	var out []Node
	for i := range n.Joins {
		if n.Joins[i].Build != nil {
			out = append(out, n.Joins[i].Build)
		}
	}
	return out
}

// Inputs implements Node.
func (n *MergeAgg) Inputs() []Node { return []Node{n.Input} }

// Inputs implements Node.
func (n *Aggregate) Inputs() []Node { return []Node{n.Input} }

// Inputs implements Node.
func (n *Filter) Inputs() []Node { return []Node{n.Input} }

// Inputs implements Node.
func (n *Project) Inputs() []Node { return []Node{n.Input} }

// Inputs implements Node.
func (n *Sort) Inputs() []Node { return []Node{n.Input} }

// Inputs implements Node.
func (n *Limit) Inputs() []Node { return []Node{n.Input} }

// Inputs implements Node.
func (n *Distinct) Inputs() []Node { return []Node{n.Input} }

// Inputs implements Node.
func (n *Join) Inputs() []Node { return []Node{n.Left, n.Right} }

// Inputs implements Node.
func (n *SetOp) Inputs() []Node { return []Node{n.Left, n.Right} }

// Inputs implements Node.
func (n *Values) Inputs() []Node { return nil }

// Inputs implements Node.
func (n *VirtualScan) Inputs() []Node { return nil }

// Inputs implements Node.
func (n *FunctionScan) Inputs() []Node { return nil }

// Inputs implements Node. The CTE is not an input, because several scans share it.
func (n *CTEScan) Inputs() []Node { return nil }

// Inputs implements Node.
func (n *Window) Inputs() []Node { return []Node{n.Input} }

// Inputs returns the plan of a CTE, or its base and step.
func (n *CTE) Inputs() []Node {
	if n.Recursive {
		return []Node{n.Base, n.Step}
	}
	return []Node{n.Plan}
}
