package httpmemory

import "strings"

// maxUnchargedBytes limits the text of an error and the target of a redirect. Both can quote the request, in a form
// that escapes make several times longer. They are not charged, and stay in memory until the client has read them.
const maxUnchargedBytes = 4 << 10

// ShortenError returns the text of an error for a response. It omits the middle of a long text, because the reason
// often follows the input that the text quotes.
func ShortenError(text string) string {
	if len(text) <= maxUnchargedBytes {
		return text
	}
	const half = maxUnchargedBytes / 2
	return strings.ToValidUTF8(text[:half]+"…"+text[len(text)-half:], "")
}
