package schema

import (
	"math"
	"strings"
)

// FirstUncommittedSeq is the first provisional sequence number of a transaction's uncommitted rows.
const FirstUncommittedSeq = math.MaxInt64 / 2

// reserved holds the lower-case names of pseudo-columns.
var reserved = map[string]bool{
	"_segment": true, "_partition": true, "_seq": true,
	"_commit": true, "_op": true, "_asserted_at": true,
	"_sys_from": true, "_sys_to": true, "_sys_from_at": true, "_sys_to_at": true, "_valid_from": true, "_valid_to": true,
}

// ReservedName reports whether name is a pseudo-column or starts with a dollar sign.
func ReservedName(name string) bool {
	return strings.HasPrefix(name, "$") || reserved[strings.ToLower(name)]
}
