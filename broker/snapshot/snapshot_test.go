package snapshot

import (
	"encoding/base64"
	"reflect"
	"testing"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

func sample() *Snapshot {
	at := int64(-5)
	return New("c",
		Table{ID: 3, Index: 900, Ends: []End{{0, 17}, {4, 0}, {1_000_000, 1 << 40}}},
		Table{ID: 8, Index: 901, Boundary: &at},
	)
}

func TestIdentifierRoundTrip(t *testing.T) {
	want := sample()
	got, err := Parse(want.String())
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("%+v, %v", got, err)
	}
	if got.Of(3) == nil || got.Of(4) != nil || got.Of(8).Index != 901 {
		t.Errorf("tables are not found: %+v", got)
	}
	if got.Check("c") != nil || sqlerr.Code(got.Check("d")) != sqlerr.InvalidParameter {
		t.Errorf("the cluster: %v, %v", got.Check("c"), got.Check("d"))
	}
}

// TestCorruptIdentifiers corrupts and truncates an identifier at every position.
func TestCorruptIdentifiers(t *testing.T) {
	raw, _ := base64.RawURLEncoding.DecodeString(sample().String())
	f := func(b []byte) {
		t.Helper()
		if _, err := Parse(base64.RawURLEncoding.EncodeToString(b)); sqlerr.Code(err) != sqlerr.InvalidParameter {
			t.Errorf("%x: %v", b, err)
		}
	}
	for i := range raw {
		f(raw[:i])
		other := append([]byte(nil), raw...)
		other[i] ^= 0x10
		f(other)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(sample().String())
	f.Fuzz(func(t *testing.T, name string) {
		if s, err := Parse(name); err == nil && s.String() != name {
			t.Errorf("%q is read as %q", name, s)
		}
	})
}
