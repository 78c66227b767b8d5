package builtins_test

import (
	"bytes"
	"flag"
	"hash/crc32"
	"runtime"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/plan"
)

var allWideCalls = flag.Bool("wide-all", false, "run every call of TestWideValueInManyRows instead of a sample")

const (
	wideBytes = 8 << 10
	manyRows  = 4096 // 32 MiB if each row gets a copy
	wideLimit = 1 << 20
	// maxLiveBytes allows for results that grow to fn.WideBytes before they are charged.
	maxLiveBytes = wideLimit + 3*fn.WideBytes
)

// TestWideValueInManyRows passes a wide constant to each argument of each function, along with many
// rows of the other arguments, and compares the memory that the call holds with the limit.
func TestWideValueInManyRows(t *testing.T) {
	calls, ran := builtins.ValidCalls(t), 0
	for _, c := range calls {
		if c.Func.Set || len(c.Args) < 2 || !*allWideCalls && crc32.ChecksumIEEE([]byte(c.Name))%testutil.Scale[uint32](16, 4) != 0 {
			continue
		}
		for k := range c.Args {
			wide, ok := widen(c.Args[k])
			// A few rows show whether each result contains a copy at all.
			if !ok || evalWide(t, c, k, wide, 16, func(error) {}) < 8*wideBytes {
				continue
			}
			before := testutil.LiveBytes()
			evalWide(t, c, k, wide, manyRows, func(err error) {
				if live := testutil.LiveBytes() - before; live > maxLiveBytes {
					t.Errorf("%s with wide argument %d holds %s (error: %v)", c.Name, k+1, resource.Bytes(live), err)
				}
			})
			ran++
		}
	}
	if ran == 0 {
		t.Error("no call copied its wide argument")
	}
}

// widen returns a value of about wideBytes that resembles v, if its type has such values.
func widen(v column.Value) (column.Value, bool) {
	padding := bytes.Repeat([]byte("a"), wideBytes)
	switch {
	case v.Null:
		return v, false
	case v.Type.List:
		list := column.New(v.Type.Elem(), 0)
		for v.List.N > 0 && list.MemoryBytes() < wideBytes {
			list.AppendAll(v.List)
		}
		v.List = list
	case v.Type == schema.JSON || v.Type == schema.JSONB:
		v.B = slices.Concat([]byte(`{"a": "`), padding, []byte(`"}`))
	case v.Type == schema.Text || v.Type == schema.Bytea:
		v.B = slices.Concat(v.B, padding)
	default:
		return v, false
	}
	return v, true
}

// evalWide evaluates c for n rows, with wide as argument k, and returns the size of the result. It
// calls done while the buffers of the expression are still reachable.
func evalWide(t *testing.T, c builtins.ValidCall, k int, wide column.Value, n int, done func(error)) (size int64) {
	in, call, types := &column.Batch{N: n}, &plan.Call{Fn: c.Func}, []schema.Type(nil)
	for i, a := range c.Args {
		in.Cols, types = append(in.Cols, column.NewConst(a, n).Flatten()), append(types, a.Type)
		call.Args = append(call.Args, &plan.ColRef{Index: i, Typ: a.Type})
	}
	call.Args[k], call.Typ = &plan.Const{Value: wide}, c.Func.ResultType(types)
	p, err := eval.Compile(call, nil)
	if err != nil {
		t.Fatalf("%s: %v", c.Name, err)
	}
	ctx := &fn.Context{Context: t.Context(), Dialect: c.Dialect, Memory: resource.NewAccount(wideLimit)}
	err = safego.Call(func() error {
		v, err := p.Eval(ctx, in, nil)
		if err == nil {
			size = v.MemoryBytes()
		}
		return err
	})
	if sqlerr.Cause(err) != "" {
		t.Errorf("%s with wide argument %d: %s", c.Name, k+1, sqlerr.Cause(err))
	}
	done(err)
	runtime.KeepAlive(p)
	return size
}
