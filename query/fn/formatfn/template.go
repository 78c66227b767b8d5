package formatfn

import (
	"strings"
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// tplToken is a field of a date-time template with its modifiers, or literal text.
type tplToken struct {
	field   string // canonical, upper case; "" for literal text
	written string // the field in its original case, or the literal text
	fill    bool   // the FM (fill mode) prefix, which suppresses padding
	th      string // "TH" or "th" if the field requests an ordinal suffix
}

// tplFields lists the template patterns. The longest match wins.
var tplFields = []string{
	"SSSSS", "SSSS", "Y,YYY", "YYYY", "IYYY", "MONTH", "A.M.", "P.M.", "B.C.", "A.D.",
	"YYY", "IYY", "HH24", "HH12", "IDDD", "DDD", "DAY", "MON", "FF1", "FF2", "FF3", "FF4", "FF5", "FF6",
	"TZH", "TZM", "AM", "PM", "BC", "AD", "CC", "DD", "DY", "HH", "ID", "IW", "IY", "MI", "MM", "MS", "OF", "RM",
	"SS", "TZ", "US", "WW", "YY", "D", "I", "J", "Q", "W", "Y",
}

// maxTemplate bounds the text of a template, in bytes.
const maxTemplate = 8 << 10

// longestField is the maximum length in tplFields.
const longestField = 5

// templates caches parsed templates by their text, up to maxTemplates.
var (
	templates     sync.Map
	templateCount atomic.Int32
)

const maxTemplates = 1000

// checkTemplate rejects a template that is too long.
func checkTemplate(s string) error {
	if len(s) > maxTemplate {
		return sqlerr.New("54000", "format template is too long (%d bytes, maximum %d)", len(s), maxTemplate)
	}
	return nil
}

// parseTemplate splits a template of to_char, to_timestamp and to_date.
func parseTemplate(s string) ([]tplToken, error) {
	if t, ok := templates.Load(s); ok {
		return t.([]tplToken), nil
	}
	if err := checkTemplate(s); err != nil {
		return nil, err
	}
	out := scanTemplate(s)
	if len(s) < 200 && templateCount.Load() < maxTemplates {
		templateCount.Add(1)
		templates.Store(strings.Clone(s), out)
	}
	return out, nil
}

func scanTemplate(s string) []tplToken {
	var out []tplToken
	fill, local := false, false
	literal := func(text string) {
		if n := len(out); n > 0 && out[n-1].field == "" {
			out[n-1].written += text
			return
		}
		out = append(out, tplToken{written: text})
	}
	for s != "" {
		upper := strings.ToUpper(s[:min(len(s), longestField)])
		switch {
		case strings.HasPrefix(upper, "FM"):
			fill = true
			s = s[2:]
			continue
		case strings.HasPrefix(upper, "FX"):
			s = s[2:]
			continue
		case strings.HasPrefix(upper, "TM"): // the TM prefix selects localized names, which are not padded
			local = true
			s = s[2:]
			continue
		case s[0] == '"':
			text, rest := quotedText(s[1:])
			literal(text)
			s = rest
			continue
		case s[0] == '\\' && len(s) > 1:
			literal(s[1:2])
			s = s[2:]
			continue
		}
		f := fieldAt(upper)
		if f == "" {
			literal(s[:1])
			s = s[1:]
			continue
		}
		t := tplToken{field: f, written: s[:len(f)], fill: fill || local && (f == "MONTH" || f == "DAY")}
		fill, local = false, false
		s = s[len(f):]
		if len(s) >= 2 && strings.EqualFold(s[:2], "TH") {
			t.th, s = s[:2], s[2:]
		}
		if len(s) >= 2 && strings.EqualFold(s[:2], "SP") {
			s = s[2:]
		}
		out = append(out, t)
	}
	return out
}

func fieldAt(upper string) string {
	for _, f := range tplFields {
		if strings.HasPrefix(upper, f) {
			return f
		}
	}
	return ""
}

// quotedText reads up to the closing quote. A backslash escapes the next byte.
func quotedText(s string) (text, rest string) {
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		switch {
		case s[i] == '"':
			return b.String(), s[i+1:]
		case s[i] == '\\' && i+1 < len(s):
			i++
		}
		b.WriteByte(s[i])
	}
	return b.String(), ""
}
