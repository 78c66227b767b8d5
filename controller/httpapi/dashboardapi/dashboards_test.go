package dashboardapi

import (
	"strconv"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

func TestQuotasArePerOwner(t *testing.T) {
	f := func(name string, fullOwners int, next *pb.SQLObject, fits bool) {
		t.Helper()
		var stored []*pb.SQLObject
		for i := range fullOwners * maxDocumentsPerOwner {
			stored = append(stored, &pb.SQLObject{Id: uint32(i + 1), Owner: strconv.Itoa(i % fullOwners)})
		}
		if err := checkQuota(stored, next); (err == nil) != fits {
			t.Errorf("%s: got error %v", name, err)
		}
	}
	f("another owner", 3, &pb.SQLObject{Owner: "new"}, true)
	f("too many", 3, &pb.SQLObject{Owner: "0"}, false)
	f("too large", 0, &pb.SQLObject{Definition: make([]byte, maxBytesPerOwner+1)}, false)
	f("too many owners", maxFullQuotas, &pb.SQLObject{Owner: "new"}, false)
	f("replacement", maxFullQuotas, &pb.SQLObject{Id: 1, Owner: "0"}, true)
}
