package segstore

import "testing"

func TestMemoryThresholds(t *testing.T) {
	m := &Memory{}
	m.Limit.Store(1000)
	f := func(held, pending int64, seals, over bool) {
		t.Helper()
		m.Held.Store(held)
		m.Pending.Store(pending)
		if m.ShouldSeal() != seals || m.OverHardLimit() != over {
			t.Errorf("held %d, pending %d: seals %v, over %v", held, pending, m.ShouldSeal(), m.OverHardLimit())
		}
	}
	f(1000, 0, false, false)
	f(1001, 0, true, false)
	f(1250, 0, true, false)
	f(1251, 0, true, true)
	f(1251, 800, false, true) // no early seal, because pending builds will free most of the memory
	m.Keys.Store(600)
	f(400, 0, false, false)
	f(401, 0, true, false)
	f(501, 0, true, true)
	m.Keys.Store(1 << 40) // a quarter of the limit stays reserved for segments
	f(250, 0, false, false)
	f(251, 0, true, false)
}

func TestLightOwnersDoNotPause(t *testing.T) {
	var m Memory
	m.Limit.Store(800)
	m.add("light", 100)
	m.add("heavy", 1000)
	if m.MustPause("light") || !m.MustPause("heavy") {
		t.Errorf("the light owner pauses: %v; the heavy one: %v", m.MustPause("light"), m.MustPause("heavy"))
	}
	if m.add("heavy", 1000); !m.MustPause("light") {
		t.Error("the overdraft has no limit")
	}
	if m.add("tiny", 1); m.MustPause("tiny") {
		t.Error("an owner who holds almost nothing pauses")
	}
}
