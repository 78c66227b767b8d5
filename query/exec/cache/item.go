package cache

import "time"

// Item is the handle of a cached entry. The owner stores it with the entry.
type Item struct {
	kind    Kind
	size    int64
	evicted func()
	// removed is true once the item has been evicted or removed. Put then ignores it.
	removed    bool
	list       *list // the LRU list that contains the item; nil if it is not cached
	prev, next *Item
	pushed     time.Time // when the item was last moved to the front of a list
}

// NewItem returns an item that is not yet cached. The evicted callback must drop the owner's entry.
// It may run after the entry was replaced, and must not take a lock that is held while calling Put.
func NewItem(k Kind, evicted func()) *Item { return &Item{kind: k, evicted: evicted} }

// list is a doubly linked LRU list with the most recently used item at the front.
type list struct {
	bytes       int64
	front, back *Item
}

func (l *list) push(x *Item) {
	x.list, x.prev, x.next, x.pushed = l, nil, l.front, time.Now()
	if l.front != nil {
		l.front.prev = x
	} else {
		l.back = x
	}
	l.front = x
	l.bytes += x.size
}

func (l *list) drop(x *Item) {
	if x.prev != nil {
		x.prev.next = x.next
	} else {
		l.front = x.next
	}
	if x.next != nil {
		x.next.prev = x.prev
	} else {
		l.back = x.prev
	}
	x.list, x.prev, x.next = nil, nil, nil
	l.bytes -= x.size
}
