package node

import (
	"fmt"
	"testing"
)

// Every row has a ctid that finds it, whatever the table's model and the row's origin.
func TestRowIDOfEveryRow(t *testing.T) {
	c := newS3Cluster(t)
	conn := c.connect()
	c.s3.Put("in", "a.json", `{"id":1,"v":1}`+"\n"+`{"id":2,"v":2}`)
	const stream = "stream = s3, stream.path = 's3://in/', stream.poll = '50ms'"
	for i, table := range []struct {
		definition                 string
		streamed, loaded, writable bool
	}{
		{definition: "(id int, v int)", loaded: true, writable: true},
		{definition: "(id int, v int) WITH (buckets = 3)", writable: true},
		{definition: "(id int PRIMARY KEY, v int) WITH (mode = upsert)", writable: true},
		{definition: "(id int PRIMARY KEY, v int) WITH (mode = dedup)", writable: true},
		{definition: "(id int PRIMARY KEY, v int) WITH SYSTEM VERSIONING", writable: true},
		{definition: "(id int, v int) WITH (" + stream + ")", streamed: true},
		{definition: "(id int PRIMARY KEY, v int) WITH (mode = upsert, " + stream + ")", streamed: true},
		{definition: "(id int, v int, KEY (id)) WITH SYSTEM VERSIONING WITH (" + stream + ")", streamed: true},
	} {
		name, rows := fmt.Sprint("t", i), 0
		script(t, conn, "CREATE TABLE "+name+table.definition)
		if table.streamed {
			rows += 2
		}
		if table.loaded {
			uploadCSV(t, c.Addr("controller-addr"), name+"_OFFLINE", "id,v\n3,3\n4,4\n")
			uploadCSV(t, c.Addr("controller-addr"), name+"_OFFLINE", "id,v\n5,5\n6,6\n")
			rows += 4
		}
		if table.writable {
			script(t, conn, "INSERT INTO "+name+" VALUES (7, 7), (8, 8), (9, 9)", "UPDATE "+name+" SET v = 0 WHERE id = 8")
			rows += 3
		}
		c.eventually("SELECT count(DISTINCT ctid) FROM "+name, int64(rows))

		// DuckDB scans a table as adjacent ranges of pages.
		inPages := func(from, to string) int {
			return one[int](t, conn, "SELECT count(*) FROM "+name+" WHERE ctid BETWEEN '("+from+",0)'::tid AND '("+to+",0)'::tid")
		}
		if got := inPages("0", "1000") + inPages("1000", "2000") + inPages("2000", "4294967295"); got != rows {
			t.Errorf("%s: the page ranges hold %d rows, want %d", table.definition, got, rows)
		}
		for _, id := range one[[]int32](t, conn, "SELECT array_agg(id) FROM "+name) {
			tid := answer(conn, fmt.Sprintf("SELECT ctid FROM %s WHERE id = %d", name, id))
			expectAnswer(t, conn, "SELECT id FROM "+name+" WHERE ctid = '"+tid+"'", fmt.Sprint(id))
			expectAnswer(t, conn, "SELECT count(*) FROM "+name+" WHERE NOT ctid = '"+tid+"'", fmt.Sprint(rows-1))
		}
		if table.writable {
			expectAnswer(t, conn, fmt.Sprintf("DELETE FROM %s a USING %[1]s b WHERE a.ctid < b.ctid", name), fmt.Sprint("DELETE ", rows-1))
		}
	}
}
