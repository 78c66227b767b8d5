package simd

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// fake returns a kernel with the given timings on a fake clock, and its active level.
func fake(name string, times map[Level]time.Duration) (Kernel, *Level) {
	now, in := time.Duration(0), new(Level)
	k := Kernel{Name: name, Set: func(l Level) { *in = l }, Run: func() { now += times[*in] }}
	k.clock = func() time.Duration { return now }
	for l := range times {
		k.Levels = append(k.Levels, l)
	}
	slices.Sort(k.Levels)
	return k, in
}

func TestTheFastestVersionIsChosen(t *testing.T) {
	f := func(limit, want Level, plain, avx2, avx512 time.Duration) {
		t.Helper()
		k, in := fake("loop", map[Level]time.Duration{Plain: plain, AVX2: avx2, AVX512: avx512})
		if c := k.choose(limit); c.Level != want || *in != want {
			t.Errorf("%d, %d and %d up to %s: %s, in place %s; want %s", plain, avx2, avx512, limit, c.Level, *in, want)
		}
	}
	f(AVX512, AVX512, 900, 300, 200)
	f(AVX512, AVX2, 900, 200, 300)
	f(AVX512, Plain, 200, 8000, 8000)
	f(AVX2, AVX2, 900, 300, 200)
	f(AVX2, Plain, 234, 8000, 10)
	f(Plain, Plain, 900, 300, 200)
	f(AVX512, Plain, 300, 300, 300)
}

func TestSummary(t *testing.T) {
	before := registry
	defer func() { registry = before }()
	f := func(want string, limit Level, kernels ...map[Level]time.Duration) {
		t.Helper()
		registry.kernels, registry.choices = nil, nil
		for i, times := range kernels {
			k, _ := fake(string(rune('a'+i)), times)
			registry.kernels = append(registry.kernels, k)
			registry.choices = append(registry.choices, k.choose(limit))
		}
		if got := Summary(); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
	f("plain", AVX512)
	f("avx2", AVX2, map[Level]time.Duration{Plain: 3, AVX2: 1}, map[Level]time.Duration{Plain: 3})
	f("avx2 except b plain", AVX2, map[Level]time.Duration{Plain: 3, AVX2: 1}, map[Level]time.Duration{Plain: 3, AVX2: 9})
	f("avx2", AVX2, map[Level]time.Duration{Plain: 3, AVX2: 2, AVX512: 1})
	f("plain", Plain, map[Level]time.Duration{Plain: 3, AVX2: 1})
}

func TestParseLimit(t *testing.T) {
	f := func(s string, want Level) {
		t.Helper()
		if l, err := ParseLimit(s); err != nil || l != want {
			t.Errorf("%q: %s, %v", s, l, err)
		}
	}
	f("", Highest())
	f("auto", Highest())
	f("off", Plain)
	for l := AVX2; l <= AVX512; l++ {
		if l <= Highest() {
			f(l.String(), l)
		} else if _, err := ParseLimit(l.String()); err == nil || !strings.Contains(err.Error(), "supports at most") {
			t.Errorf("%s on a processor without it: %v", l, err)
		}
	}
	for _, s := range []string{"on", "AVX2", "avx", "plain"} {
		if _, err := ParseLimit(s); err == nil || !strings.Contains(err.Error(), s) {
			t.Errorf("%q: %v", s, err)
		}
	}
}
