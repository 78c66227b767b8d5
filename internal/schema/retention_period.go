package schema

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Period is a calendar interval. The zero value means forever.
type Period struct {
	Months, Days int
	Time         time.Duration
}

// Forever is true if the period never ends.
func (p Period) Forever() bool { return p == Period{} }

// Before returns t minus the period. As in SQL, a month before March 31 is the last day of February.
func (p Period) Before(t time.Time) time.Time {
	earlier := t.AddDate(0, -p.Months, 0)
	if earlier.Day() != t.Day() { // AddDate has carried the missing days into the next month
		earlier = earlier.AddDate(0, 0, -earlier.Day())
	}
	return earlier.AddDate(0, 0, -p.Days).Add(-p.Time)
}

// retainUnits maps singular unit names, such as "year", to their Period.
var retainUnits = map[string]Period{
	"year": {Months: 12}, "month": {Months: 1}, "week": {Days: 7}, "day": {Days: 1},
	"hour": {Time: time.Hour}, "minute": {Time: time.Minute}, "second": {Time: time.Second},
}

// maxPeriod is the largest count that ReadPeriod accepts for a unit, as in "100000 days".
const maxPeriod = 100_000

// ReadPeriod parses a period such as "1 year 6 months". FOREVER or "" yields the zero value.
func ReadPeriod(text string) (p Period, err error) {
	words := strings.Fields(strings.ToLower(text))
	if len(words) == 0 || len(words) == 1 && words[0] == "forever" {
		return p, nil
	}
	if len(words)%2 != 0 {
		return p, fmt.Errorf("%q is not a period such as 7 years, 90 days or FOREVER", text)
	}
	for i := 0; i < len(words); i += 2 {
		n, err := strconv.Atoi(words[i])
		unit, known := retainUnits[strings.TrimSuffix(words[i+1], "s")]
		switch {
		case err != nil || !known:
			return p, fmt.Errorf("%q is not a period such as 7 years, 90 days or FOREVER", text)
		case n < 0 || n > maxPeriod:
			return p, fmt.Errorf("%q: each number in a period must be between 0 and %d", text, maxPeriod)
		}
		p.Months, p.Days, p.Time = p.Months+n*unit.Months, p.Days+n*unit.Days, p.Time+time.Duration(n)*unit.Time
	}
	if p.Forever() {
		return p, errors.New("the period must not be zero, because all history would expire immediately")
	}
	return p, nil
}
