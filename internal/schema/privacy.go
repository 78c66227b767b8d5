package schema

import "regexp"

// Treatment is a privacy transformation applied before storage.
type Treatment string

// The treatments.
const (
	TreatHash     Treatment = "HASH"
	TreatTruncate Treatment = "TRUNCATE"
	TreatDrop     Treatment = "DROP"
)

// PseudonymLength is the length of TreatHash output, in bytes.
const PseudonymLength = 33

// Protection is the privacy rule for one column: an entry of privacyConfigs in the table config.
type Protection struct {
	Column string
	// Treatment is "" if values are stored unchanged.
	Treatment Treatment `json:",omitempty"`
	// Key is a reference to the secret key that TreatHash uses. See ParseKeyReference.
	Key string `json:",omitempty"`
	// TreatTruncate keeps Length characters of a string, or rounds a number down to a multiple of
	// Step. Step is in milliseconds for timestamps and days for dates.
	Length, Step int `json:",omitempty"`
	// Erased holds digests of the values of this column that have been erased. Rows from streams
	// and files that have such a value are dropped, so that ingestion cannot bring erased data
	// back.
	Erased []string `json:",omitempty"`
}

// keyReference matches a reference to a pseudonymization key. These keys have their own naming
// pattern, separate from stream secrets, because a user who can create a table can have any stream
// secret sent to a server of their choice.
var keyReference = regexp.MustCompile(`^\$\{(?:env:(PRIVACY_KEY\w*)|file:(/[^{}]*\.privacy-key))\}$`)

// KeyReferenceForms describes the syntax of ParseKeyReference, for error messages.
const KeyReferenceForms = "${env:PRIVACY_KEY…} or ${file:/….privacy-key}"

// ParseKeyReference returns the environment variable or file that a key reference names.
func ParseKeyReference(text string) (variable, file string, ok bool) {
	m := keyReference.FindStringSubmatch(text)
	if m == nil {
		return "", "", false
	}
	return m[1], m[2], true
}

// Erasable reports whether values of type t can be listed in Protection.Erased, which identifies
// erased values by their digests.
func Erasable(t Type) bool { return t.IsInteger() || t == UUID || t.IsText() && t.ID != TypeChar }
