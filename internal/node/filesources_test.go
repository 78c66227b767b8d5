package node

import (
	"bytes"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"
	"github.com/apache/arrow/go/v17/arrow/memory"
	"github.com/apache/arrow/go/v17/parquet/pqarrow"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

func ordersParquet(t *testing.T) string {
	t.Helper()
	text := arrow.BinaryTypes.String
	s := arrow.NewSchema([]arrow.Field{
		{Name: "id", Type: arrow.PrimitiveTypes.Int32},
		{Name: "ts", Type: arrow.FixedWidthTypes.Timestamp_ms},
		{Name: "attrs", Type: arrow.MapOf(text, text)},
		{Name: "items", Type: arrow.ListOf(arrow.StructOf(arrow.Field{Name: "sku", Type: text}))},
		{Name: "half", Type: arrow.FixedWidthTypes.Float16},
	}, nil)
	rec, _, err := array.RecordFromJSON(memory.DefaultAllocator, s, strings.NewReader(
		`[{"id":1,"ts":1700000000123,"attrs":[{"key":"color","value":"red"}],"items":[{"sku":"a"},{"sku":"b"}],"half":1}]`))
	if err != nil {
		t.Fatal(err)
	}
	var file bytes.Buffer
	w, err := pqarrow.NewFileWriter(s, &file, nil, pqarrow.DefaultWriterProps())
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(w.Write(rec), w.Close()); err != nil {
		t.Fatal(err)
	}
	return file.String()
}

// The same files give the same rows in a file load, COPY and an S3 source.
func TestFileSourcesAgree(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := newS3Cluster(t)
	c.s3.Put("in", "id=9/Region=eu%2Fwest/paid=t/a.parquet", ordersParquet(t))
	c.s3.Put("in", "id=9/Region=__HIVE_DEFAULT_PARTITION__/paid=f/a.parquet", ordersParquet(t))
	const prefix = "s3://in/id=9/" // Only the directories below it are partitions.
	for i, tc := range []struct{ path, want string }{
		{"$.attrs.color", "1|1700000000123|-|false|red 1|1700000000123|eu/west|true|red"},
		{"$.items[*].sku", "1|1700000000123|-|false|a 1|1700000000123|-|false|b 1|1700000000123|eu/west|true|a 1|1700000000123|eu/west|true|b"},
	} {
		loaded, copied, streamed := fmt.Sprint("loaded", i), fmt.Sprint("copied", i), fmt.Sprint("streamed", i)
		create := func(table, options string) {
			c.exec(fmt.Sprintf("CREATE TABLE %s (id int, ts bigint, region text, paid boolean, x text) WITH (paths = 'x = %s'%s)", table, tc.path, options))
		}
		create(loaded, "")
		c.post("/ingestFromURI?"+url.Values{
			"tableNameWithType": {loaded + "_OFFLINE"}, "sourceURIStr": {prefix}, "batchConfigMapStr": {`{"inputFormat":"parquet"}`},
		}.Encode(), "")
		create(copied, "")
		c.exec(fmt.Sprintf("COPY %s FROM '%s' (FORMAT parquet)", copied, prefix))
		create(streamed, fmt.Sprintf(", stream = s3, stream.path = '%s'", prefix))
		for _, table := range []string{loaded, copied, streamed} {
			c.until("the rows of "+table, func() (bool, any) {
				got := answer(c.conn, `SELECT string_agg(r, ' ' ORDER BY r)
					FROM (SELECT concat_ws('|', id, ts, coalesce(region, '-'), paid::text, x) AS r FROM `+table+") AS q")
				return got == tc.want, got
			})
		}
	}

	c.exec("CREATE TABLE halves (id int, half real)")
	if got := answer(c.conn, "COPY halves FROM '"+prefix+"' (FORMAT parquet)"); !strings.Contains(got, "0A000") {
		t.Errorf("COPY of an unsupported column: %s", got)
	}
	c.s3.Put("in", "cut/a.csv.gz", "\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\x00\x00\x04\x00\xfb\xff1,2\n") // ends after its first block
	if _, err := c.conn.Exec(t.Context(), "COPY halves FROM 's3://in/cut/' (FORMAT csv)"); err == nil {
		t.Error("COPY accepted a truncated gzip file")
	}
}
