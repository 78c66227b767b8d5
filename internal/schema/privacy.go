package schema

import (
	"regexp"
	"slices"
	"strings"
)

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

// Protection is an entry of privacyConfigs.
type Protection struct {
	Column string
	// Treatment is "" if values are stored unchanged.
	Treatment Treatment `json:",omitempty"`
	// Key refers to the key of TreatHash: see ParseKeyReference.
	Key string `json:",omitempty"`
	// TreatTruncate keeps Length characters of a string, or rounds a number down to a multiple of
	// Step. Step is in milliseconds for timestamps and days for dates.
	Length, Step int `json:",omitempty"`
	// Erased holds digests of erased values. Matching rows from streams and files are dropped.
	Erased []string `json:",omitempty"`
}

// A user who can create a table can send any stream secret to a server of their choice.
// Pseudonymization keys therefore use a separate namespace.
var keyReference = regexp.MustCompile(`^\$\{(?:env:(PRIVACY_KEY\w*)|file:(/[^{}]*\.privacy-key))\}$`)

var erasedDigest = regexp.MustCompile(`^[0-9a-f]{32}$`)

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

// Erasable reports whether values of a type can be erased by digest.
func Erasable(t Type) bool { return t.IsInteger() || t == UUID || t.IsText() && t.ID != TypeChar }

func (r *tableReader) readProtection(o *object) {
	p := Protection{Erased: o.names("erased")}
	p.Column, _ = o.str("columnName")
	p.Key, _ = o.str("key")
	p.Length, _ = o.integer("length", 1)
	p.Step, _ = o.integer("step", 1)
	treatment, _ := o.str("treatment")
	p.Treatment = Treatment(strings.ToUpper(treatment))
	n := &r.cfg.Ingestion
	switch _, _, refers := ParseKeyReference(p.Key); {
	case p.Column == "" || slices.ContainsFunc(n.Privacy, func(q Protection) bool { return q.Column == p.Column }):
		o.fail("columnName", "%q is missing or specified more than once", p.Column)
	case !slices.Contains([]Treatment{TreatHash, TreatTruncate, TreatDrop}, p.Treatment) && (treatment != "" || p.Erased == nil):
		o.fail("treatment", "%q is not one of HASH, TRUNCATE or DROP", treatment)
	case p.Treatment == TreatHash && !refers, p.Treatment != TreatHash && p.Key != "":
		o.fail("key", "a key reference is required for HASH and not allowed otherwise: %s", KeyReferenceForms)
	case (p.Treatment == TreatTruncate) != (p.Length > 0 || p.Step > 0), p.Length > 0 && p.Step > 0:
		o.fail("treatment", `TRUNCATE requires exactly one of "length" and "step", and other treatments accept neither`)
	case slices.ContainsFunc(p.Erased, func(d string) bool { return !erasedDigest.MatchString(d) }):
		o.fail("erased", "must contain digests written by `alluvium privacy erase`, not plain values")
	}
	for _, key := range o.unreadKeys() { // a typo must not leave values unprotected
		o.fail(key, "unknown key")
	}
	n.Privacy = append(n.Privacy, p)
}

// privacy checks that the columns can be treated as the config says.
func (v *validator) privacy(cfg *TableConfig) {
	const path = "ingestionConfig.privacyConfigs"
	for _, p := range cfg.Ingestion.Privacy {
		v.columns(path, []string{p.Column})
		if i := v.schema.Index(p.Column); i >= 0 {
			if why := treatmentMismatch(&p, cfg, v.schema, &v.schema.Fields[i]); why != "" {
				v.fail("%s: column %q %s", path, p.Column, why)
			}
		}
	}
}

func treatmentMismatch(p *Protection, cfg *TableConfig, s *Schema, f *Field) string {
	text := f.Type.Elem().IsText() && f.Type.ID != TypeChar
	short := func(n int) bool { return n > 0 && n < PseudonymLength }
	switch {
	case len(p.Erased) > 0 && !Erasable(f.Type):
		return "is not a string, integer or UUID column, so its values cannot be erased"
	case (p.Treatment == TreatHash || p.Length > 0) && !text:
		return "is not a string column"
	case p.Treatment == TreatHash && (short(f.MaxLength) || f.Type.ID == TypeVarchar && short(int(f.Type.Length))):
		return "is too short for the 33 characters of a pseudonym"
	case p.Step > 0 && !f.Type.IsInteger() && !slices.Contains([]Type{Timestamp, TimestampTZ, Date}, f.Type):
		return "is not an integer, date or timestamp column"
	case p.Step > 0 && cfg.Temporal != nil && !f.Type.IsInteger():
		return "is a time column of a temporal table"
	case p.Treatment == TreatDrop && (f.NotNull || f.Name == cfg.TimeColumn || slices.Contains(s.PrimaryKey, f.Name)):
		return "cannot be NULL"
	}
	return ""
}
