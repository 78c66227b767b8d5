package temporal

// cover is the interval set covered by the newer events of a key, as sorted disjoint spans. A
// single span is stored inline because the events of most keys are contiguous.
type cover struct {
	// one holds the span if the set has exactly one. It is empty if the set is empty or has moved
	// to more.
	one  Span
	more spanBuffer
	// last is the index of the most recently changed span. The next search tries it first, because
	// events tend to arrive in time order.
	last int
}

// take adds s to the cover and appends to dst the parts of s that were not covered before.
func (c *cover) take(s Span, dst []Span) []Span {
	if c.more.n > 0 {
		return c.takeMore(s, dst)
	}
	switch o := c.one; {
	case o.From >= o.To:
		c.one = s
		return append(dst, s)
	case s.To == o.From:
		c.one.From = s.From
		return append(dst, s)
	case s.From == o.To:
		c.one.To = s.To
		return append(dst, s)
	case o.From <= s.From && s.To <= o.To:
		return dst
	}
	c.more.replace(0, 0, c.one)
	c.one = Span{}
	return c.takeMore(s, dst)
}

func (c *cover) takeMore(s Span, dst []Span) []Span {
	// Find the spans [lo, hi) that overlap or are adjacent to s.
	lo := c.find(s.From)
	hi, at, whole := lo, s.From, s
	for ; hi < c.more.n && c.more.at(hi).From <= s.To; hi++ {
		o := *c.more.at(hi)
		if at < o.From {
			dst = append(dst, Span{at, o.From})
		}
		at = max(at, o.To)
		whole.From, whole.To = min(whole.From, o.From), max(whole.To, o.To)
	}
	if at < s.To {
		dst = append(dst, Span{at, s.To})
	}
	if c.more.replace(lo, hi, whole); c.more.n == 1 {
		c.one = whole
		c.more.clear()
	}
	c.last = lo
	return dst
}

// find returns the index of the first span with To >= from. It tries the hint before binary search
// to avoid cache misses.
func (c *cover) find(from int64) int {
	const near = 3
	if i := c.last; i < c.more.n && c.more.at(i).To >= from {
		for range near {
			if i == 0 || c.more.at(i-1).To < from {
				return i
			}
			i--
		}
	}
	lo, hi := 0, c.more.n
	for lo < hi {
		if mid := int(uint(lo+hi) >> 1); c.more.at(mid).To < from {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo
}
