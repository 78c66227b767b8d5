// Package redact detects credentials in table configs and stream properties. It separates them from
// the documents that clients can read, and removes them from error messages.
package redact

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/segment/indextype"
)

// HiddenSecret is the placeholder for a secret that is stored separately.
const HiddenSecret = "********"

// Secrets maps document paths to the JSON values removed from them.
type Secrets map[string]string

// HideSecrets replaces a table config's secrets with HiddenSecret and returns them, preserving all
// other text. Secrets are recognized by key at any depth, or by value. References such as
// ${env:…} are not secrets.
func HideSecrets(doc []byte) ([]byte, Secrets, error) {
	found := Secrets{}
	out, err := editSecrets(&secretEditor{doc: doc, edit: func(place, value string, _ rules) (string, error) {
		if value == quotedHidden {
			return value, nil
		}
		found[place] = value
		return quotedHidden, nil
	}})
	return out, found, err
}

// RestoreSecrets reverses HideSecrets for a document that a client has submitted. A placeholder that has moved
// is matched by its key. It fails for a placeholder at a place where HideSecrets would then reveal the value.
func RestoreSecrets(doc []byte, kept Secrets) ([]byte, error) {
	return restore(doc, kept, rules.hidesJSON)
}

// RestoreStored is like RestoreSecrets, for the results of one call of HideSecrets. It does not scan the
// values, because every node calls it for every table, the controllers even while they apply a command.
func RestoreStored(doc []byte, kept Secrets) ([]byte, error) {
	return restore(doc, kept, func(rules, string) bool { return true })
}

func restore(doc []byte, kept Secrets, allowed func(r rules, value string) bool) ([]byte, error) {
	var errs []error
	out, err := editSecrets(&secretEditor{doc: doc, onlyPlaceholders: true, edit: func(place, value string, r rules) (string, error) {
		if v, ok := kept.find(place); ok && allowed(r, v) {
			return v, nil
		}
		errs = append(errs, fmt.Errorf("%s: replace the placeholder %s with the actual value; no stored secret can be used for this setting", place, HiddenSecret))
		return value, nil
	}})
	return out, errors.Join(append(errs, err)...)
}

const quotedHidden = `"` + HiddenSecret + `"`

// find returns the secret that was removed from a document path. If the path is unknown, the
// placeholder may have moved, so find falls back to the secrets whose paths end in the same key,
// provided that they all have the same value.
func (s Secrets) find(place string) (string, bool) {
	if v, ok := s[place]; ok {
		return v, true
	}
	var moved []string
	key := place[strings.LastIndexByte(place, '/')+1:]
	for other, v := range s {
		if other[strings.LastIndexByte(other, '/')+1:] == key {
			moved = append(moved, v)
		}
	}
	slices.Sort(moved)
	if moved = slices.Compact(moved); len(moved) == 1 {
		return moved[0], true
	}
	return "", false
}

// Redact replaces the secrets that occur in a text, such as an error message.
func (s Secrets) Redact(text string) string {
	var plain []string
	for _, raw := range s {
		var v string
		if json.Unmarshal([]byte(raw), &v) != nil {
			v = raw
		}
		plain = append(plain, parts(v)...)
	}
	return Values(text, plain)
}

// SecretValues returns the secrets among the properties of a stream.
func SecretValues(properties map[string]string) []string {
	var out []string
	for k, v := range properties {
		if isSecretKey(k) || holdsSecret(v) {
			out = append(out, parts(v)...)
		}
	}
	return out
}

// parts returns v and the passwords embedded in it, which error messages often quote separately.
func parts(v string) []string {
	out := append([]string{v}, secretPairs(v)...)
	for _, m := range userInfo.FindAllStringSubmatch(v, -1) {
		out = append(out, cmp.Or(m[2], m[1]))
	}
	for _, p := range out {
		if plain, err := url.PathUnescape(p); err == nil && plain != p {
			out = append(out, plain)
		}
	}
	return out
}

// minRedacted is the shortest secret that is redacted. Shorter ones would garble messages.
const minRedacted = 3

// Values redacts every occurrence of the given secrets in a string, including quoted occurrences
// and those that differ in case. It redacts the whole text if finding them would take too long.
func Values(text string, secrets []string) string {
	// maxSteps limits the product of the sizes of the text and the pattern, which a user can both choose.
	const maxSteps = 1 << 23
	fold := func(s string) string { return strings.ToLower(strings.ToUpper(s)) }
	var forms []string
	folded, steps := fold(text), 0
	for _, v := range secrets {
		if len(v) < minRedacted {
			continue
		}
		quoted := strconv.Quote(v)
		for _, form := range slices.Compact([]string{v, quoted[1 : len(quoted)-1]}) {
			if steps += len(text); strings.Contains(folded, fold(form)) {
				forms, steps = append(forms, regexp.QuoteMeta(form)), steps+len(text)*len(form)
			}
			if steps > maxSteps {
				return HiddenSecret
			}
		}
	}
	if len(forms) == 0 {
		return text
	}
	slices.SortFunc(forms, func(a, b string) int { return len(b) - len(a) }) // longest first, because one secret may contain another
	re, err := regexp.Compile("(?i)" + strings.Join(forms, "|"))
	if err != nil { // the pattern is too large, so redact the whole text
		return HiddenSecret
	}
	return re.ReplaceAllLiteralString(text, HiddenSecret)
}

