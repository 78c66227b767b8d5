package decode

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// Name matching. SQL folds an unquoted name to lower case, so a column whose name has no upper-case
// letter matches a field in any case. A field that is spelled exactly like the column wins, wherever
// it is in the record. Otherwise the last field that matches wins.
//
// Keys that the schema does not contain are added to the tree as foreign nodes when they are first
// seen. From then on they are predicted and looked up like the schema's own keys, so case folding
// and the report of unmatched fields cost nothing per record.

// Limits on the cache of record keys that are not in the schema. Keys beyond the limits are still
// matched, but more slowly, and are not reported as unmatched.
const (
	maxForeignKeys     = 512
	maxForeignKeyBytes = 128
)

// NameMatches reports whether a column, or a key of its path, reads the input field with the given
// name. The decoders apply the same rule through node.folded.
func NameMatches(column, field string) bool {
	return column == field || isFolded(column) && strings.ToLower(column) == strings.ToLower(field) //nolint:staticcheck // EqualFold folds more than ToLower
}

// isFolded reports whether a name could be an unquoted SQL identifier after case folding.
func isFolded(name string) bool {
	return !strings.ContainsFunc(name, func(r rune) bool { return 'A' <= r && r <= 'Z' })
}

// alias returns an alias node for the child that matches key case-insensitively, or nil if there is
// none.
func (n *node) alias(key []byte) *node {
	var buf [64]byte
	low := buf[:0]
	for _, c := range key {
		switch {
		case c >= utf8.RuneSelf:
			return n.folded[strings.ToLower(string(key))]
		case 'A' <= c && c <= 'Z':
			c += 'a' - 'A'
		}
		low = append(low, c)
	}
	return n.folded[string(low)]
}

// find returns the child that a key matches, nil if there is none.
func (n *node) find(key []byte) *node {
	k := n.entries[string(key)]
	if k == nil {
		k = n.alias(key)
	}
	if k != nil && k.foreign {
		return k.aliasOf
	}
	return k
}

// lookup resolves a record's key under n. It returns a child of n, a cached node for a key that is
// not in the schema (see node.foreign), or nil for an unmatched key that is not cached.
func (d *jsonDecoder) lookup(n *node, key []byte) *node {
	if k := n.entries[string(key)]; k != nil || len(n.children) == 0 && n != &d.root {
		return k
	}
	alias := n.alias(key)
	if alias == nil && n == &d.root && d.unknown != nil && !n.stored && !d.keepsUnknown(n) {
		d.unknown(key)
	}
	if d.foreignKeys == maxForeignKeys || len(key) > maxForeignKeyBytes {
		return alias
	}
	k := newNode(string(key))
	k.foreign = true
	if alias != nil {
		k.aliasOf = alias.aliasOf
	} else if !n.stored && !d.keepsUnknown(n) {
		d.unmatched = append(d.unmatched, strings.ToValidUTF8(strings.ReplaceAll(n.path+k.key, "\x00", ""), ""))
	}
	n.entries[k.key] = k
	d.foreignKeys++
	return k
}

// aliased returns the node that receives the value of k, a record key that has no exact match in
// n. It returns nil if the value must be skipped. The JSON object that contains the key
// begins at b[start]; object is its serial number.
func (d *jsonDecoder) aliased(n, k *node, object uint64, b []byte, start int) *node {
	to := k.aliasOf
	if to == nil || to.exactIn == object {
		return nil
	}
	// This key matches only case-insensitively. If an exact match follows in the same object, it
	// normally just overwrites the value. However, this value may get the record rejected first, so
	// Decode retries a rejected record with lookAhead set, which marks the exact keys in advance.
	if d.usedAlias = true; d.lookAhead && n.markedIn != object {
		n.markedIn = object
		s := d.Scanner
		s.Members(b, start, func(key, _ []byte) bool {
			n.markExact(key, object)
			return !d.scope.canceled(1)
		})
	}
	if to.exactIn == object {
		return nil
	}
	return to
}

// markExact records that the object with the given serial number contains key.
func (n *node) markExact(key []byte, object uint64) {
	if k := n.entries[string(key)]; k != nil {
		k.exactIn = object
	}
}

// matchNames maps the field names of a fixed-schema format, such as Avro or CSV, to the children of
// n. An entry is nil if no column uses the field.
func (d *jsonDecoder) matchNames(n *node, names []string) []*node {
	d.objects++
	for _, name := range names {
		n.markExact([]byte(name), d.objects)
	}
	out := make([]*node, len(names))
	for i, name := range names {
		k := d.lookup(n, []byte(name))
		if k != nil && k.foreign {
			if k = k.aliasOf; k != nil && k.exactIn == d.objects {
				k = nil
			}
		}
		out[i] = k
	}
	return out
}

// checkHeader returns an error if a column reads a name that appears twice among the columns of a file
// or a CSV header, because the input does not say which of the two is meant.
func (n *node) checkHeader(names []string) error {
	read := map[string]bool{}
	for _, name := range names {
		if read[name] {
			return fmt.Errorf("column %q appears twice in the header", name)
		}
		// Spreadsheets often end with several empty columns that have no name.
		read[name] = n.find([]byte(name)) != nil || n.at.unknownColumn != nil && name != ""
	}
	return nil
}

// Match is the column of a file at which a field's path ends, or at which the rest of the path is not
// in the file's schema.
type Match[C any] struct {
	Column *C       // nil if the file lacks even the first key
	Rest   []string // the unmatched keys of the path
}

// Complete reports whether the file has a column for the whole path.
func (m Match[C]) Complete() bool { return m.Column != nil && len(m.Rest) == 0 }

// MatchColumns returns the match of each field of s, for readers that decode a file column by column.
// It uses the path tree of the record decoders, so both choose the same column. members lists the
// columns within row or within a nested column. The path "$" and paths with [*] match nothing. It fails if
// a column that a field reads appears twice in row.
func MatchColumns[C any](s *schema.Schema, opt *Options, row *C, members func(*C) ([]string, []*C)) ([]Match[C], error) {
	d, paths := &jsonDecoder{root: node{at: &level{}}}, make([][]string, len(s.Fields))
	for i := range s.Fields {
		paths[i], _ = PathKeys(&s.Fields[i]) // an invalid path has no keys
		t, n := &target{column: i}, &d.root
		for _, key := range paths[i] {
			n = n.child(key)
		}
		n.targets = append(n.targets, t)
		d.root.addFlatKey(t, paths[i], opt)
	}
	d.root.seal()
	out, flat := make([]Match[C], len(paths)), make([]*C, len(paths))
	var visit func(n *node, c *C, depth int)
	visit = func(n *node, c *C, depth int) {
		if len(n.children) == 0 {
			return
		}
		names, columns := members(c)
		for i, kid := range d.matchNames(n, names) {
			if kid == nil {
				continue
			}
			for _, t := range kid.leaves {
				if t.flatKey == kid {
					flat[t.column] = columns[i]
				} else {
					out[t.column] = Match[C]{columns[i], paths[t.column][depth:]}
				}
			}
			visit(kid, columns[i], depth+1)
		}
	}
	visit(&d.root, row, 1)
	for i, c := range flat {
		if c != nil && !out[i].Complete() {
			out[i] = Match[C]{Column: c}
		}
	}
	names, _ := members(row)
	return out, d.root.checkHeader(names)
}
