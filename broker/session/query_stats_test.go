package session

import (
	"fmt"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/leaf"
)

func TestQueryLogAddsUpByShape(t *testing.T) {
	var l queryLog
	now := time.Unix(1_700_000_000, 0)
	for i := range 100 {
		took := time.Duration(i+1) * time.Millisecond
		st := &leaf.Stats{}
		st.Work, st.PeakBytes, st.EntriesScannedPostFilter = time.Millisecond, int64(i), 10
		l.add(syntax.ShapeOf(fmt.Sprintf("select a from t where b = %d", i)), now, took, 2, st, i == 7)
	}
	l.add(syntax.ShapeOf("select 2"), now, time.Second, 1, &leaf.Stats{}, false)
	got := l.stats()
	if len(got) != 2 || got[0].Shape != "select a from t where b = ?" {
		t.Fatalf("%+v", got)
	}
	q := got[0]
	if q.Calls != 100 || q.Errors != 1 || q.Rows != 200 || q.Values != 1000 || q.Work != 100*time.Millisecond || q.PeakBytes != 99 {
		t.Errorf("%+v", q)
	}
	within := func(name string, got, want time.Duration) {
		if got < want || float64(got) > 1.25*float64(want) {
			t.Errorf("%s is %v, want %v or little more", name, got, want)
		}
	}
	within("p50", q.P50, 50*time.Millisecond)
	within("p99", q.P99, 99*time.Millisecond)
}

func TestQueryLogIsBounded(t *testing.T) {
	var l queryLog
	for i := range 3 * maxFingerprints {
		l.add(fmt.Sprintf("select c%d from t", i), time.Unix(int64(i), 0), time.Millisecond, 0, &leaf.Stats{}, false)
	}
	if n := len(l.stats()); n > maxFingerprints {
		t.Errorf("%d shapes", n)
	}
	l.add("select c1 from t", time.Now(), 0, 0, &leaf.Stats{}, false)
}
