package file

import (
	"context"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// parquetAssembler rebuilds one value of each row from the definition and repetition levels of its
// leaves (Melnik et al., "Dremel", 2010), and writes it as typed JSON. Maps become objects.
// Fields of a struct that are unsupported are omitted. The assembler holds one page of each leaf at
// a time.
type parquetAssembler struct {
	root         valueCursor
	cursors      []*leafCursor
	limit        int // maximum record size in bytes
	memory       *reservation
	rows         int
	json         decode.JSONWriter
	rejectReason string // why the current row is invalid
}

// cancelCheckRows is the number of rows between checks of the context.
const cancelCheckRows = 8192

// valueCursor is a node together with the cursors of the leaves below it.
type valueCursor struct {
	*parquetNode
	key     []byte // the name as a JSON key, with the colon
	members []valueCursor
	leaves  []*leafCursor
}

// leafCursor is a position in a column chunk.
type leafCursor struct {
	pageDecoder
	entry, value int // indexes of the next level entry and the next non-NULL value in the current page
}

// NewAssembler opens the leaves of n, which must be a supported node. limit bounds a record in
// bytes.
func (f *parquetFile) NewAssembler(ctx context.Context, group int, n *parquetNode, b *memoryBudget, limit int) (*parquetAssembler, error) {
	a := &parquetAssembler{limit: limit, memory: b.Memory, json: decode.JSONWriter{Typed: true}}
	a.root = a.addCursors(n)
	for _, c := range a.cursors {
		if err := c.Open(ctx, f, group, c.Leaf, b); err != nil {
			return nil, err
		}
	}
	return a, nil
}

func (a *parquetAssembler) addCursors(n *parquetNode) valueCursor {
	v, first := valueCursor{parquetNode: n, key: append(decode.AppendQuoted(nil, []byte(n.name)), ':')}, len(a.cursors)
	if n.Kind == scalarNode {
		a.cursors = append(a.cursors, &leafCursor{pageDecoder: pageDecoder{Leaf: n.leaf}})
	}
	for _, child := range n.Children {
		if child.Unsupported == nil {
			v.members = append(v.members, a.addCursors(child))
		}
	}
	v.leaves = a.cursors[first:]
	return v
}

// JSONKey returns the node's name as a JSON key, with the colon. The result is read-only.
func (a *parquetAssembler) JSONKey() []byte { return a.root.key }

// Release returns the memory of the assembler to its budget.
func (a *parquetAssembler) Release() {
	for _, c := range a.cursors {
		c.release()
	}
}

// AppendRow appends the value of the next row. A nonempty reason rejects only that row; after an
// error the assembler is unusable.
func (a *parquetAssembler) AppendRow(ctx context.Context, dst []byte) (_ []byte, reason string, err error) {
	if a.rows++; a.rows%cancelCheckRows == 0 && ctx.Err() != nil {
		return dst, "", ctx.Err()
	}
	a.rejectReason = ""
	dst, err = a.appendValue(dst, &a.root, 0)
	return dst, a.rejectReason, err
}

// CheckEnd verifies that no leaf has entries beyond the last row.
func (a *parquetAssembler) CheckEnd() error {
	for _, c := range a.cursors {
		if more, err := c.more(); err != nil {
			return err
		} else if more {
			return corruptf("a column has more values than the row count of its row group")
		}
	}
	return nil
}

// more reports whether there is another entry, and decodes its page if necessary.
func (c *leafCursor) more() (bool, error) {
	for c.entry == c.N {
		if ok, err := c.Next(0); err != nil || !ok {
			return false, err
		}
		c.entry, c.value = 0, 0
	}
	return true, nil
}

// levelAt returns an entry's level. A leaf stores no levels if their maximum is 0.
func levelAt(levels []uint32, entry int) int {
	if len(levels) == 0 {
		return 0
	}
	return int(levels[entry])
}

// peek returns the definition level of the next entry, whose repetition level must be rep.
func (c *leafCursor) peek(rep int) (def int, err error) {
	switch more, err := c.more(); {
	case err != nil:
		return 0, err
	case !more:
		return 0, corruptf("a column has fewer values than the row count of its row group")
	case levelAt(c.Reps, c.entry) != rep:
		return 0, corruptf("the repetition levels of a nested value are inconsistent")
	}
	return levelAt(c.Defs, c.entry), nil
}

// appendValue appends the next value of v, which begins at repetition level rep.
func (a *parquetAssembler) appendValue(dst []byte, v *valueCursor, rep int) ([]byte, error) {
	def, err := v.leaves[0].peek(rep)
	switch {
	case err != nil:
	case def < v.Def:
		dst, err = append(dst, "null"...), v.skipEntry(rep)
	case v.Kind == scalarNode:
		dst, err = a.appendNext(dst, v.leaves[0])
	case v.Kind == structNode:
		dst = append(dst, '{')
		for i := 0; i < len(v.members) && err == nil; i++ {
			dst, err = a.appendValue(append(decode.AppendComma(dst, i > 0), v.members[i].key...), &v.members[i], rep)
		}
		dst = append(dst, '}')
	case def == v.Def && v.Kind == listNode:
		dst, err = append(dst, "[]"...), v.skipEntry(rep)
	case def == v.Def:
		dst, err = append(dst, "{}"...), v.skipEntry(rep)
	case v.Kind == listNode:
		dst, err = a.appendEntries(append(dst, '['), v, rep)
		dst = append(dst, ']')
	default:
		dst, err = a.appendEntries(append(dst, '{'), v, rep)
		dst = append(dst, '}')
	}
	if err == nil && len(dst) > a.limit {
		err = tooLarge("a row", a.limit)
	}
	if err == nil {
		err = a.memory.Reserve(useRow, 2*cap(dst))
	}
	return dst, err
}

// skipEntry consumes the one entry that each leaf has for a value that is NULL or empty.
func (v *valueCursor) skipEntry(rep int) error {
	for _, c := range v.leaves {
		if def, err := c.peek(rep); err != nil {
			return err
		} else if def == c.Leaf.MaxDef {
			return corruptf("the definition levels of a nested value are inconsistent")
		}
		c.entry++
	}
	return nil
}

// appendEntries appends the elements of a list, or the members of a map, that is not empty.
func (a *parquetAssembler) appendEntries(dst []byte, v *valueCursor, rep int) (_ []byte, err error) {
	typed := a.json.Typed
	for first := v.leaves[0]; ; rep = v.rep {
		start := len(dst)
		a.json.Typed = typed && v.Kind != mapNode // a key cannot have a tag
		dst, err = a.appendValue(dst, &v.members[0], rep)
		if a.json.Typed = typed; err != nil {
			return dst, err
		}
		if v.Kind == mapNode {
			if dst[start] != '"' { // The key of an object must be a string.
				dst = decode.AppendQuoted(dst[:start], append([]byte(nil), dst[start:]...))
			}
			if dst, err = a.appendValue(append(dst, ':'), &v.members[1], rep); err != nil {
				return dst, err
			}
		}
		if more, err := first.more(); err != nil || !more || levelAt(first.Reps, first.entry) != v.rep {
			return dst, err
		}
		dst = append(dst, ',')
	}
}

// appendNext appends the cursor's next value, which must not be NULL, as JSON and advances the
// cursor.
func (a *parquetAssembler) appendNext(dst []byte, c *leafCursor) ([]byte, error) {
	v, i := &c.Native, c.value
	if c.ByID {
		v, i = c.Dict, int(c.IDs[i])
	}
	c.entry++
	c.value++
	if v.Kind() == schema.KindBytes && len(v.Bytes(i)) > a.limit-len(dst) {
		return dst, tooLarge("a row", a.limit)
	}
	a.json.Buf = dst
	if reason := c.Leaf.Logical.put(&a.json, v, i); reason != "" {
		a.rejectReason = reason
		return append(dst, "null"...), nil
	}
	return a.json.Buf, nil
}

// ValueType describes the JSON that an assembler writes for the node.
func (n *parquetNode) ValueType() *ingest.ValueType {
	t := &ingest.ValueType{}
	switch {
	case n.Unsupported != nil:
		t.Unreadable = n.Unsupported
	case n.Kind == listNode:
		t.Elem = n.Children[0].ValueType()
	case n.Kind == mapNode:
		t.Values = n.Children[1].ValueType()
	default:
		for _, child := range n.Children {
			t.Fields = append(t.Fields, ingest.FieldType{Name: child.name, Type: child.ValueType()})
		}
	}
	return t
}
