package timetext

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

const isoMicros = "2006-01-02T15:04:05.999999"

func TestPatternParse(t *testing.T) {
	f := func(pattern, zone, in, want string) {
		t.Helper()
		p, err := CompilePattern(pattern, zone)
		if err != nil {
			t.Errorf("%s: %v", pattern, err)
			return
		}
		got := "refused"
		if micros, ok := p.Parse([]byte(in)); ok {
			got = time.UnixMicro(micros).UTC().Format(isoMicros)
		}
		if got != want {
			t.Errorf("%s (%s) of %q: %s, want %s", pattern, zone, in, got, want)
		}
	}
	const no = "refused"
	f("yyyy-MM-dd HH:mm:ss", "", "2024-02-29 23:59:59", "2024-02-29T23:59:59")
	f("yyyy-MM-dd HH:mm:ss", "", "2024-2-9 3:5:7", "2024-02-09T03:05:07")
	f("yyyy-MM-dd HH:mm:ss", "", "2024-02-30 00:00:00", no)
	f("yyyy-MM-dd HH:mm:ss", "", "2024-13-01 00:00:00", no)
	f("yyyy-MM-dd HH:mm:ss", "", "2024-02-01 24:00:00", no)
	f("yyyy-MM-dd HH:mm:ss", "", "2024-02-01 23:00:00 ", no)
	f("yyyy-MM-dd HH:mm:ss", "", "2024-02-01", no)
	f("yyyy-MM-dd HH:mm:ss", "", "", no)
	f("yyyyMMddHHmmssSSS", "", "20240229235959123", "2024-02-29T23:59:59.123")
	f("yyyyMMddHHmmssSSS", "", "2024022923595912x", no)
	f("yyyyMMdd'T'HH''mm", "", "20240229T23'59", "2024-02-29T23:59:00")
	f("EEE MMM dd HH:mm:ss z yyyy", "", "Sat Jul 10 05:34:56 GMT 2021", "2021-07-10T05:34:56")
	f("EEE MMM dd HH:mm:ss z yyyy", "", "Sat Jul 10 05:34:56 PDT 2021", "2021-07-10T12:34:56")
	f("EEE MMM dd HH:mm:ss z yyyy", "", "Saturday July 10 05:34:56 Europe/Paris 2021", "2021-07-10T03:34:56")
	f("EEE MMM dd HH:mm:ss z yyyy", "", "Sat Jul 10 05:34:56 GMT+02:00 2021", "2021-07-10T03:34:56")
	f("EEE MMM dd HH:mm:ss z yyyy", "", "Sat Jul 10 05:34:56 Local 2021", no)
	f("EEE MMM dd HH:mm:ss z yyyy", "", "Xyz Jul 10 05:34:56 GMT 2021", no)
	f("EEE MMM dd HH:mm:ss z yyyy", "", "", no)
	f("h:mm a", "", "12:30 am", "1970-01-01T00:30:00")
	f("h:mm a", "", "12:30 PM", "1970-01-01T12:30:00")
	f("h:mm a", "", "1:30 PM", "1970-01-01T13:30:00")
	f("h:mm a", "", "0:30 PM", no)
	f("h:mm a", "", "1:30 XM", no)
	f("K:mm a", "", "11:30 PM", "1970-01-01T23:30:00")
	f("k", "", "24", "1970-01-01T00:00:00")
	f("yy/M/d", "", "69/1/2", "2069-01-02T00:00:00")
	f("yy/M/d", "", "70/12/31", "1970-12-31T00:00:00")
	f("yyyy-DDD", "", "2024-366", "2024-12-31T00:00:00")
	f("yyyy-DDD", "", "2023-366", no)
	f("yyyy-MM-dd'T'HH:mm:ss.SSSX", "", "2024-02-29T01:02:03.5Z", "2024-02-29T01:02:03.5")
	f("yyyy-MM-dd'T'HH:mm:ssXXX", "", "2024-02-29T01:02:03-05:30", "2024-02-29T06:32:03")
	f("yyyy-MM-dd HH:mm:ss Z", "", "2024-02-29 01:02:03 +0100", "2024-02-29T00:02:03")
	f("yyyy-MM-dd HH:mm", "America/New_York", "2024-01-01 00:00", "2024-01-01T05:00:00")
	f("yyyy-MM-dd HH:mm", "America/New_York", "2024-07-01 00:00", "2024-07-01T04:00:00")
	f("yyyy-MM-dd HH:mm", "America/New_York", "2024-03-10 02:30", "2024-03-10T07:30:00") // skipped when DST starts
	f("yyyy-MM-dd HH:mm", "America/New_York", "2024-11-03 01:30", "2024-11-03T06:30:00") // occurs twice when DST ends
	f("yyyy-MM-dd HH:mm", "Europe/Paris", "2024-03-31 02:30", "2024-03-31T01:30:00")
	f("xxxx-'W'ww-e", "", "2020-W53-5", "2021-01-01T00:00:00")
	f("xxxx-'W'ww", "", "2021-W01", "2021-01-04T00:00:00")
	f("yyyy-MM-dd G", "", "2024-01-02 AD", "2024-01-02T00:00:00")
	f("yyyy-MM-dd HH:mm", "CET", "2024-07-01 00:00", "2024-06-30T23:00:00")
}

