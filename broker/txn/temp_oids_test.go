package txn

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/catalog"
)

func TestTemporaryOIDsDoNotWrap(t *testing.T) {
	temps := TempSpace{made: 1<<27 - 3}
	for range 5 {
		oid, err := temps.nextOID()
		if err != nil {
			return
		}
		if oid < catalog.FirstTempOID {
			t.Fatalf("got the OID %d", oid)
		}
	}
	t.Error("the OIDs did not run out")
}
