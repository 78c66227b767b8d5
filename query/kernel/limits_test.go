package kernel

import (
	"bytes"
	"context"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// abortCode returns the SQLSTATE with which f aborts, or "".
func abortCode(f func()) string {
	if err := resource.Abortable(func() error { f(); return nil }); err != nil {
		return sqlerr.Code(err)
	}
	return ""
}

func booleans(n int) column.Value {
	list := column.New(schema.Bool, 0)
	list.Resize(n)
	return column.Value{Type: schema.Bool.AsList(), List: list}
}

func TestLongValuesCheckForCancellation(t *testing.T) {
	for _, x := range []column.Value{column.BytesValue(schema.Text, bytes.Repeat([]byte("x"), 1<<20)), booleans(1 << 20)} {
		ctx, cancel := context.WithCancel(t.Context())
		account := resource.NewPool(1<<30).Open(ctx, 0, func(error) {})
		v := column.NewCharged(account, x.Type, 1)
		v.Append(x)
		cancel()
		for name, f := range map[string]func(){
			"CompareRows":    func() { CompareRows(v, 0, v, 0) },
			"SameKey":        func() { SameKey(v, 0, v, 0) },
			"AppendKey":      func() { AppendKey(nil, v, 0) },
			"AppendOrderKey": func() { AppendOrderKey(nil, v, 0, false, false) },
		} {
			if code := abortCode(f); code != sqlerr.QueryCanceled {
				t.Errorf("%s of %s: got SQLSTATE %q, want %s", name, x.Type, code, sqlerr.QueryCanceled)
			}
		}
		account.Close()
	}
}

func TestKeysOfLongArraysAreCharged(t *testing.T) {
	x := booleans(2 << 20)
	v := column.NewCharged(resource.NewAccount(16<<20), x.Type, 1)
	v.Append(x)
	if code := abortCode(func() { HashRows(make([]uint64, 1), v, 0) }); code != sqlerr.OutOfMemory {
		t.Errorf("got SQLSTATE %q, want %s", code, sqlerr.OutOfMemory)
	}
}

// All size estimates rely on this.
func TestRowsDoNotShareDigits(t *testing.T) {
	const rows = 100
	one := column.New(schema.Numeric, 1)
	one.AppendNumeric(column.Numeric{Coef: column.Pow10(1000)})
	gathered := &column.Vector{}
	Gather(one, make([]uint32, rows), gathered)
	for name, v := range map[string]*column.Vector{"Gather": gathered, "Flatten": column.NewConst(one.Value(0), rows).Flatten()} {
		if len(v.Data) != rows*len(one.Data) || CompareRows(v, rows-1, one, 0) != 0 {
			t.Errorf("%s: got %d bytes for %d rows of %d bytes, and last row %.20s", name, len(v.Data), rows, len(one.Data), v.Numeric(rows-1))
		}
	}
}
