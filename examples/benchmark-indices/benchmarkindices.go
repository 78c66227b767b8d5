// Package benchmarkindices embeds the documents of the benchmark-indices example, for the demo and for tests.
package benchmarkindices

import (
	_ "embed" // for the embedded files
	"strings"
)

//go:embed story.jsonl
var story string

// Story returns the records of the financial index that the README uses as its running example, in
// stream order.
func Story() []string { return strings.Split(strings.TrimSpace(story), "\n") }
