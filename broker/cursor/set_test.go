package cursor_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/broker/cursor"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/fn"
)

// counter is a Source of the numbers 1 to 5, one per batch.
type counter struct {
	n       int64
	closed  bool
	padding int // the length of a string in the second column
}

func (c *counter) Next() (*column.Batch, error) {
	if c.n++; c.n > 5 {
		return nil, nil
	}
	v := column.New(schema.Int64, 1)
	v.Append(column.IntValue(schema.Int64, c.n))
	padding := column.New(schema.Text, 1)
	padding.AppendString(strings.Repeat("x", c.padding))
	return &column.Batch{N: 1, Cols: []*column.Vector{v, padding}}, nil
}

func (c *counter) Finish() error          { return nil }
func (c *counter) Stats() leaf.Stats      { return leaf.Stats{} }
func (c *counter) Notices() []stmt.Notice { return nil }
func (c *counter) Suspend()               {}
func (c *counter) Resume()                {}
func (c *counter) Close()                 { c.closed = true }

func TestCursorLifetimes(t *testing.T) {
	s := cursor.NewSet(nil, time.Now, nil)
	declare := func(name string, savepoints int, options int32) *counter {
		c := &counter{}
		spec := cursor.Spec{Name: name, Savepoints: savepoints, Start: func() (cursor.Source, *authz.Watch, error) { return c, nil, nil }}
		if err := s.Declare(spec, options, true); err != nil {
			t.Fatal(err)
		}
		return c
	}
	plain, hold, nested := declare("plain", 0, 0), declare("hold", 0, cursor.OptionHold), declare("nested", 1, cursor.OptionHold)
	if s.RollbackTo(0); !nested.closed || plain.closed || hold.closed {
		t.Error("ROLLBACK TO closed the wrong cursors")
	}
	if err := s.PrepareCommit(); err != nil {
		t.Fatal(err)
	}
	s.Committed()
	s.EndTransaction()
	if open := s.List(); len(open) != 1 || open[0].Name != "hold" || !plain.closed || !hold.closed {
		t.Errorf("after COMMIT: cursors %v, queries closed %t and %t", open, plain.closed, hold.closed)
	}
}

func TestStoredResultPages(t *testing.T) {
	r, err := cursor.StoreResult(nil, "id", nil, &counter{}, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	for skip, want := range [][]int64{{1, 2}, {2, 3}, {3, 4}, {4, 5}, {5}, nil} {
		var got []int64
		err := r.Page(nil, int64(skip), 2, func(b *column.Batch) error {
			got = append(got, b.Cols[0].Value(0).I)
			return nil
		})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("skip %d: got %v, %v; want %v", skip, got, err, want)
		}
	}
}

func TestSpooledRowsAreCharged(t *testing.T) {
	const width = 1 << 20
	spill, err := resource.OpenSpill(vfs.NewMem(), "/spill", 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	for limit, fits := range map[int64]bool{2 * width: false, 8 * width: true} {
		memory := resource.NewAccount(limit)
		check := func(what string, err error) {
			t.Helper()
			if fits && err != nil || !fits && sqlerr.Code(err) != sqlerr.OutOfMemory || memory.Used() != 0 {
				t.Errorf("%s with a limit of %d bytes: got %v, and %d bytes remain charged", what, limit, err, memory.Used())
			}
		}
		r, err := cursor.StoreResult(nil, "id", nil, &counter{padding: width}, nil, spill)
		if err != nil {
			t.Fatal(err)
		}
		check("a page", r.Page(memory, 0, 5, func(*column.Batch) error { return nil }))
		r.Close()

		s := cursor.NewSet(spill, time.Now, func() (*fn.Context, func()) { return &fn.Context{Memory: memory}, memory.Close })
		start := func() (cursor.Source, *authz.Watch, error) { return &counter{padding: width}, nil, nil }
		if err := s.Declare(cursor.Spec{Name: "c", Start: start}, cursor.OptionHold, false); err != nil {
			t.Fatal(err)
		}
		var ex stmt.Execution
		s.Find("c").FetchRest(&ex)
		_, err = ex.Rows.Next()
		ex.Rows.Close()
		check("a fetch", err)
		s.Remove("c")
	}
}
