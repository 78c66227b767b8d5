package indextype_test

import (
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/indextype"
)

func TestDescriptors(t *testing.T) {
	seen := map[string]bool{}
	for _, x := range indextype.All {
		if x.Title == "" || x.RESTName == "" || (x.Name == "") != (x.OID == 0) || (x.Pruning == nil) == (x.BuiltinColumns == nil) {
			t.Errorf("incomplete descriptor: %+v", x)
		}
		for field, value := range map[string]any{
			"Name": x.Name, "OID": x.OID, "TableOption": x.TableOption, "RESTName": x.RESTName, "ColumnsKey": x.ColumnsKey, "ConfigsKey": x.ConfigsKey,
		} {
			key := fmt.Sprint(field, " ", value)
			if seen[key] && value != "" && value != uint32(0) {
				t.Errorf("%s: %s is already in use", x.Title, key)
			}
			seen[key] = true
		}
		if x.Name != "" && indextype.ByName(x.Name) != x {
			t.Errorf("ByName does not find %q", x.Name)
		}
	}
}

func TestPruningTypes(t *testing.T) {
	for _, x := range indextype.Pruning {
		if role := format.Role(x.Pruning.Role); role == 0 || role.String() != x.Name || !role.Optional() {
			t.Errorf("%s: role %d is invalid or belongs to %q", x.Title, x.Pruning.Role, role)
		}
		if x.ColumnsKey == "" {
			t.Errorf("%s has no ColumnsKey", x.Title)
		}
		for _, typ := range []schema.Type{{ID: schema.TypeJSON}, schema.JSONB, {ID: schema.TypeText, List: true}} {
			if x.CheckColumn(&schema.Field{Type: typ}, &schema.IndexingConfig{}) == nil {
				t.Errorf("%s accepts %v", x.Title, typ)
			}
		}
	}
}
