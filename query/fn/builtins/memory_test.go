package builtins

import (
	"bytes"
	"context"
	"errors"
	"hash/crc32"
	"math"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/pinotfn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// hostileRows are strings for which functions such as format or regexp_replace return results far
// larger than their input.
var hostileRows = []string{
	string(bytes.Repeat([]byte("x"), 1<<16)),
	"x",
	"[" + string(bytes.Repeat([]byte("1,"), 1<<16)) + "1]",
	"{" + string(bytes.Repeat([]byte("1,"), 1<<16)) + "1}",
	string(bytes.Repeat([]byte("%1$1000000s"), 1<<12)),
	string(bytes.Repeat([]byte(`\&`), 1<<16)),
	string(bytes.Repeat([]byte(`$0`), 1<<16)),
	",",
}

// hostileValues returns arguments of a type that cause large allocations.
func hostileValues(t schema.Type) []column.Value {
	if t == pgtype.AnyType || t == pgtype.AnyNonArray || t == pgtype.AnyElement {
		t = schema.Text
	}
	if t == pgtype.AnyArray {
		t = schema.Text.AsList()
	}
	switch t.Kind() {
	case schema.KindBytes:
		var out []column.Value
		for _, s := range hostileRows {
			if t.ID == schema.TypeJSONPath { // parsing takes about 1 µs per byte
				s = s[:min(len(s), 1<<10)]
			}
			out = append(out, column.BytesValue(t, []byte(s)))
		}
		return out
	case schema.KindList:
		l := column.New(t.Elem(), 0)
		for range 1 << 14 {
			l.Append(hostileElement(t.Elem()))
		}
		return []column.Value{{Type: t, List: l}}
	case schema.KindInt32:
		return []column.Value{column.IntValue(t, math.MaxInt32), column.IntValue(t, 1<<20), column.IntValue(t, 1)}
	case schema.KindInt64:
		return []column.Value{column.IntValue(t, math.MaxInt64/2), column.IntValue(t, 1)}
	case schema.KindFloat32, schema.KindFloat64:
		return []column.Value{column.FloatValue(t, 1e30)}
	case schema.KindDecimal:
		return []column.Value{{Type: t, D: column.DecimalFromInt64(math.MaxInt64, 0)}, {Type: t, D: column.DecimalFromInt64(1, 18)}}
	case schema.KindInterval:
		return []column.Value{{Type: t, Iv: column.Interval{Micros: 1}}}
	case schema.KindBool:
		return []column.Value{column.BoolValue(true)}
	}
	return nil
}

func hostileElement(t schema.Type) column.Value {
	if t.Kind() == schema.KindBytes {
		return column.BytesValue(t, []byte("12345678"))
	}
	return hostileValues(t)[0]
}

// eachArgs calls f with each hostile value in each position, combined with a large and a small
// value in the next position.
func eachArgs(types []schema.Type, f func(args []column.Value)) {
	lists := make([][]column.Value, len(types))
	for i, t := range types {
		if lists[i] = hostileValues(t); len(lists[i]) == 0 {
			return
		}
	}
	if len(types) == 0 {
		f(nil)
	}
	for k := range lists {
		next := (k + 1) % len(lists)
		for _, v := range lists[k] {
			others := lists[next][:min(len(lists[next]), 2)]
			if next == k {
				others = others[:1]
			}
			for _, w := range others {
				args := make([]column.Value, len(lists))
				for i, l := range lists {
					args[i] = l[0]
				}
				args[next], args[k] = w, v
				f(args)
			}
		}
	}
}

// TestNoFunctionAllocatesBeyondItsLimit calls the registered functions with arguments that would
// produce gigabytes, and checks that the memory limit bounds their allocations.
func TestNoFunctionAllocatesBeyondItsLimit(t *testing.T) {
	if testutil.RaceEnabled {
		t.Skip("the race detector changes how much is allocated")
	}
	const limit = 6 << 20
	const most = 5 * limit
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // GC would take half of the run time
	run := func(f *fn.Func, args []column.Value) {
		account := resource.NewAccount(limit)
		// The timeout only catches hangs. Each call gets its own, because after a shared timeout
		// the remaining calls would allocate nothing and pass trivially.
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
		defer cancel()
		c := &fn.Context{Context: ctx, Memory: account}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := evalOnce(c, f, args)
		runtime.ReadMemStats(&after)
		if n := after.TotalAlloc - before.TotalAlloc; n > most {
			t.Errorf("%s(%s) allocated %s: %v", f.Name, argText(args), resource.Bytes(n), err)
		}
		if ctx.Err() != nil {
			t.Fatalf("%s(%s) does not terminate", f.Name, argText(args))
		}
		if f.Set {
			// The rows of a set are charged provisionally, until the operator that keeps them reserves their size.
			_ = account.Reserve(0)
		}
		if account.Used() != 0 {
			t.Errorf("%s keeps %d bytes of the account", f.Name, account.Used())
		}
		if errors.Is(err, fn.ErrWide) {
			t.Errorf("%s: a single row is too wide", f.Name)
		}
	}
	seen := map[*fn.Func]bool{}
	r := builtinRegistry()
	for _, m := range []map[string][]fn.Overload{r.Base, r.Pinot} {
		for _, list := range m {
			for _, o := range list {
				if seen[o.Func] || o.Func.NeedsSession || o.Func.Name == "pg_sleep" {
					continue
				}
				if sharesImplementation(o.Func) {
					continue
				}
				seen[o.Func] = true
				// Short test runs check only a fixed sample of 1 in 32 functions.
				if crc32.ChecksumIEEE([]byte(o.Func.Name))%testutil.Scale[uint32](32, 1) != 0 {
					continue
				}
				eachArgs(o.Func.Args, func(args []column.Value) { run(o.Func, args) })
			}
		}
	}
}

// sharesImplementation reports whether f is a Pinot variant that shares its code with a tested function.
func sharesImplementation(f *fn.Func) bool {
	name := f.Name
	switch {
	case Exists(name, fn.Postgres):
		return false
	case strings.HasPrefix(name, "jsonextractas"):
		return name != "jsonextractasstringarray" || f.Args[0] != schema.Text
	case strings.HasPrefix(name, "json"):
		return f.Args[0] != schema.Text
	case strings.HasPrefix(name, "array"):
		return strings.HasSuffix(name, "long") || strings.HasSuffix(name, "float") || strings.HasSuffix(name, "double")
	case strings.HasSuffix(name, "mv") || strings.HasSuffix(name, "mvreverse"):
		return name != "todatetimemv" && name != "uniquengramsmv"
	}
	return slices.Contains(f.Args, schema.Timestamp) || pinotfn.IsExtractField(name) && name != "hour"
}

func argText(args []column.Value) string {
	var b bytes.Buffer
	for i, a := range args {
		if i > 0 {
			b.WriteString(", ")
		}
		switch a.Type.Kind() {
		case schema.KindBytes:
			b.WriteString(string(a.B[:min(len(a.B), 12)]))
			if len(a.B) > 12 {
				b.WriteString("…")
			}
		case schema.KindList:
			b.WriteString("list")
		default:
			b.Write(textio.FormatText(nil, &fn.Context{}, column.NewConst(a, 1), 0))
		}
	}
	return b.String()
}

func evalOnce(ctx *fn.Context, f *fn.Func, args []column.Value) error {
	if f.Set {
		_, err := f.EvalSet(ctx, args)
		return err
	}
	vecs := make([]*column.Vector, len(args))
	for i, a := range args {
		vecs[i] = column.New(a.Type, 1)
		vecs[i].Append(a)
	}
	return f.Eval(ctx, vecs, 1, nil, &column.Vector{})
}

// TestOversizedBatchReturnsErrWide checks that oversized batches fail with ErrWide, and single rows do not.
func TestOversizedBatchReturnsErrWide(t *testing.T) {
	f, _, err := Resolve("repeat", []schema.Type{schema.Text, schema.Int32}, fn.Postgres)
	if err != nil {
		t.Fatal(err)
	}
	text, n := column.New(schema.Text, 0), column.New(schema.Int32, 0)
	for range 100 {
		text.AppendString("abc")
		n.Append(column.IntValue(schema.Int32, 1<<20))
	}
	ctx := &fn.Context{Memory: resource.NewAccount(100 << 20)}
	if err := f.Eval(ctx, []*column.Vector{text, n}, 100, nil, &column.Vector{}); !errors.Is(err, fn.ErrWide) {
		t.Errorf("a batch of 300 MB: %v", err)
	}
	out := &column.Vector{}
	if err := f.Eval(ctx, []*column.Vector{text, n}, 1, nil, out); err != nil || len(out.Data) != 3<<20 {
		t.Errorf("one row: %v, %d bytes", err, len(out.Data))
	}
	n.Int32s[0] = 100 << 20
	if err := f.Eval(ctx, []*column.Vector{text, n}, 1, nil, out); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("a value beyond the limit: %v", err)
	}
}