// editSecrets returns e.doc with each secret replaced by the result of e.edit.
func editSecrets(e *secretEditor) ([]byte, error) {
	doc := e.doc
	e.dec = json.NewDecoder(bytes.NewReader(doc))
	e.dec.UseNumber()
	if err := e.value("", rules{}); err != nil {
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return nil, jsontext.LocateError(doc, err)
	}
	if e.copied == 0 {
		return doc, nil
	}
	return append(e.out, doc[e.copied:]...), nil
}

// secretEditor copies a document while replacing its secrets.
type secretEditor struct {
	doc []byte
	// edit receives the path and the JSON value of a secret, and the rules at that place.
	edit             func(place, value string, r rules) (string, error)
	onlyPlaceholders bool

	dec         *json.Decoder
	out         []byte
	copied      int // bytes of doc already processed
	depth       int
	secrets     int // number found so far
	secretBytes int // their total size
}

// rules control secret detection within a subtree.
type rules struct {
	secret bool // every value is secret
	names  bool // child keys are column names, so they do not mark secrets
	code   bool // string values are SQL expressions, which are not scanned for embedded secrets
}

// hides reports whether a string is a secret under r.
func (r rules) hides(v string) bool {
	return v != "" && !isReference(v) && (r.secret || !r.code && holdsSecret(v))
}

// hidesJSON is like hides for the JSON text of a string or a number.
func (r rules) hidesJSON(value string) bool {
	var v string
	if json.Unmarshal([]byte(value), &v) != nil {
		return r.secret
	}
	return r.hides(v)
}

// Limits on a document. Each secret is stored with its path, and Secrets.find can visit all of them.
const maxDepth, maxPathBytes, maxSecrets = 200, 2048, 2000

// maxSecretBytes limits the total size of a document's secrets. Many placeholders can stand for the same one.
const maxSecretBytes = 1 << 20

func (e *secretEditor) value(place string, r rules) error {
	if len(place) > maxPathBytes {
		return fmt.Errorf("the path of a value is longer than %d bytes", maxPathBytes)
	}
	before := e.dec.InputOffset()
	tok, err := e.dec.Token()
	if err != nil {
		return err
	}
	switch v := tok.(type) {
	case json.Delim:
		if e.depth++; e.depth > maxDepth {
			return fmt.Errorf("the document is nested more than %d levels deep", maxDepth)
		}
		defer func() { e.depth-- }()
		if v == '{' {
			return e.object(place, r)
		}
		return e.array(place, r)
	case string:
		if v == HiddenSecret || !e.onlyPlaceholders && r.hides(v) {
			return e.replace(place, before, r)
		}
	case json.Number:
		if !e.onlyPlaceholders && r.secret {
			return e.replace(place, before, r)
		}
	}
	return nil
}

func (e *secretEditor) object(place string, r rules) error {
	for e.dec.More() {
		tok, err := e.dec.Token()
		if err != nil {
			return err
		}
		key, _ := tok.(string) // object keys are always strings
		if err := e.value(place+"/"+key, r.below(key)); err != nil {
			return err
		}
	}
	_, err := e.dec.Token()
	return err
}

func (e *secretEditor) array(place string, r rules) error {
	for i := 0; e.dec.More(); i++ {
		if err := e.value(place+"/"+strconv.Itoa(i), r); err != nil {
			return err
		}
	}
	_, err := e.dec.Token()
	return err
}

// replace edits the value that the decoder has just read. before is an offset between the previous
// token and that value.
func (e *secretEditor) replace(place string, before int64, r rules) error {
	if e.secrets++; e.secrets > maxSecrets {
		return fmt.Errorf("the document has more than %d secrets", maxSecrets)
	}
	from, to := int(before), int(e.dec.InputOffset())
	for strings.IndexByte(" \t\r\n:,", e.doc[from]) >= 0 {
		from++
	}
	v, err := e.edit(place, string(e.doc[from:to]), r)
	if err != nil || v == string(e.doc[from:to]) {
		return err
	}
	if e.secretBytes += max(len(v), to-from); e.secretBytes > maxSecretBytes {
		return fmt.Errorf("the secrets of the document are longer than %d bytes in total", maxSecretBytes)
	}
	e.out = append(append(e.out, e.doc[e.copied:from]...), v...)
	e.copied = to
	return nil
}

// below returns the detection rules for the subtree under an object key.
func (r rules) below(key string) rules {
	if r.names {
		return rules{secret: r.secret, code: r.code}
	}
	return rules{
		secret: r.secret || isSecretKey(key),
		names:  columnKeys[key] || indextype.IsConfigsKey(key),
		code:   r.code || expressionKeys[key],
	}
}

// These keys of Pinot's table config need special detection rules. The value of a key in columnKeys
// is an object keyed by column name. The value of a key in expressionKeys is an expression.
var (
	columnKeys = setOf("columnPartitionMap", "partialUpsertStrategies", "noDictionaryConfig",
		"jsonPathIndexes", "multiColumnTextIndexConfig", "columnMajorSegmentBuilder", "fieldToFunctionMap", "prefixesToRename")
	expressionKeys = setOf("transformFunction", "filterFunction", "aggregationFunction", "fieldToFunctionMap",
		"expression", "columnName", "query", "description")
)

func setOf(names ...string) map[string]bool {
	m := map[string]bool{}
	for _, n := range names {
		m[n] = true
	}
	return m
}
