package timetext

import (
	"path"
	"strings"
	"sync"
	"time"
	_ "time/tzdata" // for hosts and images without a time zone database
)

// clock accumulates parsed fields.
type clock struct {
	civil
	yearDay int
	week    int // ISO week of the year
	weekDay int
	pm      bool
	loc     *time.Location // named time zone, if the input has no offset
}

// Parse returns b as Unix µs. Missing fields default to 1970-01-01 00:00:00.
func (p *Pattern) Parse(b []byte) (micros int64, ok bool) {
	c := clock{civil: civil{year: 1970, month: 1, day: 1}, loc: p.loc}
	if p.size == 0 || p.size != len(b) || !p.parseFixed(b, &c) {
		c = clock{civil: civil{year: 1970, month: 1, day: 1}, loc: p.loc}
		if !p.parse(b, &c) {
			return 0, false
		}
	}
	switch {
	case c.week > 0 || c.weekDay > 0:
		c.resolveWeek()
	case c.yearDay > 0:
		return c.resolveYearDay()
	}
	if !c.validDate() {
		return 0, false
	}
	if c.pm && c.hour < 12 {
		c.hour += 12
	}
	return c.resolve(c.loc), true
}

// resolveWeek converts an ISO week date. Week 1 contains the year's first Thursday.
func (c *clock) resolveWeek() {
	first := daysFromCivil(c.year, 1, 4)
	monday := first - ((first+3)%7+7)%7 // the double modulo handles dates before 1970, for which first is negative
	days := monday + int64(7*(max(c.week, 1)-1)+max(c.weekDay, 1)-1)
	t := time.Unix(days*86400, 0).UTC()
	c.year, c.month, c.day = t.Year(), int(t.Month()), t.Day()
}

// resolveYearDay returns the parsed time in Unix µs for a pattern with a day-of-year field. It
// returns false if the year has no such day.
func (c *clock) resolveYearDay() (int64, bool) {
	days := 365
	if daysInMonth(c.year, 2) == 29 {
		days = 366
	}
	if c.yearDay > days {
		return 0, false
	}
	c.month, c.day = 1, 1
	for c.yearDay > daysInMonth(c.year, c.month) {
		c.yearDay -= daysInMonth(c.year, c.month)
		c.month++
	}
	c.day = c.yearDay
	if c.pm && c.hour < 12 {
		c.hour += 12
	}
	return c.resolve(c.loc), true
}

// parseFixed is the fast path for fixed-width input. If it fails, parse may still succeed.
func (p *Pattern) parseFixed(b []byte, c *clock) bool {
	i := 0
	for k := range p.ops {
		op := &p.ops[k]
		v := 0
		switch op.letter {
		case 0:
			if string(b[i:i+len(op.literal)]) != op.literal {
				return false
			}
			i += len(op.literal)
			continue
		case 'y', 'Y', 'u':
			v = parseFourDigits(b, i)
			i += 4
		default:
			v = parseTwoDigits(b, i)
			i += 2
		}
		if v < 0 || !c.set(op.letter, v) {
			return false
		}
	}
	return true
}

// parse is the general parser. It matches the input against one pattern element at a time.
func (p *Pattern) parse(b []byte, c *clock) bool {
	i := 0
	for k := range p.ops {
		if i = p.ops[k].read(b, i, c); i < 0 {
			return false
		}
	}
	return i == len(b)
}

// read parses one pattern element at offset i. It returns the offset after the element, or -1 if
// the input does not match.
func (op *patternOp) read(b []byte, i int, c *clock) int {
	switch op.letter {
	case 0:
		if len(b)-i < len(op.literal) || string(b[i:i+len(op.literal)]) != op.literal {
			return -1
		}
		return i + len(op.literal)
	case 'S':
		end := min(digits(b, i), i+op.max)
		if end-i < op.min {
			return -1
		}
		return c.readFraction(b[:end], i)
	case 'L', 'a', 'E', 'G':
		return op.readWord(b, i, c)
	case 'z':
		return c.readZone(b, i)
	case 'Z', 'X':
		return c.readOffset(b, i)
	}
	return op.readNumber(b, i, c)
}

func (op *patternOp) readNumber(b []byte, i int, c *clock) int {
	v, start := 0, i
	for i < len(b) && i-start < op.max && isDigit(b[i]) {
		v = v*10 + int(b[i]-'0')
		i++
	}
	if i-start < op.min {
		return -1
	}
	if op.letter|0x20 == 'y' && op.min == 2 && i-start == 2 {
		v += 1900
		if v < 1970 {
			v += 100
		}
	}
	if !c.set(op.letter, v) {
		return -1
	}
	return i
}

