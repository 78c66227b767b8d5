package exchange

import (
	"fmt"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/batchcodec"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
)

// encodingOutlet serializes its batches, as the outlet to another server does.
type encodingOutlet struct{ Outlet }

func (encodingOutlet) Copies() {}

func (o encodingOutlet) Put(r Rows) error {
	raw, err := batchcodec.Encode(r.Batch)
	if err != nil {
		return err
	}
	return o.Outlet.Put(Rows{Encoded: raw, DictionaryOf: r.DictionaryOf})
}

// dictionaryValues makes the dictionary of each receiver span several messages.
const dictionaryValues = 10_000

func keyOfNumber(n int64) string { return fmt.Sprintf("%06d", n) }

// numberedKeys returns rows with the code of a key and its number, which is -1 for NULL, and their dictionary.
func numberedKeys(step int64) (*column.Batch, *column.Vector) {
	codes, numbers, dictionary := column.New(schema.Int32, 0), column.New(schema.Int64, 0), column.New(schema.Text, 0)
	for i := range int64(dictionaryValues) {
		dictionary.AppendBytes([]byte(keyOfNumber(i * step)))
		codes.Append(column.IntValue(schema.Int32, i))
		numbers.Append(column.IntValue(schema.Int64, i*step))
	}
	codes.AppendNull()
	numbers.Append(column.IntValue(schema.Int64, -1))
	return &column.Batch{N: codes.N, Cols: []*column.Vector{codes, numbers}}, dictionary
}

func decoded(dictionary, codes *column.Vector) *column.Vector {
	out := &column.Vector{}
	new(rel.CodeDecoder).Decode(dictionary, codes, out)
	return out
}

// Three senders have different dictionaries, or none, and a fourth has no rows.
func TestDictionariesCrossAnExchange(t *testing.T) {
	key, number := &plan.ColRef{Typ: schema.Text}, &plan.ColRef{Index: 1, Typ: schema.Int64}
	for name, keys := range map[string][]plan.Expr{"divided": {key}, "second key": {number, key}, "no key": {number}} {
		for _, mixed := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", mixed=", mixed), func(t *testing.T) { checkDictionaries(t, keys, mixed) })
		}
	}
}

func checkDictionaries(t *testing.T, keys []plan.Expr, mixed bool) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	spill, err := resource.OpenSpill(vfs.NewMem(), "spill", 1<<30)
	check(err)
	var hub Hub
	var ports []*Port
	memory, ctx := resource.NewAccount(64<<20), &fn.Context{Context: t.Context()}
	check(memory.Reserve(40 << 20)) // makes the ports spill
	send := &plan.Send{Keys: keys, Compared: []int{0}, To: []plan.Receiver{{Stage: "local"}, {Stage: "remote"}}}
	for _, to := range send.To {
		stage, err := hub.Open(ctx, to.Stage, Config{Senders: []int{4}, Memory: memory, Spill: spill})
		check(err)
		defer stage.Close()
		ports = append(ports, stage.Ports[0])
	}
	dial := func(to plan.Receiver, port int) (Outlet, error) {
		out, err := hub.DialLocal(ctx, to.Stage, port, "test")
		if to.Stage == "remote" {
			out = encodingOutlet{out}
		}
		return out, err
	}
	for step := range int64(4) {
		sink, err := NewSink(ctx, []*plan.Send{send}, dial, nil)
		check(err)
		requests := sink.RequestCodes(&plan.Leaf{Output: []plan.Expr{&plan.ColRef{Typ: schema.Text}}})
		b, dictionary := numberedKeys(step)
		if mixed && step == 2 {
			b.Cols[0] = decoded(dictionary, b.Cols[0])
		} else {
			requests[0].Dictionary = dictionary
		}
		if step > 0 {
			check(sink.Put(b))
		}
		check(sink.End(nil))
	}
	owners, rows := map[int64]*Port{}, 0
	for _, p := range ports {
		p.KeepCodes([]int{0})
		for b, err := p.Next(); b != nil || err != nil; b, err = p.Next() {
			check(err)
			got := b.Cols[0]
			if !mixed {
				got = decoded(p.Dictionary(0), got)
			}
			for i, n := range b.Cols[1].Int64s {
				if got.IsNull(i) != (n < 0) || n >= 0 && string(got.Bytes(i)) != keyOfNumber(n) || owners[n] != nil && owners[n] != p {
					t.Fatalf("key %d arrived as %q, or at two receivers", n, got.Bytes(i))
				}
				owners[n], rows = p, rows+1
			}
		}
		for d, i := p.Dictionary(0), 1; !mixed && i < d.N; i++ {
			if slices.Compare(d.Bytes(i-1), d.Bytes(i)) >= 0 {
				t.Fatalf("%q precedes %q in the merged dictionary", d.Bytes(i-1), d.Bytes(i))
			}
		}
	}
	if rows != 3*(dictionaryValues+1) || spill.Files() == 0 {
		t.Errorf("got %d rows through %d spill files", rows, spill.Files())
	}
}

func TestCharDictionariesMergeWithoutTheirPadding(t *testing.T) {
	var list []*receivedDictionary
	for _, text := range []string{"a\t", "a "} {
		v := column.New(schema.Type{ID: schema.TypeChar, Length: 2}, 1)
		v.AppendBytes([]byte(text))
		list = append(list, &receivedDictionary{parts: []*column.Batch{{N: 1, Cols: []*column.Vector{v}}}})
	}
	if got := mergeDictionaries(list); string(got.Data) != "a a\t" {
		t.Errorf("merged values are %q", got.Data)
	}
}
