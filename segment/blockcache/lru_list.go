package blockcache

// list is an intrusive doubly linked LRU list, most recent first. The zero value is empty.
type list[T any] struct{ root link[T] }

// link is the list node embedded in an element.
type link[T any] struct {
	prev, next *link[T]
	of         *T
}

// push inserts an unlinked element at the front.
func (l *list[T]) push(lk *link[T], of *T) {
	if l.root.next == nil {
		l.root.prev, l.root.next = &l.root, &l.root
	}
	lk.prev, lk.next, lk.of = &l.root, l.root.next, of
	lk.prev.next, lk.next.prev = lk, lk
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
	for lk := l.root.next; lk != nil && lk != &l.root; {
		next := lk.next
		if !yield(lk.of) {
			return
		}
		lk = next
	}
}

func (lk *link[T]) listed() bool { return lk.next != nil }

// remove unlinks lk if it is in a list.
func (lk *link[T]) remove() {
	if lk.listed() {
		lk.prev.next, lk.next.prev = lk.next, lk.prev
		lk.prev, lk.next = nil, nil
	}
}
