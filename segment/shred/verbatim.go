package shred

import (
	"bytes"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// A json column keeps its text verbatim, with whitespace, escapes and duplicate keys. Its sub-columns
// are copies of frequent values. This file finds them with package jsontext, as the SQL operators do,
// so that both agree on every input.

// FindVerbatim returns the text of the value at a path, like Find, but accepts the non-canonical
// text of a json column. If a key is duplicated, the last occurrence wins.
func FindVerbatim(doc []byte, keys []string) []byte {
	doc = bytes.TrimSpace(doc)
	for _, key := range keys {
		doc = jsontext.Field(doc, key)
	}
	if len(doc) == 0 {
		return nil
	}
	return doc
}

// ParseVerbatim decodes a non-nil result of FindVerbatim. Arrays, and numbers other than integers,
// keep their spelling.
func ParseVerbatim(text []byte) Value {
	if text[0] == '"' {
		return Value{Type: segment.JSONString, text: jsontext.Unquote(text)}
	}
	return unquotedValue(text)
}

// verbatimWalker visits the values of json documents.
type verbatimWalker struct {
	child func(n *pathNode, key []byte) *pathNode // returns nil to skip a member
	visit func(n *pathNode, v Value)
	stack []*pathNode // the members of the objects that are being visited
}

func (w *verbatimWalker) document(root *pathNode, doc []byte) {
	if doc = FindVerbatim(doc, nil); doc != nil {
		w.value(root, doc)
	}
}

func (w *verbatimWalker) value(n *pathNode, text []byte) {
	w.visit(n, ParseVerbatim(text))
	start := len(w.stack)
	jsontext.EachMember(text, func(key, value []byte) bool {
		if child := w.child(n, jsontext.Unquote(key)); child != nil {
			if child.pending == nil {
				w.stack = append(w.stack, child)
			}
			child.pending = value
		}
		return true
	})
	for _, child := range w.stack[start:] {
		w.value(child, child.pending)
		child.pending = nil
	}
	w.stack = w.stack[:start]
}

// Copy copies the values at the selected paths of json column id into sub-columns. Unlike with
// Split, the column keeps its original text. Copy returns a nil Directory if there is no such path.
func Copy(docs *column.Vector, nulls column.Bitmap, sel Selection, id, firstID uint32, yield func()) (*Directory, []*SubColumn) {
	s := splitter{dir: &Directory{Verbatim: id}}
	if s.addPaths(selectPaths(schema.JSON, docs, nulls, sel)); len(s.nodes) == 1 {
		return nil, nil
	}
	w := verbatimWalker{
		child: func(n *pathNode, key []byte) *pathNode { return n.byKey[string(key)] },
		visit: func(n *pathNode, v Value) {
			if v.Type == segment.JSONObject || n.parent == nil {
				s.dir.Paths[n.index].Counts[v.Type]++
			} else {
				s.store(n, &v)
			}
		},
	}
	for row := range docs.N {
		if row%batchRows == 0 {
			yield()
		}
		if row == sampleRows {
			s.reserve(docs)
		}
		if s.row = uint32(row); !nulls.Get(row) {
			w.document(s.nodes[0], docs.Bytes(row))
		}
	}
	return s.dir, s.finish(firstID, yield)
}
