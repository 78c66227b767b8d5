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

func anyPartition(uint32) bool { return true }

func TestIdentifierRoundTrip(t *testing.T) {
	got, err := Parse(sample().String())
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range sample().Tables {
		if table := got.Table(want.ID, anyPartition); !reflect.DeepEqual(table, &want) {
			t.Errorf("got %+v, want %+v", table, want)
		}
	}
	if got.Table(4, anyPartition) != nil || got.Index() != 901 {
		t.Errorf("got an entry for table 4, or the index %d instead of 901", got.Index())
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

// A caller keeps at most one end position for each partition that exists.
func TestForgedPartitionsAreNotKept(t *testing.T) {
	id, err := Parse(sample().String())
	if err != nil {
		t.Fatal(err)
	}
	if got := id.Table(3, func(partition uint32) bool { return partition == 4 }).Ends; !reflect.DeepEqual(got, []End{{4, 0}}) {
		t.Errorf("got %v, want only partition 4", got)
	}
	for _, ends := range [][]End{{{4, 0}, {4, 1}}, {{4, 0}, {5, 0}, {4, 1}}} {
		if _, err := Parse(New("c", Table{ID: 3, Ends: ends}).String()); sqlerr.Code(err) != sqlerr.InvalidParameter {
			t.Errorf("%v: got %v, want SQLSTATE 22023", ends, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(sample().String())
	f.Fuzz(func(t *testing.T, name string) {
		id, err := Parse(name)
		if err != nil {
			return
		}
		if table := id.Table(3, anyPartition); table != nil && table.Index > id.Index() {
			t.Errorf("%q has the index %d, but a table at %d", name, id.Index(), table.Index)
		}
	})
}
