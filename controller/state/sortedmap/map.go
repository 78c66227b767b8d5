// Package sortedmap provides the persistent map in which the components of the cluster state store
// their entities. Copying a map takes constant time, and a map may be modified during iteration.
package sortedmap

import (
	"encoding/binary"
	"iter"
	"strings"

	"github.com/alluviumdb/alluvium/internal/treemap"
)

// Key adapts a string to treemap.Key.
type Key string

// Compare implements treemap.Key.
func (k Key) Compare(o Key) int { return strings.Compare(string(k), string(o)) }

// Map is a persistent sorted map with string keys. The zero value is empty.
//
// Go instantiates the methods of each Map in state.State again in every package that imports it. To
// keep build times low, the methods are thin wrappers around one untyped tree, and the iterators
// are functions instead of methods.
type Map[V any] struct {
	m tree
}

type tree = treemap.Map[Key, any]

// get, set and remove must not be inlined, or every importing package would compile its own copy of
// the generic tree code.

//go:noinline
func get(m tree, key string) (any, bool) { return treemap.Get(m, Key(key)) }

//go:noinline
func set(m tree, key string, v any) tree { return treemap.Set(m, Key(key), v) }

//go:noinline
func remove(m tree, key string) tree { return treemap.Delete(m, Key(key)) }

// Get returns the value stored under key.
func (m Map[V]) Get(key string) (v V, ok bool) {
	if stored, ok := get(m.m, key); ok {
		return stored.(V), true
	}
	return v, false
}

// Len returns the number of entries.
func (m Map[V]) Len() int { return m.m.Len() }

// Set stores v under key. Copies of the map are not affected.
func (m *Map[V]) Set(key string, v V) { m.m = set(m.m, key, v) }

// Delete removes key. Copies of the map are not affected.
func (m *Map[V]) Delete(key string) { m.m = remove(m.m, key) }

// From iterates in key order over the entries whose key is at least start.
func From[V any](m Map[V], start string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		treemap.From(m.m, Key(start))(func(k Key, v any) bool { return yield(string(k), v.(V)) })
	}
}

// All iterates in key order over the entries whose key has the prefix.
func All[V any](m Map[V], prefix string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for k, v := range From(m, prefix) {
			if !strings.HasPrefix(k, prefix) || !yield(k, v) {
				return
			}
		}
	}
}

// Values is like All, but yields only the values.
func Values[V any](m Map[V], prefix string) iter.Seq[V] {
	return func(yield func(V) bool) {
		for _, v := range All(m, prefix) {
			if !yield(v) {
				return
			}
		}
	}
}

// Key32 encodes a number so that keys sort in numeric order.
func Key32(id uint32) string { return string(binary.BigEndian.AppendUint32(nil, id)) }

// Key64 is Key32 for 64-bit numbers.
func Key64(index uint64) string { return string(binary.BigEndian.AppendUint64(nil, index)) }
