package rel

import "github.com/alluviumdb/alluvium/query/plan"

// senders holds the leaves that send rows to the stages of one exchange. The leaves run on servers, but
// their subqueries and some of their build sides run on the broker. The zero value is empty.
type senders struct {
	leaves map[*plan.Leaf]*leaf
	stages map[plan.Node]bool
}

// collect builds operators for the leaves below a stage.
func (s *senders) collect(b *builder, stage plan.Node) (err error) {
	if s.stages[stage] { // a stage with several consumers
		return nil
	}
	if s.stages == nil {
		s.leaves, s.stages = map[*plan.Leaf]*leaf{}, map[plan.Node]bool{}
	}
	s.stages[stage] = true
	for _, p := range plan.Ports(stage) {
		if l, ok := p.Input.(*plan.Leaf); ok {
			s.leaves[l], err = b.leaf(l, s)
		} else {
			err = s.collect(b, p.Source())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// resolve prepares all leaves for sending to servers, by evaluating their subqueries and join build
// sides. The build sides are computed concurrently.
func (s *senders) resolve() (_ map[*plan.Leaf]*plan.Leaf, err error) {
	if s.leaves == nil {
		return nil, nil
	}
	for _, l := range s.leaves {
		if err := l.beginSides(); err != nil {
			return nil, err
		}
	}
	resolved := map[*plan.Leaf]*plan.Leaf{}
	for n, l := range s.leaves {
		if resolved[n], err = l.resolve(); err != nil {
			return nil, err
		}
	}
	return resolved, nil
}

func (s *senders) close() {
	for _, l := range s.leaves {
		l.Close()
	}
}
