package regex

import (
	"io"
	"unicode/utf8"
)

// largeText is the input size in bytes at which a search must be cancelable.
const largeText = 256 << 10

// maxUncheckedSteps bounds the work of a search that cannot be stopped to a few dozen milliseconds. The delays of all
// sessions that share a core add up.
const maxUncheckedSteps = 1 << 21

// stepsPerCancelCheck is the number of steps between calls to run.stop.
const stepsPerCancelCheck = 1 << 16

// run holds the state of one search.
type run struct {
	re     *Regexp
	src    []byte
	m      []int
	stop   func() error
	steps  int
	err    error
	sets   *[2]states // reused by reach, which can run once for each position of src
	useDFA bool
}

// tick counts steps, polls for cancellation and reports whether the search may continue.
func (r *run) tick(steps int) bool {
	if r.steps += steps; r.steps >= stepsPerCancelCheck && r.stop != nil && r.err == nil {
		r.steps = 0
		r.err = r.stop()
	}
	return r.err == nil
}

// span returns the start and end offsets of the first match in r.src[from:], relative to r.src.
// Both are -1 if there is no match.
func (r *run) span(from int) (start, end int) {
	re := r.re
	if r.useDFA {
		if start, end, ok := re.whole().determinize(re).span(r, from); ok {
			return start, end
		}
	}
	if !re.words && (from == 0 || !re.anchored) {
		loc := r.longest(from)
		if loc == nil || r.err != nil {
			return -1, -1
		}
		start, end = loc[0]+from, loc[1]+from
	} else if start, end = r.search(from); start < 0 {
		return -1, -1
	}
	if re.lazy {
		re.whole().reach(r, start, len(r.src), func(at int) bool {
			end = at
			return false
		})
	}
	return start, end
}

// longest finds the leftmost-longest match with Go's engine. Slow searches use a cancelable reader.
func (r *run) longest(from int) []int {
	src := r.src[from:]
	if r.stop == nil || !r.re.slow(len(src)) {
		if !r.tick(len(src) * r.re.cost) {
			return nil
		}
		return r.re.longest.FindIndex(src)
	}
	return r.re.longest.FindReaderIndex(&reader{run: r, pos: from})
}

// reader is an io.RuneReader that returns io.EOF once the search is canceled.
type reader struct {
	run *run
	pos int
}

func (r *reader) ReadRune() (rune, int, error) {
	if r.pos >= len(r.run.src) || !r.run.tick(r.run.re.cost) {
		return 0, 0, io.EOF
	}
	c, n := utf8.DecodeRune(r.run.src[r.pos:])
	r.pos += n
	return c, n, nil
}

// search tries each start offset. It is the fallback for anchors that Go's engine cannot evaluate.
func (r *run) search(from int) (start, end int) {
	p := r.re.whole()
	for start = from; r.tick(1); {
		end = -1
		p.reach(r, start, len(r.src), func(at int) bool {
			end = at
			return true
		})
		if end >= 0 {
			return start, end
		}
		if start >= len(r.src) {
			break
		}
		_, n := utf8.DecodeRune(r.src[start:])
		start += n
	}
	return -1, -1
}