// set stores v in the field that a pattern letter denotes. It returns false if v is out of range.
func (c *clock) set(letter byte, v int) bool {
	switch letter {
	case 'y', 'Y', 'u', 'x':
		c.year = v
		return v >= 1 && v <= 9999
	case 'w':
		c.week = v
		return v >= 1 && v <= 53
	case 'e':
		c.weekDay = v
		return v >= 1 && v <= 7
	case 'M':
		c.month = v
	case 'd':
		c.day = v
	case 'D':
		c.yearDay = v
		return v >= 1
	case 'H':
		c.hour = v
		return v <= 23
	case 'k':
		c.hour = v % 24
		return v >= 1 && v <= 24
	case 'K':
		c.hour = v
		return v <= 11
	case 'h':
		c.hour = v % 12
		return v >= 1 && v <= 12
	case 'm':
		c.minute = v
		return v <= 59
	case 's':
		c.second = v
		return v <= 59
	}
	return true // month and day are validated later, in combination
}

var (
	monthNames = []string{"january", "february", "march", "april", "may", "june", "july",
		"august", "september", "october", "november", "december"}
	dayNames = []string{"monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"}
)

// readWord reads the name of a month or day, or AM/PM.
func (op *patternOp) readWord(b []byte, i int, c *clock) int {
	end := i
	for end < len(b) && b[end]|0x20 >= 'a' && b[end]|0x20 <= 'z' {
		end++
	}
	word := b[i:end]
	switch op.letter {
	case 'G':
		if !foldEqual(word, "ad") {
			return -1
		}
	case 'a':
		c.pm = foldEqual(word, "pm")
		if !c.pm && !foldEqual(word, "am") {
			return -1
		}
	case 'L':
		c.month = nameIndex(monthNames, word) + 1
		if c.month == 0 {
			return -1
		}
	default:
		if nameIndex(dayNames, word) < 0 {
			return -1
		}
	}
	return end
}

// nameIndex returns the index of a name, given in full or by its first three letters, or -1 if
// there is no match.
func nameIndex(names []string, word []byte) int {
	for i, n := range names {
		if foldEqual(word, n) || foldEqual(word, n[:3]) {
			return i
		}
	}
	return -1
}

// foldEqual compares ASCII text with a lower-case word.
func foldEqual(b []byte, word string) bool {
	if len(b) != len(word) {
		return false
	}
	for i := range b {
		c := b[i]
		if 'A' <= c && c <= 'Z' {
			c |= 0x20
		}
		if c != word[i] {
			return false
		}
	}
	return true
}

// zoneAbbreviations are the zone names that Java and PostgreSQL read as fixed
// offsets, in seconds.
var zoneAbbreviations = map[string]int{
	"UTC": 0, "GMT": 0, "UT": 0, "Z": 0, "WET": 0,
	"EST": -5 * 3600, "EDT": -4 * 3600, "CST": -6 * 3600, "CDT": -5 * 3600,
	"MST": -7 * 3600, "MDT": -6 * 3600, "PST": -8 * 3600, "PDT": -7 * 3600,
	"BST": 3600, "WEST": 3600, "CET": 3600, "CEST": 2 * 3600, "EET": 2 * 3600,
	"EEST": 3 * 3600, "MSK": 3 * 3600, "JST": 9 * 3600,
}

// readZone reads a zone's abbreviation, IANA name or GMT±hh:mm.
func (c *clock) readZone(b []byte, i int) int {
	end := i
	for end < len(b) && (b[end]|0x20 >= 'a' && b[end]|0x20 <= 'z' || b[end] == '/' || b[end] == '_') {
		end++
	}
	name := b[i:end]
	if end < len(b) && (b[end] == '+' || b[end] == '-') && (end == i || string(name) == "GMT" || string(name) == "UTC") {
		c.hasOffset = true
		return c.readSigned(b, end)
	}
	if secs, ok := zoneAbbreviations[string(name)]; ok {
		c.hasOffset, c.offset = true, secs
		return end
	}
	loc := namedZone(string(name))
	if loc == nil {
		return -1
	}
	c.loc = loc
	return end
}

// zones caches the results of namedZone. Its size is bounded by the few hundred names of the time
// zone database.
var zones sync.Map

func namedZone(name string) *time.Location {
	if v, ok := zones.Load(name); ok {
		return v.(*time.Location)
	}
	// Reject names such as "Local", whose meaning would depend on the host, and the countless other
	// paths to a zone's file, such as "Europe/./Paris".
	if !strings.Contains(name, "/") || path.Clean(name) != name {
		return nil
	}
	loc, err := time.LoadLocation(name)
	if err != nil {
		return nil
	}
	zones.Store(name, loc)
	return loc
}
