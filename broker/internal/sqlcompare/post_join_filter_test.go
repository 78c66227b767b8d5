package sqlcompare

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestPostJoinFilterGuardsLaterJoin(t *testing.T) {
	c := testengine.New(t)
	fields := []schema.Field{{ID: 1, Name: "k", Type: schema.Int32}}
	c.Put(t, "a", fields, []string{"1"}, []string{"2"})
	c.Put(t, "b", fields, []string{"1"})
	s, err := c.Engine(session.Config{}).Open(session.Options{User: "admin", Database: testengine.Database})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for _, on := range []string{"c.k = 1 / coalesce(b.k, 0)", "c.k = a.k AND c.k / coalesce(b.k, 0) > 0"} {
		sql := "SELECT c.k FROM a LEFT JOIN b USING (k) LEFT JOIN a c ON " + on + " WHERE coalesce(b.k, 0) <> 0"
		if got := (localEngine{s, c}).query(sql); got.Error != "" || len(got.Rows) != 1 {
			t.Errorf("%s: %+v", sql, got)
		}
	}
}
