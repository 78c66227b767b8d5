package schema

import (
	"testing"
)

func TestCheckHistory(t *testing.T) {
	f := func(was, is Type, now string, ok bool) {
		t.Helper()
		old, next := &Schema{Fields: []Field{{Name: "k", Type: was}, {Name: "v", Type: Int32}}},
			&Schema{Fields: []Field{{Name: "key", Type: is}, {Name: now, Type: Int64}}}
		cfg := &Temporal{Key: []string{"key"}}
		if err := cfg.CheckHistory(old, next, map[string]string{"k": "key"}); (err == nil) != ok {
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

	old, next := &Schema{Fields: []Field{{Name: "k", Type: Int32}, {Name: "since", Type: Date}}},
		&Schema{Fields: []Field{{Name: "k", Type: Int32}, {Name: "since", Type: Date}}}
	cfg := &Temporal{Key: []string{"k"}, ValidFrom: "since"}
	if err := cfg.CheckHistory(old, next, map[string]string{"other": "since"}); err == nil {
		t.Error("another column takes the place of valid time")
	}
}

func TestTemporalRenamedSwap(t *testing.T) {
	old := &Temporal{ValidFrom: "a", ValidTo: "b"}
	if got := old.Renamed(map[string]string{"a": "b", "b": "a"}); got.ValidFrom != "b" || got.ValidTo != "a" {
		t.Errorf("valid time is [%s, %s), want [b, a)", got.ValidFrom, got.ValidTo)
	}
}
