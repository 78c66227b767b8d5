package regex

import (
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/internal/substring"
)

// FindLeftmostFirst returns the first match as Java and Go choose it, in the format of
// regexp.FindSubmatchIndex, or nil. A long search calls stop periodically and ends with its error.
func (re *Regexp) FindLeftmostFirst(src []byte, stop func() error) ([]int, error) {
	r := run{re: re, src: src, stop: stop}
	return r.firstFrom(0)
}

// AllLeftmostFirst calls f with each match that regexp.FindAllSubmatchIndex would return. It ends
// with the first error of stop or f.
func (re *Regexp) AllLeftmostFirst(src []byte, stop func() error, f func(m []int) error) error {
	r := run{re: re, src: src, stop: stop}
	// Each search can read to the end of src, so finding all matches takes quadratic time.
	n := len(src)
	if re.slow(n) || n*n*re.cost >= maxUncheckedSteps {
		return r.eachFirst(f)
	}
	if !r.tick(n * n * re.cost) {
		return r.err
	}
	for _, m := range re.test.FindAllSubmatchIndex(src, -1) {
		if err := f(m); err != nil {
			return err
		}
	}
	return nil
}

// eachFirst searches for one match at a time. It skips an empty match that directly follows another
// match.
func (r *run) eachFirst(f func(m []int) error) error {
	for from, lastEnd := 0, -1; from <= len(r.src); {
		m, err := r.firstFrom(from)
		if m == nil || err != nil {
			return err
		}
		if m[1] != lastEnd {
			if err := f(m); err != nil {
				return err
			}
		}
		if from, lastEnd = m[1], m[1]; m[0] == m[1] {
			_, n := utf8.DecodeRune(r.src[from:])
			from += max(n, 1)
		}
	}
	return nil
}

// firstFrom returns the leftmost-first match at or after from, or nil.
func (r *run) firstFrom(from int) (m []int, err error) {
	re, extraSlots, slow := r.re.test, 0, r.re.slow(len(r.src)-from)
	switch {
	case r.re.anchored && from > 0:
		// Anchors depend on the previous byte, but package regexp cannot start a search in the
		// middle of a string. Start one byte early instead, with a variant of the pattern that
		// skips that byte.
		if re, err = r.re.resumed(); err != nil {
			return nil, sqlerr.New(sqlerr.InvalidRegexp, "invalid regular expression: %s", message(err))
		}
		from, extraSlots = from-1, 2
	case !r.re.anchored && slow:
		// Skip to the pattern's literal prefix here, because package regexp does not when it
		// searches through an io.RuneReader.
		prefix, _ := re.LiteralPrefix()
		skip := substring.Index(r.src[from:], []byte(prefix))
		if skip < 0 {
			return nil, nil
		}
		from += skip
	}
	if slow {
		m = re.FindReaderSubmatchIndex(&reader{run: r, pos: from})
	} else if r.tick((len(r.src) - from) * r.re.cost) {
		m = re.FindSubmatchIndex(r.src[from:])
	}
	if m == nil || r.err != nil {
		return nil, r.err
	}
	for i := range m {
		if m[i] >= 0 {
			m[i] += from
		}
	}
	return m[extraSlots:], nil
}
