package decode

import (
	"fmt"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// temporalOps holds the names of a temporal table's row operations, indexed by code.
var temporalOps = [...]string{schema.OpPut: "PUT", schema.OpDelete: "DELETE", schema.OpClose: "CLOSE"}

// rowOperationFromText parses the name of a temporal row operation and appends its code.
func (t *target) rowOperationFromText(s, raw []byte) string {
	for op, name := range temporalOps {
		if strings.EqualFold(string(s), name) {
			t.putInt32(int32(op))
			return ""
		}
	}
	return fmt.Sprintf("%s is not one of PUT, DELETE or CLOSE", clip(raw, maxValueBytes))
}
