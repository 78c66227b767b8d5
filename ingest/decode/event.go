package decode

import (
	"fmt"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// events are the names of what rows of temporal tables do, by their numbers.
var events = [...]string{schema.OpPut: "PUT", schema.OpDelete: "DELETE", schema.OpClose: "CLOSE"}

// eventFromText appends what a record says that its row does. One that says nothing puts it.
func (t *target) eventFromText(s, raw []byte) string {
	for op, name := range events {
		if foldEqual(s, name) {
			t.vec.Int32s = append(t.vec.Int32s, int32(op))
			t.vec.N++
			return ""
		}
	}
	return fmt.Sprintf("%s is not one of PUT, DELETE or CLOSE", clip(raw))
}
