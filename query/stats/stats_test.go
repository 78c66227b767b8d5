package stats

import (
	"reflect"
	"testing"
)

// counters returns the additive fields of a Leaf by name. Reflection includes fields added later.
func counters(l *Leaf) map[string]reflect.Value {
	out := map[string]reflect.Value{}
	for _, v := range []reflect.Value{reflect.ValueOf(l).Elem(), reflect.ValueOf(&l.Remote).Elem()} {
		for i := range v.NumField() {
			if v.Field(i).CanInt() {
				out[v.Type().Name()+"."+v.Type().Field(i).Name] = v.Field(i)
			}
		}
	}
	delete(out, "Leaf.MinConsumingFreshnessMillis")
	return out
}

func TestMergeAddsEveryCounter(t *testing.T) {
	for name := range counters(&Leaf{}) {
		var got, part, want Leaf
		counters(&got)[name].SetInt(2)
		counters(&part)[name].SetInt(3)
		counters(&want)[name].SetInt(5)
		if got.Merge(&part); !reflect.DeepEqual(got, want) {
			t.Errorf("merging %s: got %+v, want %+v", name, got, want)
		}
	}
}

func TestMergeKeepsOldestFreshness(t *testing.T) {
	var total Leaf
	for _, millis := range []int64{0, 20, 10, 0, 30} { // 0 means no consuming segments
		total.Merge(&Leaf{MinConsumingFreshnessMillis: millis})
	}
	if got := total.MinConsumingFreshnessMillis; got != 10 {
		t.Errorf("freshness = %d, want 10", got)
	}
}

func TestMergeAppendsSegmentTraces(t *testing.T) {
	total := Leaf{Segments: []Segment{{Name: "a"}}}
	total.Merge(&Leaf{Segments: []Segment{{Name: "b"}}})
	if want := []Segment{{Name: "a"}, {Name: "b"}}; !reflect.DeepEqual(total.Segments, want) {
		t.Errorf("got %v, want %v", total.Segments, want)
	}
}

func TestRemoteStringRoundsUp(t *testing.T) {
	got := Remote{Segments: 3, Requests: 4, Bytes: 1025, DiskBytes: 1024}.String()
	if want := "3 segments, 4 requests, 2 kB fetched; cache hits: 1 kB from disk, 0 kB from memory"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
