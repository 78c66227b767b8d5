// Package examples embeds the examples. Each has a README with executable code blocks, a
// description of its input records, and a dashboard.
package examples

import "embed"

// Files has a directory for each example.
//
//go:embed */README.md */example.yaml */dashboard.json
var Files embed.FS
