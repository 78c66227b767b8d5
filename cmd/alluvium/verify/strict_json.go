package verify

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// decodeStrictly decodes JSON into a struct, and rejects unknown and duplicate fields. encoding/json
// ignores case and keeps the last duplicate, so a reader of the file could otherwise see different
// values from those that were verified.
func decodeStrictly(data []byte, out any) error {
	d := json.NewDecoder(bytes.NewReader(data))
	d.DisallowUnknownFields()
	if err := d.Decode(out); err != nil {
		return err
	}
	if len(bytes.TrimSpace(data[d.InputOffset():])) > 0 {
		return errors.New("unexpected text after the JSON document")
	}
	return checkUniqueFields(json.NewDecoder(bytes.NewReader(data)))
}

// checkUniqueFields consumes one value, and fails if any object in it repeats a name.
func checkUniqueFields(d *json.Decoder) error {
	first, err := d.Token()
	open, nested := first.(json.Delim)
	if err != nil || !nested {
		return err
	}
	var names []string
	for d.More() {
		if open == '{' {
			token, err := d.Token()
			if err != nil {
				return err
			}
			name, _ := token.(string)
			if slices.ContainsFunc(names, func(seen string) bool { return strings.EqualFold(seen, name) }) {
				return fmt.Errorf("duplicate field %q", name)
			}
			names = append(names, name)
		}
		if err := checkUniqueFields(d); err != nil {
			return err
		}
	}
	_, err = d.Token()
	return err
}
