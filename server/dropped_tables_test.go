package server

import (
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// A purged table no longer counts toward its owner's limit, so an owner who creates and drops tables could fill the
// memory with whatever the server keeps of them.
func TestDroppedTablesAreForgotten(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newArchivedCluster(t)
		c.exec("CREATE TABLE docs (d jsonb)")
		c.exec(`INSERT INTO docs VALUES ('{"a": 1}')`)
		c.exec("ALTER TABLE docs ADD sealed int")
		time.Sleep(10 * time.Second)
		c.exec("SELECT max(d ->> 'a') FROM docs")
		def := weak.Make(c.srv.View().State().TableByName("docs").Def)
		id := def.Value().ID
		usage := func() (columns, paths int) {
			return len(c.srv.sealed.Hot.Of(id)), len(c.srv.env.QueriedPaths.Of(id, time.Now()))
		}
		if columns, paths := usage(); columns == 0 || paths == 0 {
			t.Fatalf("the query has used %d columns and %d paths", columns, paths)
		}
		c.exec("DROP TABLE docs")
		time.Sleep(30 * time.Second)
		if columns, paths := usage(); columns > 0 || paths > 0 {
			t.Errorf("%d columns and %d paths remain", columns, paths)
		}
		runtime.GC()
		if runtime.GC(); def.Value() != nil { // the second collection empties the pools of buffers
			t.Error("the definition is still in memory")
		}
	})
}
