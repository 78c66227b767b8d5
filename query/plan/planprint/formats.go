package planprint

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"strings"
	"unicode"
)

// Property is a named value in a machine-readable EXPLAIN format. Value is a string, a json.Number,
// a []string, Properties or a []Properties.
type Property struct {
	Name  string
	Value any
}

// Properties is an object whose members keep their order.
type Properties []Property

// Properties describes an operator with PostgreSQL's property names.
func (e *Explained) Properties() Properties {
	kind, what, on := strings.Cut(e.Title, " on ")
	p := Properties{{"Node Type", kind}}
	if on {
		name := "Relation Name"
		switch kind {
		case "Function Scan":
			name = "Function Name"
		case "CTE Scan":
			name = "CTE Name"
		}
		p = append(p, Property{name, what})
	}
	if e.Part != "" {
		p = append(p, Property{"Parent Relationship", e.Part})
	}
	number := func(name, format string, x any) { p = append(p, Property{name, json.Number(fmt.Sprintf(format, x))}) }
	if c := e.Cost; c != nil && !e.rows {
		number("Startup Cost", "%.2f", c.Startup)
		number("Total Cost", "%.2f", c.Total)
		number("Plan Rows", "%.0f", c.Rows)
		number("Plan Width", "%d", c.Width)
	}
	if a := e.Actual; a != nil {
		number("Actual Startup Time", "%.3f", 0.0)
		number("Actual Total Time", "%.3f", millis(a.Time))
		number("Actual Rows", "%d", a.Rows)
		number("Actual Loops", "%d", 1)
		number("Memory", "%d", (a.PeakBytes+1023)/1024)
	}
	p = append(p, NamedLines(e.Details)...)
	if len(e.Inputs) > 0 {
		var plans []Properties
		for _, i := range e.Inputs {
			plans = append(plans, i.Properties())
		}
		p = append(p, Property{"Plans", plans})
	}
	return p
}

// isPropertyName reports whether the text before a colon is a label, such as "Top-N Limit", rather
// than the name of a server or segment. Server and segment names can contain hyphens, but no
// spaces.
func isPropertyName(name string) bool {
	spaced := strings.Contains(name, " ")
	return !strings.ContainsFunc(name, func(r rune) bool {
		return r != ' ' && !unicode.IsLetter(r) && (r != '-' || !spaced)
	})
}

// NamedLines converts "Label: value" lines to properties. A repeated label becomes a list, and
// unlabeled lines go to the list "Details".
func NamedLines(lines []string) Properties {
	var p Properties
	at := map[string]int{}
	for _, l := range lines {
		name, value, ok := strings.Cut(strings.TrimSpace(l), ": ")
		if !ok || !isPropertyName(name) {
			name, value = "Details", strings.TrimSpace(l)
		}
		i, seen := at[name]
		switch {
		case !seen && name == "Details":
			p = append(p, Property{name, []string{value}})
		case !seen && (name == "Rows" || name == "Execution Time"):
			p = append(p, Property{name, json.Number(strings.TrimSuffix(value, " ms"))})
		case !seen:
			p = append(p, Property{name, value})
		default:
			list, ok := p[i].Value.([]string)
			if !ok {
				list = []string{fmt.Sprint(p[i].Value)}
			}
			p[i].Value = append(list, value)
			continue
		}
		at[name] = len(p) - 1
	}
	return p
}

// JSON returns the properties as EXPLAIN (FORMAT JSON) does: one object in a list.
func (p Properties) JSON() (string, error) {
	var compact, indented bytes.Buffer
	writeJSON(&compact, []Properties{p})
	err := json.Indent(&indented, compact.Bytes(), "", "  ")
	return indented.String(), err
}

// writeJSON writes the value of a Property. A json.Marshaler would scan the text again at each level of the plan.
func writeJSON(b *bytes.Buffer, value any) {
	switch v := value.(type) {
	case Properties:
		b.WriteByte('{')
		for i, x := range v {
			if i > 0 {
				b.WriteByte(',')
			}
			b.WriteString(quotedText(x.Name) + ":")
			writeJSON(b, x.Value)
		}
		b.WriteByte('}')
	case []Properties:
		b.WriteByte('[')
		for i, x := range v {
			if i > 0 {
				b.WriteByte(',')
			}
			writeJSON(b, x)
		}
		b.WriteByte(']')
	default:
		text, _ := json.Marshal(v) // an invalid number leaves a gap, which json.Indent reports
		b.Write(text)
	}
}

// YAML returns the properties as EXPLAIN (FORMAT YAML) does. Strings are quoted as in JSON.
func (p Properties) YAML() string {
	var b strings.Builder
	p.yaml(&b, "- ", "  ")
	return strings.TrimSuffix(b.String(), "\n")
}

func (p Properties) yaml(b *strings.Builder, first, indent string) {
	for i, x := range p {
		if i > 0 {
			first = indent
		}
		b.WriteString(first + x.Name + ": ")
		switch v := x.Value.(type) {
		case Properties:
			b.WriteByte('\n')
			v.yaml(b, indent+"  ", indent+"  ")
		case []Properties:
			b.WriteByte('\n')
			for _, o := range v {
				o.yaml(b, indent+"  - ", indent+"    ")
			}
		case []string:
			b.WriteByte('\n')
			for _, s := range v {
				fmt.Fprintf(b, "%s  - %s\n", indent, quotedText(s))
			}
		case json.Number:
			b.WriteString(string(v) + "\n")
		default:
			b.WriteString(quotedText(fmt.Sprint(v)) + "\n")
		}
	}
}

func quotedText(s string) string {
	b, _ := json.Marshal(s) // cannot fail for a string
	return string(b)
}

// XML returns the properties as EXPLAIN (FORMAT XML) does.
func (p Properties) XML() string {
	var b strings.Builder
	b.WriteString("<explain xmlns=\"http://www.postgresql.org/2009/explain\">\n  <Query>\n")
	p.xml(&b, "    ")
	b.WriteString("  </Query>\n</explain>")
	return b.String()
}

func (p Properties) xml(b *strings.Builder, indent string) {
	for _, x := range p {
		tag := strings.Map(func(r rune) rune {
			if r == ' ' || r == '/' {
				return '-'
			}
			return r
		}, x.Name)
		switch v := x.Value.(type) {
		case Properties:
			fmt.Fprintf(b, "%s<%s>\n", indent, tag)
			v.xml(b, indent+"  ")
			fmt.Fprintf(b, "%s</%s>\n", indent, tag)
		case []Properties:
			fmt.Fprintf(b, "%s<%s>\n", indent, tag)
			for _, o := range v {
				fmt.Fprintf(b, "%s  <Plan>\n", indent)
				o.xml(b, indent+"    ")
				fmt.Fprintf(b, "%s  </Plan>\n", indent)
			}
			fmt.Fprintf(b, "%s</%s>\n", indent, tag)
		case []string:
			fmt.Fprintf(b, "%s<%s>\n", indent, tag)
			for _, s := range v {
				fmt.Fprintf(b, "%s  <Item>%s</Item>\n", indent, xmlText(s))
			}
			fmt.Fprintf(b, "%s</%s>\n", indent, tag)
		default:
			fmt.Fprintf(b, "%s<%s>%s</%s>\n", indent, tag, xmlText(fmt.Sprint(v)), tag)
		}
	}
}

func xmlText(s string) string {
	var b strings.Builder
	xml.EscapeText(&b, []byte(s)) // a strings.Builder never fails
	return b.String()
}
