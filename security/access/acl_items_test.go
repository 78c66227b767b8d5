package access_test

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/security/access"
)

// pg_attribute calls Items for each column, so formatting all grants each time would be quadratic.
func TestItemsFormatsOnlyTheGrantsOfTheColumn(t *testing.T) {
	acl := access.ACL{Owner: "owner"}
	for column := range uint32(1600) {
		acl.Grants = append(acl.Grants, access.Grant{Role: "guest", Column: column + 1, Privileges: access.Select})
	}
	quoted := 0
	items := acl.Items(access.Table, 7, "admin", func(name string) string { quoted++; return name })
	if !slices.Equal(items, []string{"guest=r/owner"}) || quoted > 2 {
		t.Errorf("got %q after quoting %d names", items, quoted)
	}
}
