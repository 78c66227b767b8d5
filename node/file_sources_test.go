package node

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// parquetFile returns a file that testdata/parquet/README.md describes.
func parquetFile(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("testdata", "parquet", name+".parquet"))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func ordersParquet(t *testing.T) string { return parquetFile(t, "orders") }

// The same files give the same rows in a file load, COPY and an S3 source.
func TestFileSourcesAgree(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := newS3Cluster(t)
	c.s3.Put("in", "id=9/Region=eu%2Fwest/paid=t/a.parquet", ordersParquet(t))
	c.s3.Put("in", "id=9/Region=__HIVE_DEFAULT_PARTITION__/paid=f/a.parquet", ordersParquet(t))
	// Hive-style directories (column=value) supply column values only if they are below the prefix.
	// id=9 is part of the prefix, so it does not set the column id.
	const prefix = "s3://in/id=9/"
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

	// A partition directory such as city=Oslo supplies a value only if the file lacks that column.
	// All files have an id, so id=x is never used.
	for format, files := range map[string][3]string{
		"parquet": {parquetFile(t, "city"), parquetFile(t, "city_null"), parquetFile(t, "city_missing")},
		"csv":     {"id,city\n1,New York\n", "id,city\n2,\n", "id\n3\n"},
		"json":    {`{"id":1,"city":"New York"}`, `{"id":2,"city":null}`, `{"id":3}`},
	} {
		for i, city := range []string{"New+York", "null", "Oslo"} {
			c.s3.Put("in", fmt.Sprintf("%s/id=x/city=%s/day=05/a.%s", format, city, format), files[i])
		}
		dir, tables := "s3://in/"+format+"/", []string{"loaded_" + format, "streamed_" + format}
		const columns = " (id int, city text, day int)"
		c.exec("CREATE TABLE " + tables[0] + columns)
		c.post("/ingestFromURI?"+url.Values{
			"tableNameWithType": {tables[0] + "_OFFLINE"}, "sourceURIStr": {dir}, "batchConfigMapStr": {`{"inputFormat":"` + format + `"}`},
		}.Encode(), "")
		c.exec("CREATE TABLE " + tables[1] + columns + " WITH (stream = s3, stream.path = '" + dir + "')")
		if options := map[string]string{"parquet": "FORMAT parquet", "csv": "FORMAT csv, HEADER MATCH"}[format]; options != "" {
			tables = append(tables, "copied_"+format)
			c.exec("CREATE TABLE " + tables[2] + columns)
			c.exec(fmt.Sprintf("COPY %s FROM '%s' (%s)", tables[2], dir, options))
			// WHERE sees the values of both the files and the directories, and no row satisfies it.
			c.exec(fmt.Sprintf("COPY %s FROM '%s' (%s) WHERE city = 'New+York' OR day <> 5", tables[2], dir, options))
		}
		for _, table := range tables {
			c.until("the rows of "+table, func() (bool, any) {
				got := answer(c.conn, "SELECT string_agg(concat_ws('|', id, coalesce(city, '-'), day), ' ' ORDER BY id) FROM "+table)
				return got == "1|New York|5 2|-|5 3|Oslo|5", got
			})
		}
	}

	c.exec("CREATE TABLE filtered (id int, city text, day int)")
	c.exec("COPY filtered FROM 's3://in/parquet/' (FORMAT parquet) WHERE city IS NOT NULL AND day = 5")
	if got := answer(c.conn, "SELECT string_agg(city, '|' ORDER BY id) FROM filtered"); got != "New York|Oslo" {
		t.Errorf("COPY with WHERE: %s", got)
	}

	// These CSV files have no header. The file with two fields supplies day itself, and the file
	// with one field gets day from its directory name.
	c.s3.Put("in", "bare/day=x/a.csv", "1,7\n")
	c.s3.Put("in", "bare/day=05/a.csv", "2\n")
	c.exec("CREATE TABLE bare (id int, day int)")
	c.exec("COPY bare FROM 's3://in/bare/' (FORMAT csv)")
	if got := answer(c.conn, "SELECT string_agg(concat_ws('|', id, day), ' ' ORDER BY id) FROM bare"); got != "1|7 2|5" {
		t.Errorf("COPY without a header: %s", got)
	}
	c.s3.Put("in", "bare/day=y/a.csv", "3\n")
	c.s3.Put("in", "invalid/day=y/a.parquet", ordersParquet(t))
	for _, from := range []string{"bare FROM 's3://in/bare/' (FORMAT csv)", "copied_csv FROM 's3://in/invalid/' (FORMAT parquet)"} {
		if _, err := c.conn.Exec(t.Context(), "COPY "+from); err == nil || !strings.Contains(err.Error(), "22P02") {
			t.Errorf("COPY %s with an invalid directory value: %v", from, err)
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
