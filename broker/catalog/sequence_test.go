package catalog

import (
	"fmt"
	"math"
	"testing"
)

func TestSequenceValues(t *testing.T) {
	f := func(seq Sequence, want string) {
		t.Helper()
		got := ""
		for n := range uint64(6) {
			v, ok := seq.Value(n)
			if !ok {
				got += " end"
				break
			}
			got += fmt.Sprint(" ", v)
		}
		if got != want {
			t.Errorf("%+v:%s, want%s", seq, got, want)
		}
	}
	f(Sequence{Increment: 1, Min: 1, Max: math.MaxInt64, Last: 1}, " 1 2 3 4 5 6")
	f(Sequence{Increment: 1, Min: 1, Max: math.MaxInt64, Last: 7, Called: true}, " 8 9 10 11 12 13")
	f(Sequence{Increment: 2, Min: 1, Max: 6, Last: 1}, " 1 3 5 end")
	f(Sequence{Increment: 2, Min: 1, Max: 6, Last: 3, Cycle: true}, " 3 5 1 3 5 1")
	f(Sequence{Increment: -3, Min: -5, Max: 4, Last: 4, Cycle: true}, " 4 1 -2 -5 4 1")
	f(Sequence{Increment: 1, Min: 1, Max: math.MaxInt64, Last: math.MaxInt64}, " 9223372036854775807 end")
	f(Sequence{Increment: 1, Min: math.MinInt64, Max: math.MaxInt64, Last: math.MaxInt64, Cycle: true},
		" 9223372036854775807 -9223372036854775808 -9223372036854775807 -9223372036854775806 -9223372036854775805 -9223372036854775804")
	if last, called := (&Sequence{Increment: 1, Min: 1, Max: 9, Last: 1}).LastOf(20); last != 9 || !called {
		t.Errorf("last_value of an exhausted sequence = %d, want 9", last)
	}
}
