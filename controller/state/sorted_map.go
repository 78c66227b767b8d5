package state

import (
	"encoding/binary"
	"iter"
	"strings"

	"github.com/alluviumdb/alluvium/internal/treemap"
)

// sortedKey adapts a string to treemap.Key.
type sortedKey string

// Compare implements treemap.Key.
func (k sortedKey) Compare(o sortedKey) int { return strings.Compare(string(k), string(o)) }

// sortedMap is a persistent sorted map with string keys. Copying it takes constant time, and it may
// be modified during iteration. The zero value is empty.
//
// Go instantiates the methods of each sortedMap in State again in every package that imports it. To
// keep build times low, the methods are thin wrappers around one untyped tree, and the iterators
// are functions instead of methods.
type sortedMap[V any] struct {
	m untypedTree
}

type untypedTree = treemap.Map[sortedKey, any]

// These three functions must not be inlined, or every importing package would compile its own copy
// of the generic tree code.

//go:noinline
func treeGet(m untypedTree, key string) (any, bool) { return treemap.Get(m, sortedKey(key)) }

//go:noinline
func treeSet(m untypedTree, key string, v any) untypedTree { return treemap.Set(m, sortedKey(key), v) }

//go:noinline
func treeRemove(m untypedTree, key string) untypedTree { return treemap.Delete(m, sortedKey(key)) }

// Get returns the value stored under key.
func (m sortedMap[V]) Get(key string) (v V, ok bool) {
	if stored, ok := treeGet(m.m, key); ok {
		return stored.(V), true
	}
	return v, false
}

// Len returns the number of entries.
func (m sortedMap[V]) Len() int { return m.m.Len() }

// Set stores v under key. Copies of the map are not affected.
func (m *sortedMap[V]) Set(key string, v V) { m.m = treeSet(m.m, key, v) }

// Delete removes key. Copies of the map are not affected.
func (m *sortedMap[V]) Delete(key string) { m.m = treeRemove(m.m, key) }

// entriesFrom iterates in key order over the entries whose key is at least start.
func entriesFrom[V any](m sortedMap[V], start string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		treemap.From(m.m, sortedKey(start))(func(k sortedKey, v any) bool { return yield(string(k), v.(V)) })
	}
}

// entriesWithPrefix iterates in key order over the entries whose key has the prefix.
func entriesWithPrefix[V any](m sortedMap[V], prefix string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for k, v := range entriesFrom(m, prefix) {
			if !strings.HasPrefix(k, prefix) || !yield(k, v) {
				return
			}
		}
	}
}

// valuesWithPrefix is like entriesWithPrefix, but yields only the values.
func valuesWithPrefix[V any](m sortedMap[V], prefix string) iter.Seq[V] {
	return func(yield func(V) bool) {
		for _, v := range entriesWithPrefix(m, prefix) {
			if !yield(v) {
				return
			}
		}
	}
}

// key32 encodes a number so that keys sort in numeric order.
func key32(id uint32) string { return string(binary.BigEndian.AppendUint32(nil, id)) }

// key64 is key32 for 64-bit numbers.
func key64(index uint64) string { return string(binary.BigEndian.AppendUint64(nil, index)) }

// addToSum adds n to the value of a key. A sum of zero has no entry.
func addToSum(sums *sortedMap[int64], key string, n int64) {
	switch old, _ := sums.Get(key); {
	case n == 0:
	case old+n == 0:
		sums.Delete(key)
	default:
		sums.Set(key, old+n)
	}
}
