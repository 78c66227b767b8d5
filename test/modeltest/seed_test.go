package modeltest

// A seed is a stateless source of random choices. Every choice derives its own seed from a label,
// so omitting one choice does not change any other. The shrinker depends on that.
type seed uint64

// nth derives a seed with the finalizer of SplitMix64.
func (s seed) nth(i int) seed {
	x := uint64(s) + uint64(i+1)*0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return seed(x ^ x>>31)
}

func (s seed) derive(label string) seed {
	for _, b := range []byte(label) {
		s = s.nth(int(b))
	}
	return s
}

func (s seed) intn(label string, n int) int { return int(uint64(s.derive(label)) % uint64(n)) }

func (s seed) chance(label string, percent int) bool { return s.intn(label, 100) < percent }

func pick[T any](s seed, label string, options ...T) T { return options[s.intn(label, len(options))] }

// pickColumn chooses among the eligible columns by rendezvous hashing, so the choice stays the same
// if another column is removed. A nil eligible accepts all columns.
func pickColumn(s seed, columns []column, eligible func(column) bool) (best column, ok bool) {
	s = s.derive("column")
	for _, c := range columns {
		if (eligible == nil || eligible(c)) && (!ok || s.nth(c.id) > s.nth(best.id)) {
			best, ok = c, true
		}
	}
	return best, ok
}
