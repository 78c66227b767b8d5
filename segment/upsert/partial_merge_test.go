package upsert

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

// TestMerger merges across batches, within a batch and after a delete.
func TestMerger(t *testing.T) {
	tags := schema.Text.AsList()
	def := &schema.Table{Name: "t", Schema: &schema.Schema{PrimaryKey: []string{"k"}, Fields: []schema.Field{
		{ID: 1, Name: "k", Type: schema.Int64}, {ID: 2, Name: "at", Type: schema.Int64}, {ID: 3, Name: "last", Type: schema.Text},
		{ID: 4, Name: "first", Type: schema.Text}, {ID: 5, Name: "sum", Type: schema.Int32}, {ID: 6, Name: "most", Type: schema.Float64},
		{ID: 7, Name: "tags", Type: tags}, {ID: 8, Name: "gone", Type: schema.Bool}, {ID: 9, Name: "exact", Type: schema.Int64},
	}}, Config: &schema.TableConfig{Upsert: &schema.UpsertConfig{Partial: true, Default: schema.Overwrite, Compare: "at", Deleted: "gone",
		Strategies: map[string]schema.Strategy{
			"first": schema.Ignore,
			"sum":   schema.Increment,
			"most":  schema.Max,
			"tags":  schema.Union,
			"exact": schema.ForceOverwrite,
		}}}}
	add, shows := merging(t, def)
	add("1 1 a x 5 1 ab - 7", "2 1 b - - - - - 7")
	shows("1 1 a x 5 1 ab - 7", "2 1 b - - - - - 7")
	add("1 2 - y 3 0.5 bc - -")
	shows("2 1 b - - - - - 7", "1 2 a x 8 1 abc - -")
	// Several updates of the same key in one batch are merged in order.
	add("1 3 c - 1 2 - - -", "2 2 - y 2147483642 3 z - 1", "1 4 - - 1 - d - 9", "2 3 - - 5 - - - 1")
	shows("1 4 c x 10 2 abcd - 9", "2 3 b y 2147483647 3 z - 1")
	add("1 2 late - 100 - - - -") // out of order, so invisible
	shows("1 4 c x 10 2 abcd - 9", "2 3 b y 2147483647 3 z - 1")
	add("1 5 - - - - - 1 -")
	shows("2 3 b y 2147483647 3 z - 1")
	add("1 6 new - 1 - - - -")
	shows("2 3 b y 2147483647 3 z - 1", "1 6 new - 1 - - - -")
}

// Each producer's rows are ordered by its own comparison column.
func TestMultipleComparisonColumns(t *testing.T) {
	def := &schema.Table{Name: "t", Schema: &schema.Schema{PrimaryKey: []string{"k"}, Fields: []schema.Field{
		{ID: 1, Name: "k", Type: schema.Int64}, {ID: 2, Name: "a", Type: schema.Int64}, {ID: 3, Name: "b", Type: schema.Int64},
		{ID: 4, Name: "x", Type: schema.Text}, {ID: 5, Name: "sum", Type: schema.Int64}, {ID: 6, Name: "gone", Type: schema.Bool},
	}}, Config: &schema.TableConfig{Upsert: &schema.UpsertConfig{Partial: true, Default: schema.Overwrite, Comparisons: []string{"a", "b"}, Deleted: "gone",
		Strategies: map[string]schema.Strategy{"sum": schema.Increment}}}}
	add, shows := merging(t, def)
	add("1 5 - x 1 -", "1 - 90 - 2 -") // two updates of one key in the same batch
	shows("1 5 90 x 3 -")
	add("1 4 - late 100 -") // out of order by column a (4 < 5), whatever column b holds
	shows("1 5 90 x 3 -")
	add("1 6 - y 1 -", "1 5 - late 100 -", "1 - 91 z 1 -", "1 - - late 100 -")
	shows("1 6 91 z 5 -")
	add("1 7 - - - 1")
	shows()
	add("1 6 - late 1 -", "1 8 - new 1 -")
	shows("1 8 - new 1 -")

	def.Config.Upsert = &schema.UpsertConfig{Comparisons: []string{"a", "b"}}
	add, shows = merging(t, def)
	add("1 5 - x 1 -", "1 - 90 - 2 -")
	shows("1 5 90 - 2 -")
	add("1 - 89 late 1 -")
	shows("1 5 90 - 2 -")
	add("1 6 - y - -")
	shows("1 6 90 y - -")
}

