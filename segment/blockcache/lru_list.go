package blockcache

// list is an intrusive doubly linked LRU list, most recent first. The zero value is empty.
type list[T any] struct{ root link[T] }

// link is the list node embedded in an element.
type link[T any] struct {
	prev, next *link[T]
	of         *T
}

// push inserts an unlinked element at the front.
func (l *list[T]) push(k *link[T], of *T) {
	if l.root.next == nil {
		l.root.prev, l.root.next = &l.root, &l.root
	}
	k.prev, k.next, k.of = &l.root, l.root.next, of
	k.prev.next, k.next.prev = k, k
}

// last returns the least recently used element, or nil if the list is empty.
func (l *list[T]) last() *T {
	if l.root.prev == nil {
		return nil
	}
	return l.root.prev.of
}

// all iterates over the elements. The current element may be removed during iteration.
func (l *list[T]) all(yield func(*T) bool) {
	for k := l.root.next; k != nil && k != &l.root; {
		next := k.next
		if !yield(k.of) {
			return
		}
		k = next
	}
}

func (k *link[T]) listed() bool { return k.next != nil }

// remove unlinks k if it is in a list.
func (k *link[T]) remove() {
	if k.listed() {
		k.prev.next, k.next.prev = k.next, k.prev
		k.prev, k.next = nil, nil
	}
}
