package schema

import "strings"

// StreamKinds returns the valid values of StreamConfig.Kind, sorted. Package ingest/stream has a
// source for each. The names are here because controllers and brokers validate table configs but
// must not import ingest.
func StreamKinds() []string { return []string{"kafka", "kinesis", "s3"} }

// FormatStreamKinds lists the kinds for an error message as "a, b or c", each enclosed in quote.
func FormatStreamKinds(quote string) string {
	kinds := StreamKinds()
	for i, kind := range kinds {
		kinds[i] = quote + kind + quote
	}
	last := len(kinds) - 1
	return strings.Join(kinds[:last], ", ") + " or " + kinds[last]
}
