package decode

import (
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/ingest/avroschema"
)

// avroTimeText formats v in ISO 8601 if t is a temporal logical type, and returns "" otherwise.
func avroTimeText(t *avroschema.Type, v int64) string {
	kind, unit, _ := strings.Cut(strings.TrimPrefix(t.Logical, "local-"), "-")
	var at time.Time
	switch unit {
	case "millis":
		at = time.UnixMilli(v)
	case "micros":
		at = time.UnixMicro(v)
	default:
		at = time.Unix(0, v)
	}
	switch {
	case kind == "date":
		return time.Unix(0, 0).UTC().AddDate(0, 0, int(v)).Format(time.DateOnly)
	case kind == "time":
		return at.UTC().Format("15:04:05.999999")
	case kind == "timestamp" && strings.HasPrefix(t.Logical, "local-"):
		return at.UTC().Format("2006-01-02T15:04:05.999999")
	case kind == "timestamp":
		return at.UTC().Format("2006-01-02T15:04:05.999999Z07:00")
	}
	return ""
}
