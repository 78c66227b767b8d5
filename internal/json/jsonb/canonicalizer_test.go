package jsonb

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func randomText(rng *rand.Rand, depth int) string {
	pick := func(s ...string) string { return s[rng.IntN(len(s))] }
	space := func() string { return pick("", "", " ", "\n\t\r") }
	var parts []string
	switch kind := rng.IntN(5); {
	case kind < 2 && depth < 4:
		for range rng.IntN(5) + 30*(rng.IntN(50)/49) {
			key := pick("a", "b", "", "ab", "a!", "é", "zz", "a long key", "a long kez", pick("c", "d", `\u0061`, `\n`, `\u00e9`, `\"`, `\\`, `\u001f`))
			parts = append(parts, space()+`"`+key+`"`+space()+":"+space()+randomText(rng, depth+1)+space())
		}
		return "{" + strings.Join(parts, ",") + space() + "}"
	case kind == 2 && depth < 4:
		for range rng.IntN(3) {
			parts = append(parts, space()+randomText(rng, depth+1)+space())
		}
		return "[" + strings.Join(parts, ",") + space() + "]"
	case kind == 3:
		for range rng.IntN(5) {
			parts = append(parts, pick("x", "abcdefg", "é", "語", "\x7f", "#!] ", `\"`, `\\`, `\/`, `\b`, `\u000A`, `\u001F`, `\u0022`, `\u00e9`,
				`\ud83d\ude00`, pick(`\u0000`, `\ud83d`, `\ude00`, `\ufffd`, "\xff", "\xa2")))
		}
		return `"` + strings.Join(parts, "") + `"`
	}
	return pick("true", "false", "null", "0", "-0", "-0.00", "0.0", "1.0", "-0.010", "1e2",
		"1.50E-3", pick("1e+99999", "1e-99999"), "-17", strings.Repeat("9", 50))
}

func TestCanonicalMatchesDecodedTree(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		doc := []byte(randomText(rng, 0))
		switch at := rng.IntN(len(doc)); rng.IntN(6) {
		case 0:
			const noise = "{}[],:\"\\0-.e \x00\x1f"
			doc[at] = noise[rng.IntN(len(noise))]
		case 1:
			doc = doc[:at]
		case 2:
			doc = append(doc[:at], doc[at+1:]...)
		}
		want := []byte("prefix")
		tree, wantErr := Decode(doc)
		if wantErr == nil {
			want = Append(want, tree)
		}
		if got, err := AppendCanonical([]byte("prefix"), doc); string(got) != string(want) || (err == nil) != (wantErr == nil) {
			t.Fatalf("%q: got %q, %v; want %q, %v", doc, got, err, want, wantErr)
		}
		if wantErr = cmp.Or(wantErr, Check(doc)); wantErr != nil {
			want = []byte("prefix")
		}
		if got, err := new(Parser).Append([]byte("prefix"), doc); string(got) != string(want) || !errors.Is(err, wantErr) {
			t.Fatalf("Parser: %q: got %q, %v; want %q, %v", doc, got, err, want, wantErr)
		}
	}
}

func TestLargeObjectsMatchDecodedTree(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var object func(depth int) string
	object = func(depth int) string {
		parts, keys := make([]string, rng.IntN(5*manyMembers)), 1<<rng.IntN(14)
		for i := range parts {
			value := fmt.Sprint(i)
			if depth > 0 && rng.IntN(len(parts)) < 2 {
				value = object(depth - 1)
			}
			parts[i] = fmt.Sprintf(`"%s%d":%s`, []string{"a", `\u0061`}[rng.IntN(2)], rng.IntN(keys), value)
		}
		return "{" + strings.Join(parts, ",") + "}"
	}
	for range testutil.Scale(3, 20) {
		doc := []byte(object(2))
		tree, err := Decode(doc)
		if got, end := new(Parser).AppendPrefix(nil, doc, maxFastDepth); err != nil || end != len(doc) || string(got) != string(Append(nil, tree)) {
			t.Fatalf("%.200s: got %.200s, %v", doc, got, err)
		}
	}
}

func TestDuplicateKeysTakeLittleMemory(t *testing.T) {
	const depth = 20
	doc := []byte(strings.Repeat("{"+strings.Repeat(`"":0,`, 50_000)+`"":`, depth) + "1" + strings.Repeat("}", depth))
	out := make([]byte, 0, 2*len(doc))
	before := testutil.AllocatedBytes()
	out, err := AppendCanonical(out, doc)
	if allocated := testutil.AllocatedBytes() - before; err != nil || len(out) != 6*depth+1 || allocated > int64(len(doc)) {
		t.Errorf("got %.200s, %v, and allocated %d bytes for a document of %d", out, err, allocated, len(doc))
	}
}

func TestParserReportsMemoryShortage(t *testing.T) {
	p := Parser{Memory: resource.NewAccount(1000), MaxSlowBytes: 1000}
	doc := "{" + strings.Repeat(`"b":0,"a":0,`, manyMembers) + `"c":0}`
	if _, err := p.Append(nil, []byte(doc)); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("got %v, want a memory error", err)
	}
	if _, err := p.Append(nil, []byte("{")); !errors.Is(err, errTrailing) {
		t.Errorf("the next document: got %v, want a syntax error", err)
	}
}

func TestNumberAgreesWithNumeric(t *testing.T) {
	for _, sign := range []string{"", "-"} {
		for _, mantissa := range []string{"0", "0.00", "7", "120", "0.012", "12.50", "100.001"} {
			for _, exponent := range []string{"", "e0", "E1", "e+2", "e-1", "e-3", "e007", "e-900", "e900"} {
				text := sign + mantissa + exponent
				want, err := column.ParseNumeric(text)
				if got := number(json.Number(text)); err != nil || got != want.String() {
					t.Errorf("%s: got %s, want %s (%v)", text, got, want, err)
				}
			}
		}
	}
	for _, text := range []string{"1e1001", "1e-1001", "1e99999999999"} {
		if got := number(json.Number(text)); got != text {
			t.Errorf("%s was expanded to %d bytes", text, len(got))
		}
	}
}
