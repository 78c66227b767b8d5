package clusterstate

import (
	"github.com/alluviumdb/alluvium/internal/schema"
)

// JobQuotesValues reports whether the parameters and errors of a kind of job can contain column
// values. They are shown only to users who may read the whole table.
func JobQuotesValues(kind string) bool {
	return kind == JobPurge || kind == schema.TaskPurge || kind == schema.TaskErase
}
