package schema

import (
	"testing"
)

func TestCheckHistory(t *testing.T) {
	f := func(was, is Type, now string, ok bool) {
		t.Helper()
		old, next := &Schema{Fields: []Field{{ID: 1, Name: "k", Type: was}, {ID: 2, Name: "v", Type: Int32}}},
			&Schema{Fields: []Field{{ID: 1, Name: "key", Type: is}, {ID: map[string]uint32{"v": 2, "w": 3}[now], Name: now, Type: Int64}}}
		cfg := &Temporal{Key: []string{"key"}}
		if err := cfg.CheckHistory(old, next); (err == nil) != ok {
			t.Errorf("%s to %s, and v to %s: %v", was, is, now, err)
		}
	}
	f(Int32, Int64, "v", true)
	f(Int32, Int64, "w", true) // the non-key column v may be dropped; it remains in history
	f(Int32, Numeric, "v", false)
	f(Int32, Float64, "v", false)
	f(Int32, Type{ID: TypeNumeric, Precision: 10}, "v", false)
	f(Type{ID: TypeNumeric, Precision: 10, Scale: 2}, Type{ID: TypeNumeric, Precision: 12, Scale: 2}, "v", true)
	f(Type{ID: TypeNumeric, Precision: 10, Scale: 2}, Numeric, "v", false)
	f(Float32, Float64, "v", true)
	f(Symbol, Text, "v", true)
	f(Type{ID: TypeChar, Length: 3}, Type{ID: TypeChar, Length: 5}, "v", false)

	old, next := &Schema{Fields: []Field{{ID: 1, Name: "k", Type: Int32}, {ID: 2, Name: "since", Type: Date}}},
		&Schema{Fields: []Field{{ID: 1, Name: "k", Type: Int32}, {ID: 3, Name: "since", Type: Date}}}
	cfg := &Temporal{Key: []string{"k"}, ValidFrom: "since"}
	if err := cfg.CheckHistory(old, next); err == nil {
		t.Error("another column takes the place of valid time")
	}
}

func TestTemporalRenamedSwap(t *testing.T) {
	old := &Temporal{ValidFrom: "a", ValidTo: "b"}
	if got := old.Renamed(map[string]string{"a": "b", "b": "a"}); got.ValidFrom != "b" || got.ValidTo != "a" {
		t.Errorf("valid time is [%s, %s), want [b, a)", got.ValidFrom, got.ValidTo)
	}
}
