package loadcmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/ingest/file"
)

func TestSpoolStdin(t *testing.T) {
	for _, c := range []struct {
		input  string
		format file.Format
		name   string // "" if the input is rejected
	}{
		{"a,b\n1,2\n", "", "stdin.csv"}, {"\n {\"a\":1}", "", "stdin.json"}, {"PAR1", "", "stdin.parquet"}, {"Obj\x01", "", "stdin.avro"},
		{"[a],b\n", file.CSV, "stdin.csv"}, {"\x1f\x8b", file.JSON, "stdin.json"}, {"\x1f\x8b", "", ""}, {"", "", ""},
	} {
		path, err := spoolStdin(t.Context(), strings.NewReader(c.input), t.TempDir(), c.format)
		if c.name == "" {
			if err == nil {
				t.Errorf("%q was accepted", c.input)
			}
			continue
		}
		if got, _ := os.ReadFile(path); err != nil || filepath.Base(path) != c.name || string(got) != c.input {
			t.Errorf("%q: error %v, file %s with %q", c.input, err, path, got)
		}
	}
}

func TestTableNameOf(t *testing.T) {
	f := func(from, want string) {
		t.Helper()
		if got := tableNameOf(from); got != want {
			t.Errorf("%s: %s, want %s", from, got, want)
		}
	}
	f("data/Orders 2024.csv.gz", "orders_2024")
	f("s3://b/day=1/", "day_1")
	f("kafka://h:9092/shop.orders", "shop_orders")
	f("2024.csv", "t_2024")
	f("trips/*", "trips")
}
