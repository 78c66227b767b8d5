package kinesis

import (
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/kpl"
)

// aggregate packs values into one KPL aggregate. The partition key of value v is "k" + v.
func aggregate(values ...string) string {
	records := make([]kpl.Record, len(values))
	for i, v := range values {
		records[i] = kpl.Record{Key: []byte("k" + v), Data: []byte(v)}
	}
	return string(kpl.Pack(records))
}

// Reading may begin at the offset of any user record, and at the end of any batch.
func TestDeaggregation(t *testing.T) {
	for _, fanOut := range []string{"false", "true"} {
		inBubble(t, 1, func(fx *fixture) {
			src := fx.table(map[string]string{"fanOut": fanOut})
			for _, r := range []string{"0", aggregate("1", "2", "3"), aggregate(), aggregate("4"), "5", aggregate("6", "7")} {
				fx.putOne(r)
			}
			r := fx.follow(src, trimHorizon)
			values, batch := fx.read(r, 8)
			r.Close()
			expect(t, "values", values, numbers(0, 8))
			expect(t, "key", string(batch.Records[2].Key), "k2")
			var tails []string
			for i := range batch.Records {
				if i > 0 && batch.Offset(i) <= batch.Offset(i-1) {
					t.Errorf("offset %d is not greater than its predecessor", i)
				}
				text := src.FormatOffset(batch.Offset(i))
				tails = append(tails, strings.TrimLeft(text, "0123456789"))
				r := fx.follow(src, fx.at(text))
				values, _ := fx.read(r, 8-i)
				r.Close()
				expect(t, text, values, numbers(i, 8-i))
			}
			expect(t, "sub-sequence numbers", strings.Join(tails, ","), ",,:1,:2,,,,:1")
			// The suffixes ":end" and "+" both name the position after a KPL aggregate.
			fx.delay("8", fx.follow(src, batch.Next), fx.follow(src, fx.at(src.FormatOffset(batch.Offset(6))+"+")))
		})
	}
}

func TestDamagedAggregateStaysWhole(t *testing.T) {
	inBubble(t, 1, func(fx *fixture) {
		damaged := strings.Replace(aggregate("one", "two"), "two", "owt", 1)
		fx.putOne(damaged)
		fx.putOne("next")
		values, _ := fx.read(fx.open(0, trimHorizon), 2)
		expect(t, "values", values, []string{damaged, "next"})
	})
}

func TestBatchesOfAggregatesAreBounded(t *testing.T) {
	inBubble(t, 1, func(fx *fixture) {
		const each, n = 5000, 9
		for i := range n {
			fx.putOne(aggregate(numbers(i*each, each)...))
		}
		fx.split("shardId-000000000000")
		r := fx.open(0, trimHorizon)
		_, first := fx.read(r, 1)
		expect(t, "first batch", []int64{int64(len(first.Records)), first.Lag}, []int{4 * each, -1})
		for _, r := range []ingest.Reader{r, fx.open(0, first.Next)} {
			values, _ := fx.read(r, 5*each)
			expect(t, "values", values, numbers(4*each, 5*each))
			_, err := r.Fetch(fx.ctx)
			expect(t, "end", err, ingest.ErrEndOfPartition)
		}
	})
}

func TestUserRecordsOfOtherShards(t *testing.T) {
	inBubble(t, 2, func(fx *fixture) {
		// The MD5 of the key "a" (0c...) is in the hash key range of shard 0, and that of "b"
		// (92...) in the range of shard 1. An explicit HashKey overrides the MD5.
		fx.putOne(string(kpl.Pack([]kpl.Record{
			{Key: []byte("a"), Data: []byte("0")}, {Key: []byte("b"), Data: []byte("1")},
			{Key: []byte("b"), HashKey: []byte("7"), Data: []byte("2")}, {Key: []byte("a"), HashKey: []byte(strings.Repeat("2", 39)), Data: []byte("3")},
		})))
		time.Sleep(time.Second)
		f := func(check string, want ...string) {
			t.Helper()
			src := fx.table(map[string]string{"checkHashKeys": check})
			values, _ := fx.read(fx.from(src, 0, ingest.Position{Offset: trimHorizon}), 1)
			expect(t, "values", values, want)
		}
		f("false", "0", "1", "2", "3")
		f("true", "0", "2")
	})
}
