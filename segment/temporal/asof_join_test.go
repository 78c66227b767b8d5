package temporal

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment/temporal/temporaltest"
)

// probeCase is a probe row with the model's expected match.
type probeCase struct {
	key    int
	day    int64
	commit uint64
	want   row
}

// randomProbes generates probes at commit or, if each is true, at a random commit per row.
func (h *history) randomProbes(r *rand.Rand, commit uint64, each bool) ([]probeCase, *Probes) {
	date := h.def.Schema.Fields[2].Type
	out, list := &Probes{N: 1 + r.IntN(20), At: column.New(date, 0), Key: []*column.Vector{column.New(schema.Int64, 0)}}, []probeCase(nil)
	if h.pair {
		out.Key = append(out.Key, column.New(schema.Text, 0))
	}
	for i := range out.N {
		x := probeCase{key: r.IntN(h.keys + 1), day: r.Int64N(temporaltest.Days + 1), commit: commit, want: row{event: -1}}
		if each {
			x.commit = r.Uint64N(uint64(len(h.Commits) + 1))
			out.Seen, out.Of = append(out.Seen, h.seen(x.commit)), append(out.Of, uint32(i))
		}
		for _, is := range h.True(x.commit, h.keys, x.day, x.day+1) {
			if h.Events[is.Event].Key == x.key {
				x.want = row{event: is.Event, from: is.From, to: is.To}
			}
		}
		list = append(list, x)
		key := x.key
		if h.pair {
			key /= 2
			out.Key[1].AppendString([]string{"bid", "ask"}[x.key%2])
		}
		out.Key[0].Append(column.IntValue(schema.Int64, int64(key)))
		out.At.Append(column.IntValue(date, x.day))
	}
	return list, out
}

// checkLookUp compares the results of LookUp (the ASOF JOIN) for random probe rows with the
// reference model.
func (h *history) checkLookUp(t *testing.T, r *rand.Rand, commit uint64) {
	t.Helper()
	for _, each := range []bool{false, true} {
		for _, clip := range []bool{false, true} {
			list, looks := h.randomProbes(r, commit, each)
			q := &Query{Seen: h.seen(commit), Valid: Always, Extra: []Extra{{ProbeIndex, schema.Int32}}}
			if each {
				q.Seen = []Rows{{0, uint64(len(h.Events))}}
			}
			if clip {
				date := h.def.Schema.Fields[2].Type
				q.Clip, q.Extra = true, append(q.Extra, Extra{ValidFrom, date}, Extra{ValidTo, date})
			}
			got := h.lookUp(t, q, looks, clip)
			if got == nil {
				return
			}
			for i, x := range list {
				if want := x.want; !clip && got[i].event != want.event || clip && got[i] != want {
					t.Errorf("commit %d, each %v, clip %v: day %d of key %d is %v, want %v", x.commit, each, clip, x.day, x.key, got[i], want)
				}
			}
		}
	}
}

// lookUp returns the match of each probe, or nil if LookUp declines the query.
func (h *history) lookUp(t *testing.T, q *Query, looks *Probes, clip bool) []row {
	t.Helper()
	q.UnderPressure = alwaysSpill
	segs, ok, err := h.table.LookUp(h.segs, q, looks)
	if err != nil {
		t.Fatal(err)
	}
	if !ok {
		if !h.Forward {
			t.Error("LookUp declined a table with periods")
		}
		return nil
	}
	out := slices.Repeat([]row{{event: -1}}, looks.N)
	for _, seg := range segs {
		read := func(id uint32) []int64 {
			v, c, vals := &column.Vector{}, must(seg.Column(id)), make([]int64, seg.NumDocs())
			if err := c.Read(0, len(vals), v); err != nil {
				t.Fatal(err)
			}
			checkColumn(t, seg, c, v.Flatten())
			for i := range vals {
				vals[i] = numberAt(v.Flatten(), i)
			}
			return vals
		}
		event, asker := read(colEvent), read(ProbeIndex.ID())
		from, to := make([]int64, len(event)), make([]int64, len(event))
		if clip {
			if from, to = read(ValidFrom.ID()), read(ValidTo.ID()); !slices.Equal(from, read(colFrom)) || !slices.Equal(to, read(colTo)) {
				t.Error("the columns of valid time differ from the extra ones")
			}
		}
		for i, a := range asker {
			if out[a].event >= 0 {
				t.Errorf("probe row %d has two matches", a)
			}
			out[a] = row{event: int(event[i]), from: from[i], to: to[i]}
		}
	}
	return out
}

func must[T any](x T, err error) T {
	if err != nil {
		panic(fmt.Sprint("unexpected: ", err))
	}
	return x
}
