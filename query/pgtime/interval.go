package pgtime

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// AddIntervals returns a + b, or ErrIntervalRange.
func AddIntervals(a, b column.Interval) (column.Interval, error) {
	months, days := int64(a.Months)+int64(b.Months), int64(a.Days)+int64(b.Days)
	if months != int64(int32(months)) || days != int64(int32(days)) || pgtype.AddOverflows(a.Micros, b.Micros) {
		return a, ErrIntervalRange
	}
	return column.Interval{Months: int32(months), Days: int32(days), Micros: a.Micros + b.Micros}, nil
}

// SubIntervals returns a - b, or ErrIntervalRange.
func SubIntervals(a, b column.Interval) (column.Interval, error) {
	neg, err := NegInterval(b)
	if err != nil {
		return a, err
	}
	return AddIntervals(a, neg)
}

// ScaleInterval returns iv * f / d, or ErrIntervalRange. Fractions of months become days, and
// fractions of days become time.
func ScaleInterval(iv column.Interval, f, d float64) (column.Interval, error) {
	months, days := float64(iv.Months)*f/d, float64(iv.Days)*f/d
	us := float64(iv.Micros) * f / d
	if math.IsNaN(months) || math.Abs(months) > math.MaxInt32 || math.Abs(days) > math.MaxInt32 || math.Abs(us) > 9.2e18 {
		return iv, ErrIntervalRange
	}
	out := column.Interval{Months: int32(months), Days: int32(days)}
	// Convert the fractional months to days, at 30 days a month.
	monthDays := roundFraction((months - float64(out.Months)) * 30)
	seconds := roundFraction((days - float64(out.Days) + monthDays - math.Trunc(monthDays)) * 86400)
	if math.Abs(seconds) >= 86400 {
		out.Days += int32(seconds / 86400)
		seconds -= math.Trunc(seconds/86400) * 86400
	}
	days = float64(out.Days) + math.Trunc(monthDays)
	if math.Abs(days) > math.MaxInt32 {
		return iv, ErrIntervalRange
	}
	out.Days = int32(days)
	out.Micros = int64(math.RoundToEven(us + float64(seconds*float64(MicrosPerSecond))))
	return out, nil
}

// roundFraction rounds to six decimal places, as PostgreSQL does with both days and seconds.
func roundFraction(f float64) float64 { return math.RoundToEven(f*1e6) / 1e6 }
