package sketch

import (
	"errors"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestCPCExceptionsAreLimited(t *testing.T) {
	s := NewCPC(MaxLgK)
	for step := range int64(24) { // moves the window several times
		values := column.New(schema.Int64, 0)
		for i := range (step + 1) * 10_000 {
			values.Append(column.IntValue(schema.Int64, step<<32|i))
			s.Add(values, int(i))
		}
		if _, err := ReadCPC(s.Append(nil)); err != nil {
			t.Fatal(err)
		}
		rows, _ := s.union.GetBitMatrix()
		if _, n := cpcExceptions(rows); n > maxCPCExceptions/2 {
			t.Fatalf("hashed values cause %d exceptions", n)
		}
	}

	rows, _ := s.union.GetBitMatrix() // the union's own matrix
	for i := 0; i < len(rows); i += len(rows) / maxCPCExceptions {
		rows[i] |= 1 << 40
	}
	if err := safego.Call(func() error { s.Estimate(); return nil }); !errors.Is(err, ErrMalformed) {
		t.Errorf("crafted union: got %v", err)
	}
	crafted, _ := s.union.GetResult()
	encoded, err := crafted.ToCompactSlice()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ReadCPC(encoded); !errors.Is(err, ErrMalformed) {
		t.Errorf("crafted sketch: got %v", err)
	}
}
