// Package timetext parses and formats times in ISO 8601 and in the Java date patterns that Pinot's
// schemas and functions use.
package timetext

import (
	"fmt"
	"strings"
	"time"
)

// Pattern is a compiled date-time pattern of Java's formatters (SimpleDateFormat and
// Joda-Time's, which Pinot uses). It is immutable and safe for concurrent use.
//
// Letters: G era, y Y u year (yy: 1970–2069), x year of the ISO week, M month (MMM,
// MMMM: English name), w ISO week, e day of the week 1–7 from Monday, d day, D day of
// the year, H hour 0–23, k hour 1–24, K hour 0–11, h hour 1–12, m minute, s second, S
// fraction of a second, a AM/PM, E day name, z zone name, Z ±hhmm (ZZ: ±hh:mm, ZZZ: the
// zone's id), X ±hh[[:]mm] or Z; text between apostrophes and other characters stand
// for themselves. A 12-hour clock without AM/PM counts as AM, so hour 12 is hour 0.
// Values outside their range are rejected (nothing is lenient).
type Pattern struct {
	ops []patternOp
	loc *time.Location // nil means UTC
	// size is the length of the text when all parts have a fixed width, else 0.
	size int
}

// patternOp is one element of a pattern: a field letter with its minimum and maximum width, or
// literal text if letter is 0.
type patternOp struct {
	letter   byte
	count    int // repetitions of the letter
	min, max int
	literal  string
}

// numericWidths holds the maximum number of digits of each numeric field, unless another numeric
// field follows it directly.
var numericWidths = map[byte]int{'y': 6, 'Y': 6, 'u': 6, 'x': 6, 'w': 2, 'e': 1, 'M': 2, 'd': 2, 'D': 3,
	'H': 2, 'k': 2, 'K': 2, 'h': 2, 'm': 2, 's': 2, 'S': 9}

// CompilePattern compiles a Java date pattern. The time zone is an IANA name, and empty means UTC.
// For an unsupported pattern letter, the error names the letter.
func CompilePattern(pattern, zone string) (*Pattern, error) {
	p, err := CompileFormat(pattern, zone)
	if err == nil {
		err = p.checkConflicts()
	}
	if err != nil {
		return nil, fmt.Errorf("time pattern %q: %w", pattern[:min(len(pattern), maxPattern)], err)
	}
	return p, nil
}

// maxPattern bounds the length of a pattern.
const maxPattern = 1000

// CompileFormat is like CompilePattern for a pattern that is used only for formatting. It allows
// combinations of letters that would conflict when parsing.
func CompileFormat(pattern, zone string) (*Pattern, error) {
	if len(pattern) > maxPattern {
		return nil, fmt.Errorf("the pattern is longer than %d bytes", maxPattern)
	}
	loc, err := LoadZone(zone)
	if err != nil {
		return nil, err
	}
	p := &Pattern{loc: loc}
	for i := 0; i < len(pattern); {
		if i, err = p.addPart(pattern, i); err != nil {
			return nil, err
		}
	}
	if len(p.ops) == 0 {
		return nil, fmt.Errorf("the pattern is empty")
	}
	p.finish()
	return p, nil
}

// In returns a copy of the pattern that uses another time zone.
func (p *Pattern) In(loc *time.Location) *Pattern {
	c := *p
	c.loc = loc
	return &c
}

// addPart compiles the pattern element at offset i and returns the offset of the next element.
func (p *Pattern) addPart(pattern string, i int) (int, error) {
	c := pattern[i]
	switch {
	case c == '\'':
		return p.addQuoted(pattern, i)
	case c|0x20 < 'a' || c|0x20 > 'z':
		p.addLiteral(pattern[i : i+1])
		return i + 1, nil
	}
	n := i + 1
	for n < len(pattern) && pattern[n] == c {
		n++
	}
	count := n - i
	op := patternOp{letter: c, count: count, min: 1, max: count}
	switch width, numeric := numericWidths[c]; {
	case c == 'M' && count >= 3:
		op.letter = 'L'
	case numeric && count > 9:
		return 0, fmt.Errorf("too many (%d) consecutive %q letters", count, c)
	case numeric:
		op.max = max(count, width)
		op.min = count
		if c == 'S' {
			op.min = 1
		}
	case strings.IndexByte("GaEzZX", c) < 0:
		return 0, fmt.Errorf("letter %q is not supported", c)
	case c == 'z' && count > 3, c == 'X' && count > 3:
		return 0, fmt.Errorf("pattern letter %q is not supported with %d repetitions", c, count)
	}
	p.ops = append(p.ops, op)
	return n, nil
}

