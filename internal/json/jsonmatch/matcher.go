package jsonmatch

import (
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/internal/json/jsontext"
)

// ErrTooManyForms is returned when a document has too many distinct flattened forms. A flattened
// form is the document with one element chosen from each array.
var ErrTooManyForms = fmt.Errorf("the JSON document exceeds the limit of %d combinations of array elements; reference fewer arrays in the condition", maxForms)

// maxForms limits how many distinct combinations of passed predicates the array elements of one
// document may produce (see ErrTooManyForms).
const maxForms = 1 << 14

// Matcher evaluates a condition against documents, visiting only the referenced paths. The number
// of flattened forms is the product of the array lengths, so it tracks only the distinct bit sets
// of passed tests. It is not safe for concurrent use.
type Matcher struct {
	cond *Cond
	root *pathNode
	stop func() error
	// negations caches the result of each NOT for the current document. Without the cache, nested
	// negations would take exponential time.
	negations map[*Cond]bool
}

// pathNode is a node in the trie of the condition's paths.
type pathNode struct {
	tests    []*Cond // tests whose path ends at this node
	members  []memberNode
	elements []elementNode
	united   bool // made by union, so members can repeat a key
}

type memberNode struct {
	key  string
	node *pathNode
}

type elementNode struct {
	index int
	node  *pathNode
}

// NewMatcher returns a matcher of the condition. Once stop returns an error, it must keep doing so.
func NewMatcher(c *Cond, stop func() error) *Matcher {
	m := &Matcher{cond: c, root: &pathNode{}, stop: stop, negations: map[*Cond]bool{}}
	c.Tests(func(t *Cond) {
		n := m.root
		for _, s := range t.Path {
			n = n.child(s)
		}
		n.tests = append(n.tests, t)
	})
	return m
}

func (n *pathNode) child(s Step) *pathNode {
	if s.Array {
		for _, e := range n.elements {
			if e.index == s.Index {
				return e.node
			}
		}
		n.elements = append(n.elements, elementNode{s.Index, &pathNode{}})
		return n.elements[len(n.elements)-1].node
	}
	for _, m := range n.members {
		if m.key == s.Key {
			return m.node
		}
	}
	n.members = append(n.members, memberNode{s.Key, &pathNode{}})
	return n.members[len(n.members)-1].node
}

// union returns a node with the tests and children of both nodes. n may be nil. The paths $.a[*] and $.a[0] reach the same
// value, and their tests must agree on which element of a nested array they see.
func (n *pathNode) union(other *pathNode) *pathNode {
	if n == nil {
		return other
	}
	return &pathNode{slices.Concat(n.tests, other.tests), slices.Concat(n.members, other.members), slices.Concat(n.elements, other.elements), true}
}

// distinctMembers returns one member for each key.
func (n *pathNode) distinctMembers() (out []memberNode) {
	if !n.united {
		return n.members
	}
	for _, m := range n.members {
		if i := slices.IndexFunc(out, func(x memberNode) bool { return x.key == m.key }); i >= 0 {
			out[i].node = out[i].node.union(m.node)
		} else {
			out = append(out, m)
		}
	}
	return out
}

// Match reports whether doc satisfies the condition. Invalid JSON has no values. It fails with
// ErrTooManyForms, or ends early with the error of stop.
func (m *Matcher) Match(doc []byte) (bool, error) {
	forms, err := m.forms(m.root, doc)
	if err != nil {
		return false, err
	}
	clear(m.negations)
	return m.anyForm(m.cond, forms), m.stop()
}

// anyForm reports whether any flattened form of the document satisfies c. Each element of forms is
// the bit set of the tests that one form passes.
func (m *Matcher) anyForm(c *Cond, forms []uint64) bool {
	return slices.ContainsFunc(forms, func(f uint64) bool { return m.holds(c, f, forms) })
}

