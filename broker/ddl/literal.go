package ddl

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// otherSessions covers every value of the settings that affect input, and two time zones.
var otherSessions = []struct {
	zone   string
	styles pgtype.Styles
}{
	{"UTC", pgtype.Styles{}},
	{"Asia/Tokyo", pgtype.Styles{Order: pgtype.OrderDMY, Interval: pgtype.IntervalSQL}},
	{"UTC", pgtype.Styles{Order: pgtype.OrderYMD}},
}

// AbsoluteLiteral returns input text for type t that means, in every session and at any time, what
// text means in ctx now. It returns text itself if text already does.
//
// Definitions are stored as SQL and parsed again by the sessions that use them, whereas PostgreSQL
// stores the value of a literal. Without this step, '01/02/2024' or a timestamp without an offset
// would have a different value for each reader.
func AbsoluteLiteral(ctx *fn.Context, text string, t schema.Type) (string, error) {
	if !readsSettings(t) {
		return text, nil
	}
	absolute, err := isoText(ctx, ctx.Zone, text, t)
	if err != nil || norm.RelativeTime([]byte(text)) {
		return absolute, err
	}
	for _, s := range otherSessions {
		other := *ctx
		other.Zone, other.Styles = s.zone, s.styles
		if there, err := isoText(&other, ctx.Zone, text, t); err != nil || there != absolute {
			return absolute, nil //nolint:nilerr // another session would reject text
		}
	}
	return text, nil
}

// SameLiteral reports whether a and b are the same text, or dates, times or intervals with the same value in ctx.
func SameLiteral(ctx *fn.Context, a, b string, t schema.Type) bool {
	if a == b || !readsSettings(t) {
		return a == b
	}
	x, errX := isoText(ctx, ctx.Zone, a, t)
	y, errY := isoText(ctx, ctx.Zone, b, t)
	return errX == nil && errY == nil && x == y
}

// readsSettings reports whether the input of type t can depend on the session.
func readsSettings(t schema.Type) bool { return norm.HasClock(t) || t.Elem().ID == schema.TypeInterval }

// isoText parses text with the settings of ctx, and prints the value in the default styles and the given time zone.
func isoText(ctx *fn.Context, zone, text string, t schema.Type) (string, error) {
	v, err := textio.ParseText(ctx, []byte(text), t)
	if err != nil {
		return "", err
	}
	printer := *ctx
	printer.Zone, printer.Styles, printer.Dialect = zone, pgtype.Styles{}, fn.Postgres
	v, err = castfn.CastValue(&printer, v, schema.Text) // unlike FormatValue, a cast charges for the text
	return string(v.B), err
}