func TestPatternAppend(t *testing.T) {
	const at = 1704164645123456 // Tuesday, 2024-01-02 03:04:05.123456 UTC
	f := func(pattern, zone, want string) {
		t.Helper()
		p, err := CompileFormat(pattern, zone)
		if err != nil {
			t.Errorf("%s: %v", pattern, err)
			return
		}
		if got := string(p.Append(nil, at)); got != want {
			t.Errorf("%s (%s): %q, want %q", pattern, zone, got, want)
		}
	}
	f("yyyyMMddHHmmssSSS", "", "20240102030405123")
	f("HH:mm:ss:SSS", "", "03:04:05:123")
	f("S SS SSSS SSSSSS", "", "1 12 1234 123456")
	f("y yy yyyy yyyyy M MM MMM MMMM d dd", "", "2024 24 2024 02024 1 01 Jan January 2 02")
	f("H HH k K h hh m s", "", "3 03 3 3 3 03 4 5")
	f("E EEE EEEE a G D DDD", "", "Tue Tue Tuesday AM AD 2 002")
	f("xxxx-'W'ww-e", "", "2024-W01-2")
	f("yyyy-MM-dd'T'HH:mm:ss.SSSZ ZZ X XX XXX", "", "2024-01-02T03:04:05.123+0000 +00:00 Z Z Z")
	f("HH z Z ZZ ZZZ X XX XXX", "America/New_York", "22 EST -0500 -05:00 America/New_York -05 -0500 -05:00")
	f("'o''clock' '' HH'h'", "", "o'clock ' 03h")
}

func TestCompilePatternErrors(t *testing.T) {
	f := func(pattern, zone, want string) {
		t.Helper()
		if _, err := CompilePattern(pattern, zone); err == nil || err.Error() != want {
			t.Errorf("%q: %v, want %s", pattern, err, want)
		}
	}
	f("", "", `time pattern "": the pattern is empty`)
	f("yyyy-WW", "", `time pattern "yyyy-WW": letter 'W' is not supported`)
	f("yyyy-MM-dd zzzz", "", `time pattern "yyyy-MM-dd zzzz": pattern letter 'z' is not supported with 4 repetitions`)
	f("ww-dd", "", `time pattern "ww-dd": week-based and month-based pattern letters cannot be combined`)
	f("yyyy 'at", "", `time pattern "yyyy 'at": unterminated quoted text`)
	f("yyyyyyyyyy", "", `time pattern "yyyyyyyyyy": too many (10) consecutive 'y' letters`)
	f("yyyy", "Local", `time pattern "yyyy": unknown time zone "Local"`)
}

