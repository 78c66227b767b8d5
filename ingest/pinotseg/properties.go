package pinotseg

import (
	"strconv"
	"strings"
	"unicode/utf16"
)

// properties holds the entries of a Java properties file. Pinot writes one entry per line.
type properties map[string]string

// maxPropertiesBytes limits the size of a properties file. It is enough for roughly ten thousand
// columns.
const maxPropertiesBytes = 64 << 20

// readProperties returns the entries of a file, and its keys in their order.
func readProperties(f files, name string) (p properties, keys []string, err error) {
	r := f[name]
	switch {
	case r == nil:
		return nil, nil, corrupt("%s is missing", name)
	case r.Size() > maxPropertiesBytes:
		return nil, nil, corrupt("%s is too large (%d bytes)", name, r.Size())
	}
	text, err := read(r, 0, r.Size())
	if err != nil {
		return nil, nil, err
	}
	p = properties{}
	for line := range strings.Lines(string(text)) {
		// A column name may contain an unescaped "=", but not " = ".
		key, value, ok := strings.Cut(line, " = ")
		if !ok {
			key, value, ok = strings.Cut(line, "=")
		}
		if !ok || line[0] == '#' {
			continue
		}
		key = unescape(strings.TrimSpace(key))
		if _, again := p[key]; !again {
			keys = append(keys, key)
		}
		p[key] = unescape(strings.TrimSpace(value))
	}
	return p, keys, nil
}

// unescape decodes Java backslash escapes.
func unescape(s string) string {
	if !strings.Contains(s, `\`) {
		return s
	}
	var units []uint16
	for runes := []rune(s); len(runes) > 0; runes = runes[1:] {
		r := runes[0]
		if r == '\\' && len(runes) > 1 {
			runes = runes[1:]
			r = runes[0]
			if at := strings.IndexRune("tnrf", r); at >= 0 {
				r = rune("\t\n\r\f"[at])
			} else if r == 'u' && len(runes) > 4 {
				if unit, err := strconv.ParseUint(string(runes[1:5]), 16, 16); err == nil {
					units, runes = append(units, uint16(unit)), runes[4:]
					continue
				}
			}
		}
		units = utf16.AppendRune(units, r)
	}
	return string(utf16.Decode(units))
}

// count parses a property as a non-negative integer.
func (p properties) count(key string) (int, error) {
	n, err := strconv.ParseUint(p[key], 10, 31)
	if err != nil {
		return 0, corrupt("%s has invalid value %q", key, p[key])
	}
	return int(n), nil
}
