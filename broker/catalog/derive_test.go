package catalog

import (
	"encoding/json"
	"runtime"
	"slices"
	"strings"
	"testing"
	"weak"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/security/access"
)

func TestDerivedCatalogsShareDecodedObjects(t *testing.T) {
	src, acl := newFakeSource(), access.ACL{}
	for column := range uint32(10_000) {
		acl.Grants = append(acl.Grants, access.Grant{Role: "reader", Column: column, Privileges: access.Select})
	}
	grants, _ := json.Marshal(acl)
	view, _ := json.Marshal(Definition{SQL: "SELECT '" + strings.Repeat("a", 1<<20) + "'", Columns: slices.Repeat([]Column{{Name: "c", Type: "text"}}, 1600)})
	src.objects = []*pb.SQLObject{
		{Id: 10, Kind: access.KindACL, Name: "1", Definition: grants},
		{Id: 11, Kind: KindView, Name: "long", Definition: view},
	}
	base := New(src)
	base.Access()

	const sessions, maxBytes = 100, 32 << 10
	before := testutil.AllocatedBytes()
	for range sessions {
		derived := base.Derive(src)
		if derived.Access(); derived.Bytes() > maxBytes {
			t.Fatalf("a session is charged %d bytes for its catalog", derived.Bytes())
		}
	}
	if each := (testutil.AllocatedBytes() - before) / sessions; each > maxBytes {
		t.Errorf("the catalog of a session allocates %d bytes", each)
	}
}

func TestIdleDerivedCatalogKeepsNoReplacedTable(t *testing.T) {
	src := newFakeSource()
	base := New(src)
	idle := base.Derive(src)
	idle.Access()
	replaced := weak.Make(src.tables[0])

	src.tables, src.version = []*schema.Table{src.tables[1]}, src.version+1
	base.Derive(src).Access() // another session's statement
	if runtime.GC(); replaced.Value() != nil {
		t.Error("the dropped table is still in memory")
	}
	if idle.TableID("events") != 0 || idle.TableID("WebLog") == 0 {
		t.Error("the idle catalog does not have the current tables")
	}
}