// addQuoted compiles literal text between apostrophes. A doubled apostrophe stands for one
// apostrophe.
func (p *Pattern) addQuoted(pattern string, i int) (int, error) {
	if strings.HasPrefix(pattern[i:], "''") {
		p.addLiteral("'")
		return i + 2, nil
	}
	var text strings.Builder
	for i++; i < len(pattern); i++ {
		if pattern[i] != '\'' {
			text.WriteByte(pattern[i])
			continue
		}
		if !strings.HasPrefix(pattern[i:], "''") {
			p.addLiteral(text.String())
			return i + 1, nil
		}
		text.WriteByte('\'')
		i++
	}
	return 0, fmt.Errorf("unterminated quoted text")
}

func (p *Pattern) addLiteral(s string) {
	if n := len(p.ops); n > 0 && p.ops[n-1].letter == 0 {
		p.ops[n-1].literal += s
		return
	}
	p.ops = append(p.ops, patternOp{literal: s})
}

// finish gives adjacent numeric fields a fixed width.
func (p *Pattern) finish() {
	for i := range p.ops {
		op := &p.ops[i]
		if op.isNumber() && i+1 < len(p.ops) && p.ops[i+1].isNumber() {
			op.max = op.min
		}
		// As in Java, a two-letter field also accepts one digit unless it adjoins another number.
		if op.isNumber() && op.min == 2 && op.max == 2 && !p.touches(i) && op.letter|0x20 != 'y' {
			op.min = 1
		}
	}
	p.size = p.fixedSize()
}

// checkConflicts rejects patterns that specify the date in two ways.
func (p *Pattern) checkConflicts() error {
	seen := map[byte]bool{}
	for i := range p.ops {
		seen[p.ops[i].letter] = true
	}
	byMonth := seen['d'] || seen['M'] || seen['L']
	switch {
	case (seen['w'] || seen['x'] || seen['e']) && (byMonth || seen['D']):
		return fmt.Errorf("week-based and month-based pattern letters cannot be combined")
	case seen['D'] && byMonth:
		return fmt.Errorf("letter 'D' (day of the year) cannot be combined with month-based letters; use 'd' for the day of the month")
	}
	return nil
}

func (p *Pattern) touches(i int) bool {
	return i > 0 && p.ops[i-1].isNumber() || i+1 < len(p.ops) && p.ops[i+1].isNumber()
}

func (op *patternOp) isNumber() bool { return numericWidths[op.letter] > 0 }

// fixedSize returns the length of an input in which every field is zero-padded, such as 10 for
// yyyy-MM-dd. Parse has a fast path for such input. fixedSize returns 0 unless the pattern consists
// only of literals and two- or four-digit fields.
func (p *Pattern) fixedSize() int {
	size := 0
	for i := range p.ops {
		switch op := &p.ops[i]; op.letter {
		case 0:
			if op.literal[0]-'0' <= 9 { // a year before it would take the digit
				return 0
			}
			size += len(op.literal)
		case 'y', 'Y', 'u':
			if op.min != 4 {
				return 0
			}
			size += 4
		case 'M', 'd', 'H', 'k', 'K', 'h', 'm', 's':
			if op.max != 2 {
				return 0
			}
			size += 2
		default:
			return 0
		}
	}
	return size
}

// LoadZone returns the location of an IANA name or a common abbreviation, nil for UTC.
func LoadZone(zone string) (*time.Location, error) {
	switch zone {
	case "", "UTC", "GMT", "Z", "Etc/UTC":
		return nil, nil
	}
	if secs, ok := zoneAbbreviations[strings.ToUpper(zone)]; ok {
		return time.FixedZone(zone, secs), nil
	}
	loc, err := time.LoadLocation(zone)
	if err != nil || loc == time.Local {
		return nil, fmt.Errorf("unknown time zone %q", zone)
	}
	return loc, nil
}