func TestParseTimestamp(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	f := func(in string, loc *time.Location, want string) {
		t.Helper()
		got := "refused"
		if micros, ok := ParseTimestamp([]byte(in), loc); ok {
			got = time.UnixMicro(micros).UTC().Format(isoMicros)
		}
		if got != want {
			t.Errorf("%q: %s, want %s", in, got, want)
		}
	}
	const no = "refused"
	f("2024-02-29", nil, "2024-02-29T00:00:00")
	f("2024-02-29T12:34", nil, "2024-02-29T12:34:00")
	f("2024-02-29t12:34:56z", nil, "2024-02-29T12:34:56")
	f("2024-02-29 12:34:56.9999999", nil, "2024-02-29T12:34:57")
	f("2024-02-29 12:34:56.1 +01", nil, "2024-02-29T11:34:56.1")
	f("2024-02-29 12:34:56-0130", nil, "2024-02-29T14:04:56")
	f("2024-02-29 12:34:56 UTC", nil, "2024-02-29T12:34:56")
	f("2024-02-29 24:00:00", nil, "2024-03-01T00:00:00")
	f("2024-02-29 23:59:60", nil, "2024-03-01T00:00:00")
	f("2024-07-01 12:00:00", berlin, "2024-07-01T10:00:00")
	f("2024-07-01 12:00:00Z", berlin, "2024-07-01T12:00:00")
	f("0001-01-01 00:00:00", nil, "0001-01-01T00:00:00")
	f("9999-12-31 23:59:59.999999", nil, "9999-12-31T23:59:59.999999")
	for _, in := range []string{"", "2024", "2024-02-30", "0000-01-01", "2024-02-29T", "2024-02-29 12", "2024-02-29 12:60",
		"2024-02-29 24:00:01", "2024-02-29 12:34:56.", "2024-02-29 12:34:56.1234567890", "2024-02-29 12:34:56 ",
		"2024-02-29 12:34:56+1", "2024-02-29 12:34:56+19:00", "2024-02-29 12:34:56 CET", "2024-02-29 12:34:56Zx", "2024-02-29x"} {
		f(in, nil, no)
	}
}

// TestCivilAgainstTime compares this package's date arithmetic with that of package time.
func TestCivilAgainstTime(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 20_000 {
		day := int64(r.IntN(3_652_059)) - 719_162 // years 1 to 9999
		want := time.Unix(day*86400, 0).UTC()
		if got := daysFromCivil(want.Year(), int(want.Month()), want.Day()); got != day {
			t.Fatalf("%s: day %d, want %d", want, got, day)
		}
		text := want.Format("2006-01-02")
		if got, ok := ParseDate([]byte(text)); !ok || int64(got) != day {
			t.Fatalf("ParseDate(%s): %d", text, got)
		}
	}
}

// FuzzPattern compares the fixed-width fast path with the general parser, and checks that no
// pattern panics.
func FuzzPattern(f *testing.F) {
	f.Add("yyyy-MM-dd hh:mm:ss", "2026-11-24 12:00:00")
	f.Add("yyyy-MM-dd hhhh:mm:ss", "2026-11-24 12:00:00")
	f.Add("yyyyMd", "20261124")
	f.Add("yyyy0", "20260")
	f.Add("EEE MMM dd HH:mm:ss z yyyy", "Sat Jul 10 05:34:56 GMT 2021")
	f.Add("yyyyMMddHHmmssSSSZ", "20240229235959123+0100")
	f.Fuzz(func(t *testing.T, pattern, text string) {
		p, err := CompilePattern(pattern, "")
		if err != nil {
			return
		}
		got, ok := p.Parse([]byte(text))
		slow := *p
		slow.size = 0
		want, wantOK := slow.Parse([]byte(text))
		if ok != wantOK || got != want {
			t.Errorf("%q of %q: %d %t, part by part %d %t", pattern, text, got, ok, want, wantOK)
		}
	})
}

// FuzzParseTimestamp compares ParseTimestamp with package time on the inputs that both accept.
func FuzzParseTimestamp(f *testing.F) {
	f.Add("2024-02-29T12:34:56.123456Z")
	f.Add("2024-02-29 12:34:56+01:00")
	f.Fuzz(func(t *testing.T, text string) {
		got, ok := ParseTimestamp([]byte(text), nil)
		want, err := time.Parse(time.RFC3339Nano, text)
		if err != nil || want.Year() < 1 || text[13] != ':' { // package time also accepts a one-digit hour
			return
		}
		if _, offset := want.Zone(); offset > 18*3600 || offset < -18*3600 {
			return
		}
		if fraction := digits([]byte(text), min(20, len(text))) - 20; !ok && fraction <= 9 {
			t.Fatalf("%q is refused", text)
		}
		if ok && got != want.Add(500).UnixMicro() {
			t.Errorf("%q: %d, want %d", text, got, want.UnixMicro())
		}
	})
}

func TestWeekDatesAroundEpoch(t *testing.T) {
	p, err := CompilePattern("xxxx-'W'ww", "")
	if err != nil {
		t.Fatal(err)
	}
	for year := 1960; year < 1980; year++ {
		micros, ok := p.Parse(fmt.Appendf(nil, "%d-W01", year))
		got := time.UnixMicro(micros).UTC()
		if y, w := got.ISOWeek(); !ok || y != year || w != 1 || got.Weekday() != time.Monday {
			t.Errorf("week 1 of %d starts on %s", year, got)
		}
	}
}