// merging returns one function that merges and appends rows, and one that checks the visible rows.
func merging(t *testing.T, def *schema.Table, prepare ...func(*Merger)) (add, shows func(rows ...string)) {
	t.Helper()
	live, err := mutable.New(mutable.Config{Name: "s", Table: def})
	if err != nil {
		t.Fatal(err)
	}
	x := New(*RuleOf(def), 0, func(uint64) segment.Segment { return live.Snapshot() }, nil)
	t.Cleanup(x.Close)
	m := NewMerger(def)
	for _, f := range prepare {
		f(m)
	}
	// Cells are separated by spaces, - is NULL, and each letter of a list is an element.
	add = func(rows ...string) {
		t.Helper()
		b := column.Batch{N: len(rows)}
		for i := range def.Schema.Fields {
			f := &def.Schema.Fields[i]
			v := column.New(f.Type, len(rows))
			for _, row := range rows {
				v.Append(cellOf(t, f.Type, strings.Fields(row)[i]))
			}
			b.Cols = append(b.Cols, v)
		}
		b, err := m.Merge(x, b)
		if err != nil {
			t.Fatal(err)
		}
		if err := live.Append(&b); err != nil {
			t.Fatal(err)
		}
		if err := live.Commit(mutable.Commit{}); err != nil {
			t.Fatal(err)
		}
		if err := x.IndexRows(live.Snapshot(), time.Now()); err != nil {
			t.Fatal(err)
		}
	}
	shows = func(want ...string) {
		t.Helper()
		view := live.Snapshot()
		seen, err := x.Visible(view, x.Next())
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for doc := range view.NumDocs() {
			if docs := segment.VisibleDocs(seen); docs != nil && !docs.Contains(doc) {
				continue
			}
			var cells []string
			for i := range def.Schema.Fields {
				c, err := view.Column(def.Schema.Fields[i].ID)
				if err != nil {
					t.Fatal(err)
				}
				v := column.New(c.Meta().Type, 1)
				if err := c.Read(doc, 1, v); err != nil {
					t.Fatal(err)
				}
				cells = append(cells, textOf(v.Value(0)))
			}
			got = append(got, strings.Join(cells, " "))
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("rows\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
	return add, shows
}

func TestGatherWidensOlderRows(t *testing.T) {
	field := schema.Field{ID: 1, Name: "n", Type: schema.Int32}
	live, err := mutable.New(mutable.Config{Name: "s", Table: &schema.Table{
		Schema: &schema.Schema{Fields: []schema.Field{field}},
		Config: &schema.TableConfig{},
	}})
	if err != nil {
		t.Fatal(err)
	}
	v := column.New(field.Type, 1)
	v.Append(column.IntValue(field.Type, 7))
	if err := errors.Join(live.Append(&column.Batch{N: 1, Cols: []*column.Vector{v}}), live.Commit(mutable.Commit{})); err != nil {
		t.Fatal(err)
	}
	var got column.Vector
	field.Type = schema.Float64
	if n, err := gather(live.Snapshot(), []uint64{0}, field, &got); err != nil || n != 1 || got.Value(0).F != 7 {
		t.Errorf("got %d rows %+v, %v; want the float 7", n, got, err)
	}
}

func cellOf(t *testing.T, typ schema.Type, text string) column.Value {
	if text == "-" {
		return column.NullValue(typ)
	}
	switch typ.Kind() {
	case schema.KindBytes:
		return column.BytesValue(typ, []byte(text))
	case schema.KindList:
		list := column.New(typ.Elem(), len(text))
		for _, c := range text {
			list.AppendString(string(c))
		}
		return column.Value{Type: typ, List: list}
	case schema.KindFloat64:
		var x float64
		if _, err := fmt.Sscan(text, &x); err != nil {
			t.Fatal(err)
		}
		return column.FloatValue(typ, x)
	}
	var x int64
	if _, err := fmt.Sscan(text, &x); err != nil {
		t.Fatal(err)
	}
	return column.IntValue(typ, x)
}

func textOf(v column.Value) string {
	switch {
	case v.Null:
		return "-"
	case v.B != nil:
		return string(v.B)
	case v.List != nil:
		return string(v.List.Data[v.List.Offsets[0]:v.List.Offsets[v.List.N]])
	case v.Type.Kind() == schema.KindFloat64:
		return fmt.Sprint(v.F)
	}
	return fmt.Sprint(v.I)
}

func TestUnionOfUncommittedRowsObeysLimits(t *testing.T) {
	typ, elements := schema.Int64, column.NewConst(column.IntValue(schema.Int64, 1), 100_000).Flatten()
	typ.List = true
	rows := column.NewConst(column.Value{Type: typ, List: elements}, 2)
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	for want, memory := range map[string]*resource.Account{
		sqlerr.OutOfMemory:   resource.NewAccount(4 << 20),
		sqlerr.QueryCanceled: resource.NewPool(1<<30).Open(canceled, 0, func(error) {}),
	} {
		m := Merger{Memory: memory, fields: []schema.Field{{Type: typ}}, strategies: []schema.Strategy{schema.Union}, before: []priorRow{{}, {kind: inBatch}}}
		m.allowance = segment.MaxInheritedBytes
		if err := resource.Abortable(func() error { m.column(0, rows, nil); return nil }); sqlerr.Code(err) != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestValuesAreMergedWithoutTheIndexLock(t *testing.T) {
	def := &schema.Table{Name: "t", Schema: &schema.Schema{PrimaryKey: []string{"k"}, Fields: []schema.Field{
		{ID: 1, Name: "k", Type: schema.Text}, {ID: 2, Name: "s", Type: schema.Text},
	}}, Config: &schema.TableConfig{Upsert: &schema.UpsertConfig{Partial: true, Default: schema.Ignore}}}
	live, err := mutable.New(mutable.Config{Name: "s", Table: def})
	if err != nil {
		t.Fatal(err)
	}
	x, v := New(*RuleOf(def), 0, nil, nil), column.NewConst(column.TextValue("a"), 1).Flatten()
	defer x.Close()
	row, unlocked := column.Batch{N: 1, Cols: []*column.Vector{v, v}}, false
	x.find = func(uint64) segment.Segment {
		if unlocked = x.mu.TryLock(); unlocked {
			x.mu.Unlock()
		}
		return live.Snapshot()
	}
	if err := errors.Join(live.Append(&row), live.Commit(mutable.Commit{}), x.IndexRows(live.Snapshot(), time.Now())); err != nil {
		t.Fatal(err)
	}
	if _, err := NewMerger(def).Merge(x, row); err != nil || !unlocked {
		t.Errorf("got the error %v; the index was unlocked: %t", err, unlocked)
	}
}

// Whether a record inherits too much must not depend on where its previous versions are, or on free memory.
func TestInheritedBytesAreLimited(t *testing.T) {
	const valueBytes = 1 << 20
	const fitting = segment.MaxInheritedBytes / valueBytes
	errRejected := errors.New("the row was replaced with its previous version")
	long, null := column.TextValue(strings.Repeat("x", valueBytes)), column.NullValue(schema.Text)
	longList := column.Value{Type: schema.Text.AsList(), List: column.NewConst(long, 1).Flatten()}
	emptyList := column.Value{Type: longList.Type, List: column.New(schema.Text, 0)}
	for name, c := range map[string]struct {
		how            schema.Strategy
		stored, update column.Value
		keys, rows     int
		want           error
	}{
		"at the limit":  {schema.Overwrite, long, null, 1, fitting, nil},
		"one key":       {schema.Overwrite, long, null, 1, fitting + 1, ErrBatchTooLarge},
		"many rows":     {schema.Ignore, long, column.TextValue("y"), 1, 20_000, ErrBatchTooLarge},
		"many keys":     {schema.Overwrite, long, null, 200, 200, ErrBatchTooLarge},
		"overwritten":   {schema.Overwrite, long, column.TextValue("y"), 200, 200, nil},
		"appended":      {schema.Append, longList, emptyList, 1, 20_000, ErrBatchTooLarge},
		"only one row":  {schema.Overwrite, column.TextValue(strings.Repeat("x", segment.MaxInheritedBytes+1)), null, 1, 1, errRejected},
		"united arrays": {schema.Union, longList, emptyList, 2, 20_000, ErrBatchTooLarge},
	} {
		t.Run(name, func(t *testing.T) {
			def := &schema.Table{Name: "t", Schema: &schema.Schema{PrimaryKey: []string{"k"}, Fields: []schema.Field{
				{ID: 1, Name: "k", Type: schema.Int64}, {ID: 2, Name: "v", Type: c.stored.Type},
			}}, Config: &schema.TableConfig{Upsert: &schema.UpsertConfig{Partial: true, Default: c.how}}}
			live, err := mutable.New(mutable.Config{Name: "s", Table: def})
			if err != nil {
				t.Fatal(err)
			}
			x := New(*RuleOf(def), 0, func(uint64) segment.Segment { return live.Snapshot() }, nil)
			defer x.Close()
			add := func(b *column.Batch, key int, v column.Value) *column.Batch {
				if b == nil {
					b = &column.Batch{Cols: []*column.Vector{column.New(schema.Int64, 0), column.New(v.Type, 0)}}
				}
				b.Cols[0].Append(column.IntValue(schema.Int64, int64(key)))
				b.Cols[1].Append(v)
				b.N++
				return b
			}
			var record *column.Batch
			for i := range c.rows {
				record = add(record, i%c.keys, c.update)
			}
			if c.want == nil && c.keys > 1 { // a NULL makes Merge read the column
				record = add(record, 0, null)
			}
			merge := func(rows *column.Batch) error {
				m := NewMerger(def)
				m.Memory, m.OnOverflow, m.Indivisible = resource.NewAccount(5*segment.MaxInheritedBytes), RejectRow, true
				err := resource.Abortable(func() error { _, err := m.Merge(x, *rows); return err })
				for range m.Overflows() {
					return errRejected
				}
				return err
			}
			if errors.Is(c.want, ErrBatchTooLarge) && c.keys == 1 {
				both := add(nil, 0, c.stored)
				both.Extend(record)
				if err := merge(both); !errors.Is(err, c.want) {
					t.Errorf("with the previous version in the batch: got %v, want %v", err, c.want)
				}
			}
			for key := range c.keys {
				if err := live.Append(add(nil, key, c.stored)); err != nil {
					t.Fatal(err)
				}
			}
			if err := errors.Join(live.Commit(mutable.Commit{}), x.IndexRows(live.Snapshot(), time.Now())); err != nil {
				t.Fatal(err)
			}
			if err := merge(record); !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
		})
	}
}

// Replicas learn of an erasure at different times, so the erasure of another subject must not change the count.
func TestErasureDoesNotChangeInheritedBytes(t *testing.T) {
	const valueBytes = 1 << 20
	def := &schema.Table{Name: "t", Schema: &schema.Schema{PrimaryKey: []string{"k"}, Fields: []schema.Field{
		{ID: 1, Name: "k", Type: schema.Int64}, {ID: 2, Name: "v", Type: schema.Text},
	}}, Config: &schema.TableConfig{Upsert: &schema.UpsertConfig{Partial: true, Default: schema.Overwrite}}}
	x := New(*RuleOf(def), 0, nil, nil)
	defer x.Close()
	for inheriting, want := range map[int]error{segment.MaxInheritedBytes / valueBytes: nil, segment.MaxInheritedBytes/valueBytes + 1: ErrBatchTooLarge} {
		values := column.New(schema.Text, 0)
		values.Append(column.TextValue(strings.Repeat("x", valueBytes)))
		for range inheriting {
			values.AppendNull()
		}
		keys := column.NewConst(column.IntValue(schema.Int64, 1), values.N).Flatten()
		m := NewMerger(def)
		m.OnOverflow = RejectRow
		m.Erased(1, func(column.Value) bool { return false })
		if _, err := m.Merge(x, column.Batch{N: values.N, Cols: []*column.Vector{keys, values}}); !errors.Is(err, want) {
			t.Errorf("%d rows inherit: got %v, want %v", inheriting, err, want)
		}
	}
}
