package decode

import "github.com/alluviumdb/alluvium/internal/schema"

// nullProbePrefix starts the name of each synthetic field that NullProbe creates. Column names
// cannot contain NUL, so the names never collide.
const nullProbePrefix = "\x00"

// NullProbe returns a boolean field that reads the same part of a JSON or CSV record as f. The probe
// is true for an explicit null, false for any other value, and NULL if the value is missing.
func NullProbe(f *schema.Field) schema.Field {
	return schema.Field{Name: nullProbePrefix + f.Name, Path: f.Path, Type: schema.Bool}
}
