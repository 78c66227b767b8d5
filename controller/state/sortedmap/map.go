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
func (t Key) Compare(o Key) int { return strings.Compare(string(t), string(o)) }

// Map is a persistent sorted map with string keys. The zero value is empty.
//
// The values are stored as interfaces so that all maps share one instantiation of treemap.Map.
// The compiler repeats every instantiation that state.State refers to in each package that imports
// State, which made these packages several times more expensive to compile.
type Map[V any] struct {
	m treemap.Map[Key, any]
}

// Get returns the value stored under key.
func (t Map[V]) Get(key string) (v V, ok bool) {
	if stored, ok := t.m.Get(Key(key)); ok {
		return stored.(V), true
	}
	return v, false
}

// Len returns the number of entries.
func (t Map[V]) Len() int { return t.m.Len() }

// Set stores v under key. Copies of the map are not affected.
func (t *Map[V]) Set(key string, v V) { t.m = t.m.Set(Key(key), v) }

// Delete removes key. Copies of the map are not affected.
func (t *Map[V]) Delete(key string) { t.m = t.m.Delete(Key(key)) }

// From iterates in key order over the entries whose key is at least start.
func (t Map[V]) From(start string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		t.m.From(Key(start))(func(k Key, v any) bool { return yield(string(k), v.(V)) })
	}
}

// All iterates in key order over the entries whose key has the prefix.
func (t Map[V]) All(prefix string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for k, v := range t.From(prefix) {
			if !strings.HasPrefix(k, prefix) || !yield(k, v) {
				return
			}
		}
	}
}

// Values is All without the keys.
func (t Map[V]) Values(prefix string) iter.Seq[V] {
	return func(yield func(V) bool) {
		for _, v := range t.All(prefix) {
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