// holds evaluates the condition for one flattened form of a document (one choice of an element from
// each array), given as the bit set of the tests that it passes. NOT is true only if none of the
// forms satisfies its operand.
func (m *Matcher) holds(c *Cond, form uint64, forms []uint64) bool {
	switch c.Op {
	case OpTest:
		return form>>c.atom&1 != 0
	case OpNot:
		result, ok := m.negations[c]
		if !ok {
			result = !m.anyForm(c.Args[0], forms)
			m.negations[c] = result
		}
		return result
	case OpAnd:
		for _, a := range c.Args {
			if !m.holds(a, form, forms) {
				return false
			}
		}
		return true
	}
	for _, a := range c.Args {
		if m.holds(a, form, forms) {
			return true
		}
	}
	return false
}

var nothing = []uint64{0}

// forms evaluates the tests below n on each flattened form of value, that is, for each choice of
// one element per array. It returns the distinct bit sets of passed tests, of which there is at
// least one.
func (m *Matcher) forms(n *pathNode, value []byte) ([]uint64, error) {
	if err := m.stop(); err != nil {
		return nil, err
	}
	i := jsontext.SkipSpace(value, 0)
	if i >= len(value) {
		return nothing, nil
	}
	switch value[i] {
	case '{':
		return m.objectForms(n, value)
	case '[':
		return m.arrayForms(n, value)
	}
	text, ok := jsontext.Scalar(value)
	if !ok || len(n.tests) == 0 {
		return nothing, nil
	}
	var passed uint64
	for _, t := range n.tests {
		if t.Test.Match(text, m.stop) {
			passed |= 1 << t.atom
		}
	}
	return []uint64{passed}, nil
}

// objectForms is Matcher.forms for a JSON object. Each referenced member yields alternative bit
// sets of passed predicates, and objectForms returns every union of one bit set per member.
func (m *Matcher) objectForms(n *pathNode, value []byte) (out []uint64, err error) {
	out = nothing
	for _, member := range n.distinctMembers() {
		v := jsontext.Field(value, member.key)
		if v == nil {
			continue
		}
		forms, err := m.forms(member.node, v)
		if err != nil {
			return nil, err
		}
		if out, err = combine(out, forms); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// combine returns the distinct values of x|y for all bit sets x in a and y in b.
func combine(a, b []uint64) ([]uint64, error) {
	if len(b) == 1 && b[0] == 0 {
		return a, nil
	}
	if len(a)*len(b) > maxForms*4 {
		return nil, ErrTooManyForms
	}
	out := make([]uint64, 0, len(a)*len(b))
	for _, x := range a {
		for _, y := range b {
			out = append(out, x|y)
		}
	}
	return distinct(out)
}

func distinct(forms []uint64) ([]uint64, error) {
	slices.Sort(forms)
	forms = slices.Compact(forms)
	if len(forms) > maxForms {
		return nil, ErrTooManyForms
	}
	return forms, nil
}

// arrayForms is Matcher.forms for a JSON array. Flattening a document picks any one element of the
// array, so the result collects the distinct bit sets of passed predicates of all elements.
func (m *Matcher) arrayForms(n *pathNode, value []byte) (out []uint64, err error) {
	if len(n.elements) == 0 {
		return nothing, nil
	}
	k := 0
	jsontext.EachItem(value, func(v []byte) bool {
		var forms []uint64
		if forms, err = m.elementForms(n, v, k); err == nil {
			out = append(out, forms...)
			if len(out) > 4*maxForms {
				out, err = distinct(out)
			}
		}
		k++
		return err == nil
	})
	if err != nil {
		return nil, err
	}
	if len(out) == 0 {
		return nothing, nil
	}
	return distinct(out)
}

// elementForms returns the test results (see forms) for array element k, which both path steps [k]
// and [*] can reach.
func (m *Matcher) elementForms(n *pathNode, v []byte, k int) ([]uint64, error) {
	var element *pathNode
	for _, e := range n.elements {
		if e.index == AnyElement || e.index == k {
			element = element.union(e.node)
		}
	}
	if element == nil {
		return nothing, nil
	}
	return m.forms(element, v)
}
