package iceberg

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand"
	"reflect"
	"testing"
)

var (
	sampleKinds = []string{`"boolean"`, `"string"`, avroDate, identityKinds["timestamptz"]}
	// The first two field names collide once avroName has escaped the space as _x20.
	sampleSpec = &partitionSpec{Fields: []partitionField{{Name: "a b"}, {Name: "a_x20b"}, {Name: "c"}, {Name: "d"}}}
)

// sampleEntries returns entries with NULL, zero and empty values in the optional fields.
func sampleEntries(seed int64, n int) (list []*entry) {
	r := rand.New(rand.NewSource(seed))
	number := func() int64 { return int64(r.Uint64()) >> r.Intn(80) }
	text := func() string { return "a\xff\x00"[:r.Intn(4)] }
	counts := func() map[int32]int64 { return []map[int32]int64{nil, {}, {7: number(), 1: number()}}[r.Intn(3)] }
	bounds := func() map[int32][]byte { return []map[int32][]byte{nil, {}, {2: []byte(text())}}[r.Intn(3)] }
	for range n {
		e := &entry{status: r.Int63n(3), snapshot: number(), file: &dataFile{
			path: text(), partition: []any{r.Intn(2) == 0, text(), number() >> 32, number()}, rows: number(), bytes: number(),
			sizes: counts(), values: counts(), nulls: counts(), lower: bounds(), upper: bounds(), sort: r.Int31n(2),
		}}
		if e.file.partition[r.Intn(4)] = nil; e.status != fileAdded {
			e.sequence = number()
		}
		list = append(list, e)
	}
	return list
}

func TestManifestEncoding(t *testing.T) {
	want := sampleEntries(1, 30)
	data, m, err := manifestFile(&tableSchema{}, sampleSpec, sampleKinds, want)
	if err != nil {
		t.Fatal(err)
	}
	if sum := fmt.Sprintf("%.8x", sha256.Sum256(data)); sum != "5dfa73d8d094187a" {
		t.Errorf("the stored bytes changed: hash %s", sum)
	}
	var got []*entry
	schema, codec := schemaOf(sampleSpec, sampleKinds), entryCodec(sampleKinds)
	add := func(r *entryRecord) { got = append(got, r.entry(&m)) }
	if err := readAvro(data, schema, codec, add); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("the entries differ after a round trip; error: %v", err)
	}
	if err := readAvro(data, listSchema, codec, add); !errors.Is(err, errForeign) {
		t.Errorf("another schema: %v", err)
	}
	data[len(data)-1]++ // corrupt the trailing sync marker
	for _, n := range []int{10, len(data) - 20, len(data)} {
		if err := readAvro(data[:n], schema, codec, add); err == nil || errors.Is(err, errForeign) {
			t.Errorf("corrupt file of %d bytes: %v", n, err)
		}
	}
}
