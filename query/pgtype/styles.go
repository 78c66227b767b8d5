package pgtype

import (
	"strconv"
	"strings"
)

// Styles holds the session settings that affect text input and output. The zero value is
// PostgreSQL's default.
type Styles struct {
	Date     DateStyle
	Order    DateOrder
	Interval IntervalStyle
	// Rounded encodes the extra_float_digits setting as max(1 - extra_float_digits, 0). Zero
	// selects the shortest text that round-trips. Otherwise floats are printed with Rounded-1 fewer
	// significant digits than 15 (float8) or 6 (float4).
	Rounded uint8
	// EscapedBytea is true for bytea_output = escape.
	EscapedBytea bool
}

// DateStyle is the output format of dates and timestamps.
type DateStyle uint8

// The date output formats.
const (
	DateISO      DateStyle = iota // 2024-01-02 03:04:05+00
	DateSQL                       // 01/02/2024 03:04:05 UTC
	DatePostgres                  // Tue Jan 02 03:04:05 2024 UTC
	DateGerman                    // 02.01.2024 03:04:05 UTC
)

// DateOrder is the order of day, month and year in numeric dates.
type DateOrder uint8

// The field orders.
const (
	OrderMDY DateOrder = iota
	OrderDMY
	OrderYMD
)

// IntervalStyle is the output format of intervals.
type IntervalStyle uint8

// The interval output formats.
const (
	IntervalPostgres IntervalStyle = iota // 1 year 2 mons 3 days 04:05:06
	IntervalVerbose                       // @ 1 year 2 mons 3 days 4 hours 5 mins 6 secs
	IntervalSQL                           // +1-2 +3 +4:05:06
	IntervalISO                           // P1Y2M3DT4H5M6S
)

var (
	dateStyleNames     = [...]string{"ISO", "SQL", "Postgres", "German"}
	dateOrderNames     = [...]string{"MDY", "DMY", "YMD"}
	intervalStyleNames = [...]string{"postgres", "postgres_verbose", "sql_standard", "iso_8601"}
)

// DateStyleText returns the value of the DateStyle setting, such as "ISO, MDY".
func (s *Styles) DateStyleText() string {
	return dateStyleNames[s.Date] + ", " + dateOrderNames[s.Order]
}

// setDateStyle parses a DateStyle value, which may give a format, an order or both. An omitted part
// is unchanged. It returns false for unknown or conflicting keywords.
func (s *Styles) setDateStyle(value string) bool {
	next, form, order := *s, false, false
	for _, w := range strings.Split(value, ",") {
		w = strings.ToLower(strings.Trim(strings.TrimSpace(w), `"'`))
		if d, ok := parseDateOrder(w); ok {
			if order && d != next.Order {
				return false
			}
			next.Order, order = d, true
			continue
		}
		d := DateStyle(indexFold(dateStyleNames[:], w))
		switch {
		case w == "default":
			if !form {
				next.Date = DateISO
			}
			if !order {
				next.Order = OrderMDY
			}
			continue
		case int(d) >= len(dateStyleNames), form && d != next.Date:
			return false
		}
		next.Date, form = d, true
		if d == DateGerman && !order {
			next.Order = OrderDMY
		}
	}
	*s = next
	return true
}

func parseDateOrder(w string) (DateOrder, bool) {
	switch {
	case w == "ymd":
		return OrderYMD, true
	case w == "dmy" || strings.HasPrefix(w, "euro"):
		return OrderDMY, true
	case w == "mdy" || w == "us" || strings.HasPrefix(w, "noneuro"):
		return OrderMDY, true
	}
	return 0, false
}

// setIntervalStyle parses an IntervalStyle value and reports whether it is valid.
func (s *Styles) setIntervalStyle(value string) bool {
	i := indexFold(intervalStyleNames[:], value)
	if i < len(intervalStyleNames) {
		s.Interval = IntervalStyle(i)
	}
	return i < len(intervalStyleNames)
}

// indexFold returns the index of w ignoring case, or len(list) if it is missing.
func indexFold(list []string, w string) int {
	for i, x := range list {
		if strings.EqualFold(x, w) {
			return i
		}
	}
	return len(list)
}

// StyleSettings are the names of the settings that Set reads.
var StyleSettings = []string{"bytea_output", "datestyle", "extra_float_digits", "intervalstyle"}

// Set applies one of StyleSettings and reports whether the value is valid.
func (s *Styles) Set(name, value string) bool {
	switch name {
	case "datestyle":
		return s.setDateStyle(value)
	case "intervalstyle":
		return s.setIntervalStyle(value)
	case "bytea_output":
		s.EscapedBytea = strings.EqualFold(value, "escape")
		return s.EscapedBytea || strings.EqualFold(value, "hex")
	case "extra_float_digits":
		n, err := strconv.Atoi(value)
		if err != nil || n < -15 || n > 3 {
			return false
		}
		s.Rounded = uint8(max(1-n, 0))
		return true
	}
	return false
}
