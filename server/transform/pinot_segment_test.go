package transform

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/column"
)

func TestPinotSegmentsGainMissingDerivedColumns(t *testing.T) {
	inputs, err := file.Find(t.Context(), []string{"../../ingest/pinotseg/testdata/every.tar.gz"}, file.Options{})
	if err != nil {
		t.Fatal(err)
	}
	read := func(ingestion string) *column.Batch {
		tab := table(t, "twice:LONG chained:LONG id_dict:INT sourced:STRING word_dict:STRING ints_dict:INT[] "+
			"time_dict:TIMESTAMP json_dict:JSON bytes_dict:BYTES decimal_dict:BIG_DECIMAL", ingestion)
		r, err := OpenFile(t.Context(), inputs[0], tab, file.Options{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { r.Close() })
		b, err := r.Next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	stored, got := read(""), read(`"filterConfig":{"filterFunction":"id_dict > 1"},"transformConfigs":[
		{"columnName":"twice","transformFunction":"id_dict * 2"}, {"columnName":"chained","transformFunction":"twice + 1"},
		{"columnName":"sourced","transformFunction":"coalesce(gone, 'x')"}, {"columnName":"word_dict","transformFunction":"concat('x', 'y', '')"}]`)
	for i := range got.N {
		if id := got.Cols[2]; !id.IsNull(i) && (got.Cols[0].Int64s[i] != 2*int64(id.Int32s[i]) || got.Cols[1].Int64s[i] != 2*int64(id.Int32s[i])+1) {
			t.Fatalf("wrong derived values in row %s", show(t, got)[i])
		}
	}
	stored.Cols, got.Cols = stored.Cols[2:], got.Cols[2:]
	if a, b := show(t, got), show(t, stored); !slices.Equal(a, b) {
		t.Errorf("the other columns are\n%v\nwant\n%v", a, b)
	}
}
