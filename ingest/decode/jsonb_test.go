package decode

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/json/jsonb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestJSONBInput(t *testing.T) {
	field := schema.Field{Name: "j", Type: schema.JSONB}
	nul, tooLarge := "j: "+jsonb.ErrNUL.Error(), "j: "+jsonb.ErrNumberRange.Error()
	records := []string{`{"j":{"a":"\u0000"}}`, `{"j":"\u0000"}`, `{"j":1e131072}`, `{"j":"[1e-16384]"}`, `{"j":[1e2],"ignored":"\u0000"}`}
	expect(t, decodeAll(newJSON(t, Options{}, field), records...), "[100]", "#0 "+nul, "#1 "+nul, "#2 "+tooLarge, "#3 "+tooLarge)
	expect(t, decodeAll(newJSON(t, Options{Lenient: true}, field), records...), "NULL", "NULL", "NULL", "NULL", "[100]")

	f, err := NewFiller(&field, Options{})
	if err != nil {
		t.Fatal(err)
	}
	for i, reason := range []string{f.Text([]byte{0}), f.Untyped([]byte{0}), f.Untyped([]byte("1e131072")), f.Document([]byte(`["\u0000"]`))} {
		if reason == "" || f.Len() > 0 {
			t.Errorf("the filler accepted value %d", i)
		}
	}
}

func TestJSONBExpansionIsBounded(t *testing.T) {
	d := newJSON(t, Options{}, schema.Field{Name: "j", Type: schema.JSONB, Path: "$"})
	half := "[" + strings.Repeat("0e-999,", jsonb.MaxGrowth/1900) + "0]"
	expect(t, decodeAll(d, half+half, "1e5"), "100000", "#0 j: "+jsonb.ErrGrowth.Error())
	if !decodeAll(d, slices.Repeat([]string{half}, 9)...).TooLarge {
		t.Error("the batch was not split")
	}
}

// The single-pass jsonb parser must accept and reject the same records as the general JSON scanner.
func TestJSONBSinglePassMatchesScanner(t *testing.T) {
	field := schema.Field{Name: "j", Type: schema.JSONB, Path: "$"}
	fast := newJSON(t, Options{MaxDepth: 3}, field)
	general := newJSON(t, Options{MaxDepth: 3, UncheckedJSONB: func(*schema.Field) bool { return true }}, field)
	rng := rand.New(rand.NewPCG(1, 2))
	pieces := []string{"", " ", "[]", "{}", "[", "]", "{", "}", ",", ":", `"`, `\`, "0", "-", ".", "e", "\xff", "\n", `\ud83d`}
	for range 20_000 {
		record := `{"b":[1,{"é":2,"\u00e9":-0.5}],"a\n":true,"":[[]]} [null,"\ud83d\ude00"]7`
		for range rng.IntN(3) {
			at := rng.IntN(len(record))
			record = record[:at] + pieces[rng.IntN(len(pieces))] + record[at+rng.IntN(2):]
		}
		if got, want := rows(decodeAll(fast, record)), rows(decodeAll(general, record)); got != want && !strings.Contains(record, `\u0000`) {
			t.Fatalf("%q: got %s, want %s", record, got, want)
		}
	}
}

// A shortage of memory delays a record, so a record that can never get enough would block its partition.
func TestLongJSONBNeedsNoTree(t *testing.T) {
	ctx, cancel := resource.NewPool(4<<20).WithScope(t.Context(), "")
	defer cancel()
	opt := Options{PostgresInput: true, Scope: func() context.Context { return ctx }, UncheckedJSONB: func(*schema.Field) bool { return true }}
	field, long := schema.Field{Name: "j", Type: schema.JSONB, Path: "$"}, `"`+strings.Repeat("x", maxSlowJSONBytes)+`"`
	if out := decodeAll(newJSON(t, opt, field), `{"a":["\u0000",1e131072,`+long+"]}"); out.Rows.N != 1 {
		t.Errorf("a value that fails jsonb.Check: %v", out.Rejected)
	}
	f, err := NewFiller(&field, opt)
	if err != nil {
		t.Fatal(err)
	}
	if reason := f.e.fromCell([]byte(strings.Repeat("[", 300) + long + strings.Repeat("]", 300))); !strings.Contains(reason, "256 levels") || ctx.Err() != nil {
		t.Errorf("a deep value: got %q, and the scope has the error %v", reason, ctx.Err())
	}
}
